// The files and variables are those of openstacksdk's "Configuring OpenStack SDK Applications".
#include "resources/providers/openstack/settings.hpp"

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/yaml_tree.hpp"

namespace cierzo::openstack {
namespace {

using manifests::YamlNode;
using Account = std::map<std::string, std::string>;  // By the keys of clouds.yaml.

constexpr std::size_t ca_bytes_max = 32 * 1024, credential_bytes_max = 4096;
// Every host has its own, so it is not stored.
constexpr const char* system_ca_file = "/etc/ssl/certs/ca-certificates.crt";

// Returns the variable that stands for a key, such as OS_AUTH_URL for auth_url.
std::string variable_for(const AccountSource& source, std::string key) {
  for (char& c : key) {
    if (manifests::is_lower(c)) c = static_cast<char>(c - 'a' + 'A');
  }
  return source.variable("OS_" + key);
}

std::string identity_url(std::string url) {
  for (const std::string_view suffix : {"/", "/v3", "/v2.0"}) {
    if (url.ends_with(suffix)) url.resize(url.size() - suffix.size());
  }
  return url + "/v3";
}

// Returns the YAML file of that name in `first` or a standard directory, or an empty string.
std::string find_file(const AccountSource& source, const std::string& first, const char* name) {
  for (const std::string& directory :
       {first, source.variable("HOME") + "/.config/openstack/", std::string("/etc/openstack/")}) {
    for (const char* extension : {".yaml", ".yml"}) {
      if (std::string path = directory + name + extension; source.exists(path)) return path;
    }
  }
  return {};
}

// Adds the entries of a file to `accounts`.
std::optional<AccountError> read_entries(const AccountSource& source, const std::string& file,
                                         std::map<std::string, Account>& accounts) {
  const manifests::YamlTree tree = manifests::parse_yaml_tree(source.read(file), file);
  const YamlNode* clouds = tree.root.find("clouds");
  if (!tree.ok() || !clouds) {
    return AccountError{
        tree.ok() ? file + ": expected YAML with the key `clouds`"
                  : to_string(tree.diagnostics.front()),
        "put passwords in quotes; if this is an openrc file, source it and omit --credentials"};
  }
  for (const manifests::YamlEntry& cloud : clouds->entries) {
    for (const YamlNode* section : {&cloud.value, cloud.value.find("auth")}) {
      if (!section) continue;
      for (const auto& entry : section->entries) accounts[cloud.key][entry.key] = entry.value.text;
    }
  }
  return {};
}

// Reads the selected entry of clouds.yaml, with its additions in secure.yaml. Without a selection
// it is the entry with the cloud's name, or the only one.
std::optional<AccountError> read_files(const AccountSource& source, std::string entry,
                                       const std::string& cloud, Account& account) {
  std::string file = source.file.empty() ? source.variable("OS_CLIENT_CONFIG_FILE") : source.file;
  if (file.empty()) file = find_file(source, "", "clouds");
  if (file.empty()) {
    return AccountError{"credentials are required, and no clouds.yaml was found",
                        "use --credentials FILE, or set the OS_* variables of an openrc file"};
  }
  std::map<std::string, Account> accounts;
  if (auto error = read_entries(source, file, accounts)) return error;
  if (entry.empty()) entry = accounts.size() == 1 ? accounts.begin()->first : cloud;
  if (!accounts.contains(entry)) {
    return AccountError{
        file + " has no entry '" + entry + "'",
        "select one with --profile: " + manifests::join(accounts, ", ", [](auto& named_account) {
          return named_account.first;
        })};
  }
  const std::string directory = file.substr(0, file.rfind('/') + 1);
  // A secret of another cloud must not be sent to this one. Entries of different files often have
  // the same name, so a file from --credentials gets only the secure.yaml beside it.
  std::string secure = source.variable("OS_CLIENT_SECURE_FILE");
  if (!source.file.empty()) secure = file == "-" ? "" : directory + "secure.yaml";
  if (source.file.empty() && secure.empty()) secure = find_file(source, directory, "secure");
  if (source.exists(secure)) {
    if (auto error = read_entries(source, secure, accounts)) return error;
  }
  account = accounts[entry];
  const std::string sourced = source.variable("OS_AUTH_URL");
  const bool is_same_cloud =
      sourced.empty() || identity_url(sourced) == identity_url(account["auth_url"]);
  for (const char* key : {"password", "cacert", "region_name"}) {
    if (is_same_cloud && account[key].empty()) account[key] = variable_for(source, key);
  }
  std::string& ca = account["cacert"];
  if (ca.starts_with("~/")) ca = source.variable("HOME") + ca.substr(1);
  if (!ca.empty() && !source.exists(ca) && source.exists(directory + ca)) ca = directory + ca;
  return {};
}

std::string check_account(const Cloud& cloud) {
  const auto has = [&](const char* key) { return !credential(cloud, key).empty(); };
  for (const auto& [key, value] : reveal(cloud.credentials)) {
    if (key != ca_certificates && value.size() > credential_bytes_max) return key + " is too long";
  }
  const std::string ca = credential(cloud, ca_certificates);
  if (ca.size() > ca_bytes_max) {
    return "cacert has more than 32 KiB; name a file with only the cloud's CA, or none if the "
           "hosts trust that CA";
  }
  if (!ca.empty() && (!ca.contains("-----BEGIN CERTIFICATE") || ca.contains("PRIVATE KEY")))
    return "cacert must have certificates in PEM format, and no private key";
  const bool has_user = has("username") || has("user_id");
  if (has("application_credential_secret")) {
    const bool is_named =
        has("application_credential_id") || (has("application_credential_name") && has_user);
    return is_named ? "" : "the credentials lack application_credential_id";
  }
  if (!has("password")) return "the credentials lack password or application_credential_secret";
  if (!has_user) return "the credentials lack username";
  return has("project_name") || has("project_id")
             ? ""
             : "the credentials lack project_name or project_id";
}

std::optional<AccountError> read_account(const AccountSource& source, Cloud& cloud) {
  const std::string entry = source.profile.empty() ? source.variable("OS_CLOUD") : source.profile;
  const bool has_file =
      !source.file.empty() || !entry.empty() || source.variable("OS_AUTH_URL").empty();
  Account account;
  if (has_file) {
    if (auto error = read_files(source, entry, cloud.name, account)) return error;
  }
  const auto get = [&](const std::string& key) {
    return has_file ? account[key] : variable_for(source, key);
  };
  const auto fill = [&](std::string& value, const std::string& key) {
    if (value.empty()) value = get(key);
  };
  const std::string type = get("auth_type");
  const bool wants_password = type == "password" || type == "v3password";
  if (!type.empty() && !wants_password && type != "v3applicationcredential") {
    return AccountError{"the auth_type '" + type + "' is not supported",
                        "create an application credential, and use that"};
  }
  for (const std::string key : {"cert", "compute_endpoint_override", "network_endpoint_override",
                                "image_endpoint_override"}) {
    if (!get(key).empty())
      return AccountError{"the setting '" + key + "' is not supported",
                          "remove it if the cloud works without it"};
  }
  std::map<std::string, std::string> credentials;
  for (const std::string& key : provider().credentials) credentials[key] = get(key);
  for (const std::string suffix : {"_id", "_name"}) {
    fill(credentials["project" + suffix], "tenant" + suffix);
    fill(credentials["user_domain" + suffix], "domain" + suffix);
    fill(credentials["project_domain" + suffix], "domain" + suffix);
  }
  if (credentials["user_domain_name"].empty())
    fill(credentials["user_domain_id"], "default_domain");
  // Only the secret that is used gets stored.
  if (wants_password) credentials["application_credential_secret"].clear();
  if (!credentials["application_credential_secret"].empty()) credentials["password"].clear();
  if (const std::string path = get("cacert"); !path.empty() && path != system_ca_file) {
    credentials[ca_certificates] = source.read(path);
    // The API carries only UTF-8, and PEM needs only ASCII.
    std::erase_if(credentials[ca_certificates], [](char c) { return (c & 0x80) != 0; });
  }
  cloud.credentials = {credentials.begin(), credentials.end()};
  fill(cloud.endpoint, "auth_url");
  for (const auto& [setting, key] :
       {std::pair{region, "region_name"}, {interface, "interface"}, {interface, "endpoint_type"}}) {
    if (cloud_setting(cloud.settings, setting).empty()) cloud.settings[setting] = {get(key)};
  }
  const std::string error =
      cloud.endpoint.empty() ? "the credentials lack auth_url" : check_account(cloud);
  if (error.empty()) return {};
  return AccountError{
      error, has_file ? "correct the entry of clouds.yaml; a password can also be in OS_PASSWORD"
                      : "correct the OS_* variables, or use --credentials FILE"};
}

void complete(Cloud& cloud) {
  cloud.location = cloud_setting(cloud.settings, region);
  cloud.placements = cloud.settings[networks];
  std::string chosen = cloud_setting(cloud.settings, interface);
  if (chosen.ends_with("URL")) chosen.resize(chosen.size() - 3);  // Such as "publicURL".
  cloud.settings[interface] = {chosen.empty() ? "public" : chosen};
  cloud.endpoint = identity_url(cloud.endpoint);
}

CloudProvider::Setting optional_setting(CloudProvider::Setting setting) {
  setting.is_required = false;
  return setting;
}

}  // namespace

const CloudProvider& provider() {
  static const CloudProvider described{
      .name = "openstack",
      .settings = {optional_setting({region, "--region REGION", "Region of the cloud", "the region",
                                     false, "REGION"}),
                   {networks, "--network NAME", "Name or ID of the servers' network; repeatable",
                    "a network", true, "NETWORKS"},
                   optional_setting({security_group, "--security-group ID",
                                     "Security group that allows UDP port 51820 from the hosts",
                                     "the security group"}),
                   optional_setting({floating_network, "--floating-network NAME",
                                     "External network that gives each server a floating IP",
                                     "the floating network"}),
                   optional_setting({availability_zone, "--availability-zone ZONE",
                                     "Availability zone of the servers", "the availability zone"}),
                   optional_setting({interface, "--interface NAME",
                                     "Endpoints to use: public, internal or admin",
                                     "the interface"})},
      .takes_names = true,
      .credentials = {"username", "user_id", "user_domain_name", "user_domain_id", "password",
                      "project_name", "project_id", "project_domain_name", "project_domain_id",
                      "application_credential_id", "application_credential_name",
                      "application_credential_secret", ca_certificates},
      .endpoint_example = "https://keystone.example.edu:5000/v3",
      .credentials_file = "clouds.yaml",
      .location_noun = "region",
      .placement_noun = "network",
      .example =
          "agentctl cloud add uni --provider openstack --credentials clouds.yaml --network lab",
      .read_account = read_account,
      .check_credentials = check_account,
      .complete = complete,
      .has_image_names = true};
  return described;
}

}  // namespace cierzo::openstack
