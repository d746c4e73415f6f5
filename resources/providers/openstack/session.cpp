// Follows the references of the Identity API v3, Compute API 2.52, Networking API v2.0 and Image
// API v2.
#include "resources/providers/openstack/session.hpp"

#include <fmt/core.h>

#include <ctime>
#include <set>
#include <sstream>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/providers/openstack/settings.hpp"

namespace cierzo::openstack {
namespace {

constexpr Duration renewal_limit = std::chrono::seconds(5), renewal_pause = std::chrono::minutes(1);
// Many attempts with an old password would lock the user's account.
constexpr Duration rejected_password_pause = std::chrono::minutes(5);
constexpr const char* rejection_text =
    "Keystone rejected the credentials. Check the secret, the user, the project and their "
    "domains, and whether the credential has expired; then run `agentctl cloud add` again";
constexpr int pages_max = 100;
constexpr std::size_t listed_max = 10'000;
constexpr std::ptrdiff_t json_values_max = 1'000'000;
constexpr std::size_t quoted_bytes_max = 300, quoted_word_bytes_max = 100;
// The first version in which the call that creates a server can tag it (OpenStack Pike).
constexpr const char* microversion_header = "OpenStack-API-Version: compute 2.52";

// Returns null for anything but an object of a reasonable size.
Json parse_object(const std::string& body) {
  const auto starts_value = [](char c) { return c == '[' || c == '{' || c == ','; };
  if (std::ranges::count_if(body, starts_value) > json_values_max) return {};
  Json parsed = Json::parse(body, nullptr, false);
  if (!parsed.is_object()) return {};
  return parsed;
}

// Both times are Keystone's, so the clock of this host does not matter.
std::chrono::seconds token_lifetime(const Json& token) {
  const auto seconds = [&](const char* key) {
    std::tm parts{};
    return strptime(text_of(token, key).c_str(), "%Y-%m-%dT%H:%M:%S", &parts) ? timegm(&parts) : 0;
  };
  return std::chrono::seconds(
      std::clamp<std::time_t>(seconds("expires_at") - seconds("issued_at"), 0, 3600));
}

// Names a user or a project by its ID, or else by its name and domain.
Json identify(const Cloud& cloud, const std::string& kind, const char* name_key) {
  if (const auto id = credential(cloud, kind + "_id"); !id.empty()) return {{"id", id}};
  Json named = {{"name", credential(cloud, name_key)}};
  for (const std::string& prefix : {kind + "_domain_", std::string("user_domain_")}) {
    for (const char* key : {"id", "name"}) {
      if (credential(cloud, prefix + key).empty()) continue;
      named["domain"][key] = credential(cloud, prefix + key);
      return named;
    }
  }
  named["domain"]["id"] = "default";
  return named;
}

Json authentication_body(const Cloud& cloud) {
  const std::string secret = credential(cloud, "application_credential_secret");
  const std::string id = credential(cloud, "application_credential_id");
  const std::string method = secret.empty() ? "password" : "application_credential";
  Json body;
  body["auth"]["identity"]["methods"].push_back(method);
  Json& proof = body["auth"]["identity"][method];
  if (secret.empty()) {
    proof["user"] = identify(cloud, "user", "username");
    proof["user"]["password"] = credential(cloud, "password");
    body["auth"]["scope"]["project"] = identify(cloud, "project", "project_name");
  } else if (id.empty()) {
    proof = {{"name", credential(cloud, "application_credential_name")},
             {"user", identify(cloud, "user", "username")},
             {"secret", secret}};
  } else {
    proof = {{"id", id}, {"secret", secret}};
  }
  return body;
}

// A catalog may list a service with or without a version. Nova's legacy /v2 would ignore the tags.
std::string with_version(std::string url, const std::string& version) {
  if (!url.ends_with('/')) url += '/';
  for (const std::string listed : {"/v2/", "/v2.0/", "/v2.1/"}) {
    const std::size_t at = url.find(listed, url.find("//") + 2);
    if (at == url.npos) continue;
    url.replace(at + 1, listed.size() - 2, version).pop_back();
    return url;
  }
  return url + version;
}

bool has_next_page(const Json& page, const std::string& key) {
  const auto is_next = [](const Json& link) { return text_of(link, "rel") == "next"; };
  return !text_of(page, "next").empty() ||
         std::ranges::any_of(items(page, key + "_links"), is_next);
}

}  // namespace

const Json& member(const Json& object, std::string_view key) {
  static const Json missing;
  const auto found = object.find(key);
  return found == object.end() ? missing : *found;
}

const Json::array_t& items(const Json& object, std::string_view key) {
  static const Json::array_t none;
  const auto* array = member(object, key).get_ptr<const Json::array_t*>();
  return array ? *array : none;
}

std::string text_of(const Json& object, std::string_view key) {
  const auto* text = member(object, key).get_ptr<const std::string*>();
  return text ? *text : "";
}

std::string id_of(const Json& object, std::string_view key) {
  std::string id = text_of(object, key);
  if (id.size() <= 64 && manifests::is_alnum_or(id, "-_")) return id;
  throw Failure{CloudError::unknown, "a response of the cloud lacks a valid ID"};
}

Session::Session(Connector& connector, const Cloud& cloud)
    : connector_(connector),
      cloud_(cloud),
      deadline_(connector.now() + cloud_call_limit),
      secrets_{credential(cloud, "password"), credential(cloud, "application_credential_secret")} {}

std::string Session::quote(std::string text) const {
  text = strip_control_characters(text.substr(0, 64 * 1024));
  for (const std::string& secret : secrets_) text = redact(std::move(text), secret);
  std::istringstream words(text);
  std::string line;
  for (std::string word; line.size() < quoted_bytes_max && words >> word;) {
    // Nova quotes invalid values, and the user data has the key of the tunnel.
    line += (line.empty() ? "" : " ") + (word.size() > quoted_word_bytes_max ? "***" : word);
  }
  while (line.ends_with('.')) line.pop_back();
  return line;
}

cloud_http::Response Session::send(const std::string& method, const std::string& url,
                                   const Json& body, std::vector<std::string> headers) {
  const auto left = std::chrono::duration_cast<Duration>(deadline_ - connector_.now());
  if (left <= Duration::zero()) return {0, {}, "earlier requests have used up the time", false};
  cloud_http::Request made{method, url,  std::move(headers),
                           {},     left, credential(cloud_, ca_certificates)};
  made.headers.insert(made.headers.end(), {"Accept: application/json", "User-Agent: cierzo"});
  if (!body.is_null()) {
    made.headers.emplace_back("Content-Type: application/json");
    made.body = body.dump(-1, ' ', false, Json::error_handler_t::replace);
  }
  return connector_.send(made);
}

std::string Session::describe_silence(const std::string& url,
                                      const cloud_http::Response& response) const {
  return "no response from " + quote(url) + ": " + quote(response.failure) +
         (response.is_untrusted
              ? ". Name the cloud's CA in cacert or OS_CACERT for `agentctl cloud add`"
              : ". Check that the leader's host can reach it");
}

std::string Session::find_url(const Json& token, const Service& service) const {
  const std::string wanted = cloud_setting(cloud_.settings, region);
  const std::string kind = cloud_setting(cloud_.settings, interface);
  std::map<std::string, std::string> urls;  // By region.
  std::set<std::string> offered;
  for (const Json& entry : items(token, "catalog")) {
    if (text_of(entry, "type") != service.type) continue;
    for (const Json& endpoint : items(entry, "endpoints")) {
      const std::string place =
          text_of(endpoint, endpoint.contains("region_id") ? "region_id" : "region");
      if (!is_cloud_endpoint(text_of(endpoint, "url"))) continue;
      offered.insert(place + " (" + text_of(endpoint, "interface") + ")");
      if (text_of(endpoint, "interface") == kind && (wanted.empty() || wanted == place))
        urls.emplace(place, text_of(endpoint, "url"));
    }
  }
  if (urls.size() == 1) return with_version(urls.begin()->second, service.version);
  throw Failure{
      CloudError::refused,
      fmt::format("Keystone lists {} {} endpoint of {}{}. Choose --region and --interface from: {}",
                  urls.empty() ? "no" : "more than one", kind, service.title,
                  wanted.empty() ? "" : " in the region " + wanted,
                  offered.empty() ? "none" : quote(manifests::join(offered, ", ")))};
}

// No failure is `unknown`, because the request that needs the token is not sent.
Login Session::authenticate() {
  const Instant asked = connector_.now();
  {
    const std::lock_guard lock(connector_.mutex);
    const auto* last = find_value(connector_.rejections, cloud_.name);
    if (last && last->first == cloud_ && asked < last->second)
      throw Failure{CloudError::refused, rejection_text};
  }
  const auto response =
      send("POST", cloud_.endpoint + "/auth/tokens", authentication_body(cloud_), {});
  if (response.status == 0)
    throw Failure{CloudError::refused, "Keystone: " + describe_silence(cloud_.endpoint, response)};
  const Json body = parse_object(response.body);
  const Json& token = member(body, "token");
  Login made{cloud_,
             value_or(response.headers, "x-subject-token"),
             text_of(member(token, "project"), "id"),
             {},
             asked + token_lifetime(token) / 2,
             asked + token_lifetime(token)};
  // Keystone's own words are left out, since they can quote the request in any encoding. An unknown
  // application credential has the status 404.
  if (response.status == 401 || response.status == 403 ||
      (response.status == 404 && body.contains("error"))) {
    const std::lock_guard lock(connector_.mutex);
    if (credential(cloud_, "application_credential_secret").empty())
      connector_.rejections[cloud_.name] = {cloud_, asked + rejected_password_pause};
    throw Failure{CloudError::refused, rejection_text};
  }
  if (response.status / 100 != 2 || made.token.empty() || !is_printable_word(made.token.reveal()) ||
      made.project.empty()) {
    throw Failure{response.status == 429 ? CloudError::throttled : CloudError::refused,
                  fmt::format("Keystone: {} answered with HTTP status {} and no token for a "
                              "project. Check auth_url and the state of the cloud",
                              cloud_.endpoint, response.status)};
  }
  secrets_.push_back(made.token.reveal());
  for (const Service& service : {nova, neutron, glance})
    made.urls[service.type] = find_url(token, service);
  return made;
}

const Login& Session::login() {
  if (login_) return *login_;
  std::unique_lock lock(connector_.mutex);
  std::erase_if(connector_.logins,
                [this](const auto& entry) { return entry.second.expires_at <= connector_.now(); });
  if (const Login* known = find_value(connector_.logins, cloud_.name);
      known && known->cloud == cloud_) {
    secrets_.push_back(known->token.reveal());
    login_ = *known;
    if (connector_.now() < known->renew_at) return *login_;
  }
  lock.unlock();
  const Instant deadline = deadline_;
  if (login_) deadline_ = std::min(deadline, connector_.now() + renewal_limit);
  try {
    login_ = authenticate();
  } catch (const Failure&) {
    if (!login_) throw;
    login_->renew_at = connector_.now() + renewal_pause;
  }
  deadline_ = deadline;
  lock.lock();
  connector_.logins[cloud_.name] = *login_;
  return *login_;
}

void Session::forget_login() {
  login_.reset();
  const std::lock_guard lock(connector_.mutex);
  std::erase_if(connector_.logins,
                [this](const auto& entry) { return entry.second.cloud == cloud_; });
  connector_.rejections.erase(cloud_.name);
}

Failure Session::read_failure(const std::string& subject,
                              const cloud_http::Response& response) const {
  const long status = response.status;
  const Json body = parse_object(response.body);
  // Nova and Neutron wrap the error in a member whose name varies.
  const Json& error = body.size() == 1 && body.front().is_object() ? body.front() : body;
  const std::string message = quote(text_of(error, "message")), type = text_of(error, "type");
  const std::string text =
      subject +
      (message.empty() ? fmt::format("unexpected response with HTTP status {}", status) : message);
  if (status / 100 != 4 || status == 408) return {CloudError::unknown, text, status};
  if (status == 429) return {CloudError::throttled, text, status};
  // Nova has no code for an exceeded quota.
  if (type == "OverQuota" || message.starts_with("Quota exceeded"))
    return {CloudError::no_capacity, text + ". Raise the project's quota, or lower overflow.max",
            status};
  if (type.starts_with("IpAddressGenerationFailure") || type == "ExternalIpAddressExhausted")
    return {CloudError::no_capacity, text, status};
  if (message.starts_with("Only volume-backed"))
    return {CloudError::refused, text + ". Give overflow.types a flavor with a root disk", status};
  const bool is_denied = status == 401 || status == 403;
  return {CloudError::refused,
          text + (is_denied ? ". Check that the credentials have the role `member` in the project"
                            : ""),
          status,
          status == 404 && (body.contains("itemNotFound") || body.contains("NeutronError"))};
}

Json Session::request(const Service& service, const std::string& method, const std::string& path,
                      const Json& body) {
  const auto attempt = [&] {
    const Login& current = login();
    return send(method, current.urls.at(service.type) + path, body,
                {"X-Auth-Token: " + current.token.reveal(), microversion_header});
  };
  cloud_http::Response response = attempt();
  if (response.status == 401) {  // The token was revoked, and the request had no effect.
    forget_login();
    response = attempt();
  }
  const std::string subject =
      fmt::format("{}: {} {}: ", service.title, method, path.substr(0, path.find('?')));
  if (response.status == 0) {
    throw Failure{response.sent ? CloudError::unknown : CloudError::refused,
                  subject + describe_silence(login().urls.at(service.type), response)};
  }
  if (response.status / 100 == 2) {
    Json parsed = parse_object(response.body);
    if (parsed.is_object() || method == "DELETE") return parsed;
  }
  throw read_failure(subject, response);
}

std::optional<Json> Session::request_if_found(const Service& service, const std::string& method,
                                              const std::string& path) {
  try {
    return std::make_optional(request(service, method, path));
  } catch (const Failure& failure) {
    // Glance's errors have no fixed form, and nothing is deleted because of them.
    if (&service == &glance ? failure.status != 404 : !failure.is_not_found) throw;
    return std::nullopt;
  }
}

// The link to the next page is not followed. Behind a proxy it often names the wrong host, which
// would then get the token.
Json::array_t Session::list(const Service& service, const std::string& path,
                            const std::string& key) {
  Json::array_t all;
  std::string marker;
  for (int number = 0; number < pages_max && all.size() <= listed_max; ++number) {
    Json page = request(service, "GET", path + marker);
    if (!member(page, key).is_array()) break;
    for (Json& item : page[key]) all.push_back(std::move(item));
    if (!has_next_page(page, key)) return all;
    if (page[key].empty()) break;
    const std::string next = "&marker=" + cloud_http::form_encode(text_of(all.back(), "id"));
    if (std::exchange(marker, next) == next) break;
  }
  throw Failure{
      CloudError::unknown,
      fmt::format("{}: the listing of {} is malformed or does not end", service.title, key)};
}

}  // namespace cierzo::openstack
