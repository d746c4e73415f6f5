#include "monitor/notifications/target.hpp"

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "manifests/number.hpp"
#include "resources/common/text.hpp"

namespace cierzo::notify {
namespace {

constexpr std::size_t url_bytes_max = 2048, credential_bytes_max = 2048, ca_bytes_max = 64 * 1024;
constexpr std::size_t address_bytes_max = 254, recipients_max = 16;
constexpr Duration after_max = std::chrono::hours(24);

struct UrlParts {
  std::string scheme, authority, rest;  // `rest` is the path and the query.
};

UrlParts split_url(const std::string& url) {
  const std::size_t colon = url.find("://");
  if (colon == url.npos) return {};
  const std::size_t end = std::min(url.find_first_of("/?#", colon + 3), url.size());
  return {url.substr(0, colon), url.substr(colon + 3, end - colon - 3), url.substr(end)};
}

bool is_visible_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c > ' ' && c < 0x7f; });
}

// An address goes into SMTP commands and into headers as it is.
bool is_mail_address(const std::string& text) {
  return text.size() <= address_bytes_max && is_visible_ascii(text) &&
         text.find_first_of("<>()[],;:\\\"") == text.npos && std::ranges::count(text, '@') == 1 &&
         !text.starts_with('@') && !text.ends_with('@');
}

bool is_credential(const std::string& text) {
  return text.size() <= credential_bytes_max &&
         std::ranges::none_of(text, [](char c) { return static_cast<unsigned char>(c) < ' '; });
}

void add_mail_errors(const Target& target, std::vector<TargetError>& errors) {
  const auto check_address = [&](const char* field, const std::string& address) {
    if (is_mail_address(address)) return;
    errors.push_back({field, "'" + brief(strip_control_characters(address)) +
                                 "' is not a mail address such as ops@example.org"});
  };
  if (split_url(target.url).rest.size() > 1)
    errors.push_back({"url", "the URL of a mail server has no path"});
  if (target.to.empty() || target.to.size() > recipients_max)
    errors.push_back({"to", "mail needs from 1 to 16 recipients"});
  for (const std::string& address : target.to) check_address("to", address);
  if (target.from.empty()) {
    errors.push_back({"from", "mail needs a sender"});
  } else {
    check_address("from", target.from);
  }
  if (target.user.empty() && !target.password.empty())
    errors.push_back({"user", "a mail server needs a user with the password"});
  if (target.no_tls && !target.password.empty())
    errors.push_back({"no_tls", "a mail server with a password needs TLS"});
}

}  // namespace

std::vector<TargetError> find_target_errors(const Target& target) {
  const UrlParts url = split_url(target.url);
  const bool is_known = url.scheme == "smtp" || url.scheme == "smtps" || url.scheme == "http" ||
                        url.scheme == "https";
  if (!is_known || url.authority.empty() || url.authority.starts_with(':') ||
      !is_visible_ascii(target.url) || target.url.size() > url_bytes_max) {
    return {{"url", "must be like smtp://HOST:587, smtps://HOST or https://HOST/PATH"}};
  }
  // A password with a slash would otherwise end up in the part that is shown.
  const bool has_login = url.authority.contains('@');
  const std::size_t port =
      url.authority.ends_with(']') ? url.authority.npos : url.authority.rfind(':');
  if (has_login ||
      (port != url.authority.npos &&
       url.authority.find_first_not_of("0123456789", port + 1) != url.authority.npos)) {
    return {{"url", "must name only a host and a port; give the user and the password separately"}};
  }
  std::vector<TargetError> errors;
  if (port != url.authority.npos &&
      manifests::parse_number<std::uint16_t>(url.authority.substr(port + 1)).value_or(0) == 0)
    errors.push_back({"url", "the port must be from 1 to 65535"});
  if (target.is_mail()) {
    add_mail_errors(target, errors);
  } else if (!target.from.empty() || !target.to.empty()) {
    errors.push_back({"url", "a sender and recipients need a mail server: smtp:// or smtps://"});
  }
  if (target.no_tls && url.scheme.ends_with('s'))
    errors.push_back({"no_tls", "is only for smtp:// and http://"});
  if (url.scheme == "http" && !target.password.empty() && !target.no_tls)
    errors.push_back({"no_tls", "is needed to send the password unencrypted; prefer https://"});
  if (!target.user.empty() && target.password.empty())
    errors.push_back({"password", "the user needs a password"});
  const char* const one_line = "must be one line of at most 2048 bytes";
  if (!is_credential(target.user)) errors.push_back({"user", one_line});
  if (!is_credential(target.password.reveal())) errors.push_back({"password", one_line});
  if (!target.ca.empty() &&
      (target.ca.size() > ca_bytes_max || !target.ca.contains("-----BEGIN CERTIFICATE-----"))) {
    errors.push_back({"ca", "must contain certificates in PEM, and have at most 64 KiB"});
  }
  if (target.after < Duration::zero() || target.after > after_max)
    errors.push_back({"after_seconds", "must be from 0 to 24 h"});
  return errors;
}

std::string public_url(const Target& target) {
  const UrlParts url = split_url(target.url);
  return url.scheme + "://" + url.authority + (url.rest.size() > 1 ? "/..." : "");
}

std::string without_secrets(std::string text, const Target& target) {
  const std::string rest = split_url(target.url).rest;
  return redact(redact(std::move(text), rest.size() > 1 ? rest : ""), target.password.reveal());
}

}  // namespace cierzo::notify
