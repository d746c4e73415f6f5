#include "agent/config/config.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>

#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/config/keys.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/socket_address.hpp"
#include "resources/common/units.hpp"
#include "resources/model/network/settings.hpp"

namespace cierzo {
namespace {

using config::Draft;
using config::DraftHost;
using config::Field;
using config::Key;
using manifests::Diagnostic;
using manifests::Position;
using manifests::YamlNode;

constexpr std::size_t default_voters_max = 7;
constexpr std::uint16_t default_http_port = 7480;
constexpr std::size_t socket_path_max = 107;  // The size of sun_path without the NUL.
constexpr const char* cluster_types = "/etc/cierzo/types";

// ---- Reading the YAML tree into a draft

// Returns the distinct key names of a section, in the table's order. `prefix` is "" for the top
// level, or for example "hosts[].".
std::vector<std::string> names_in(const std::string& prefix) {
  std::vector<std::string> names;
  for (const Key& key : config::keys()) {
    if (!key.path.starts_with(prefix) || key.audience == config::Audience::tests) continue;
    std::string_view rest = key.path.substr(prefix.size());
    rest = rest.substr(0, rest.find_first_of(".["));
    if (names.empty() || names.back() != rest) names.emplace_back(rest);
  }
  return names;
}

class TreeReader {
 public:
  TreeReader(Draft& draft, std::vector<Diagnostic>& errors) : draft_(draft), errors_(errors) {}

  // `table` is the section's path in the key table, such as "hosts[].". `shown` is its path in
  // messages, such as "hosts[1].".
  void section(const YamlNode& node, const std::string& table, const std::string& shown) {
    if (node.kind != YamlNode::Kind::mapping) {
      const std::string what = shown.empty() ? "configuration" : shown.substr(0, shown.size() - 1);
      errors_.push_back(manifests::error_at(node.at, what, "must be a mapping of keys to values"));
      return;
    }
    for (const manifests::YamlEntry& entry : node.entries) {
      const std::string path = shown + entry.key;
      draft_.at[path] = entry.at;
      // A path of the table, such as "networks[].bridge", is not a valid key in a file. Its reader
      // would write to a list entry that may not exist.
      const bool plain = entry.key.find_first_of(".[") == std::string::npos;
      if (const Key* key =
              plain ? find_by(config::keys(), &Key::path, table + entry.key) : nullptr) {
        if (key->home == config::Home::catalog) {
          errors_.push_back(manifests::error_at(
              entry.at, path,
              "is a setting of the cluster; remove it from this file, and run once: agentctl "
              "cluster set " +
                  path + "=" + entry.value.text.substr(0, 60)));
        } else {
          key->read(draft_, Field(path, entry.value, errors_));
        }
      } else if (plain && !names_in(table + entry.key + ".").empty()) {
        section(entry.value, table + entry.key + ".", path + ".");
      } else if (plain && !names_in(table + entry.key + "[].").empty()) {
        list(entry.value, table + entry.key + "[].", path);
      } else {
        errors_.push_back(
            manifests::unknown_name(entry.at, path, entry.key, names_in(table), "unknown key"));
      }
    }
    for (const Key& key : config::keys()) {
      if (!key.fallback.empty() || !key.path.starts_with(table)) continue;
      const std::string name(key.path.substr(table.size()));
      if (name.find_first_of(".[") == std::string::npos && node.find(name) == nullptr) {
        errors_.push_back(
            manifests::error_at(node.at, shown + name, "required. " + std::string(key.meaning)));
      }
    }
  }

 private:
  void list(const YamlNode& node, const std::string& table, const std::string& shown) {
    if (node.kind != YamlNode::Kind::sequence) {
      errors_.push_back(manifests::error_at(node.at, shown, "must be a list"));
      return;
    }
    for (std::size_t i = 0; i < node.children.size(); ++i) {
      if (table == "hosts[].") draft_.hosts.emplace_back();
      if (table == "networks[].") draft_.config.networks.emplace_back();
      const std::string item = shown + "[" + std::to_string(i) + "]";
      draft_.at[item] = node.children[i].at;
      section(node.children[i], table, item + ".");
    }
  }

  Draft& draft_;
  std::vector<Diagnostic>& errors_;
};

// ---- Checks across several values

class Checks {
 public:
  Checks(Draft& draft, std::string file, std::vector<Diagnostic>& errors)
      : draft_(draft), file_(std::move(file)), errors_(errors) {}

  void all(const SecretReader& secret_reader, const TextReader& text_reader) {
    if (!draft_.at.contains("host"))
      refuse("host", "required, for example host: {id: 1, name: node1}");
    if (draft_.hosts.empty())
      refuse("hosts", "required. List every host of the cluster, including this one.");
    for (std::size_t i = 0; i < draft_.hosts.size(); ++i) host(i);
    voters();
    for (const std::string& listen_address : draft_.config.listen)
      address("listen", listen_address, true);
    secret(secret_reader);
    this_host(text_reader);
    for (std::size_t i = 0; i < draft_.config.networks.size(); ++i) network(i);
    timing();
    http();
    capacity();
    ceph();
    shutdown_time();
    if (draft_.config.socket.size() > socket_path_max) {
      refuse("socket", "must have at most " + std::to_string(socket_path_max) + " characters");
    }
  }

 private:
  // Returns the position of the path in the file, or else that of its nearest parent.
  [[nodiscard]] Position position(std::string path) const {
    while (true) {
      if (const auto found = draft_.at.find(path); found != draft_.at.end()) return found->second;
      const std::size_t cut = path.find_last_of(".[");
      if (cut == std::string::npos) return {file_, 0, 0};
      path.erase(cut);
    }
  }
  void refuse(const std::string& path, const std::string& why) {
    errors_.push_back(manifests::error_at(position(path), path, why));
  }
  [[nodiscard]] bool given(const std::string& path) const { return draft_.at.contains(path); }

  void address(const std::string& path, const std::string& text, bool listening) {
    const auto endpoint = endpoint_of(text);
    const std::string host = host_of(endpoint.value_or(""));
    // With 0.0.0.0, each of the other hosts would connect to itself.
    const bool is_wildcard = host == "*" || (draft_.hosts.size() > 1 && is_wildcard_address(host));
    const bool usable = endpoint && (listening || (!is_wildcard && !endpoint->ends_with(":0")));
    if (!usable)
      refuse(path,
             "must be ADDRESS[:PORT], such as 10.77.0.11 or [fd00::1]:7400, got '" + text + "'");
  }

  // Checks a host's entry, and that its ID, name, key and address are unique.
  void host(std::size_t i) {
    const std::string path = "hosts[" + std::to_string(i) + "].";
    const HostConfig& host = draft_.hosts[i].host;
    const std::vector<std::string> addresses = addresses_of(host);
    for (const std::string& host_address : addresses)
      address(path + "address", host_address, false);
    const bool has_links = std::ranges::any_of(draft_.hosts, [](const DraftHost& draft_host) {
      return !draft_host.host.more_addresses.empty();
    });
    for (const std::string& host_address : addresses) {
      if (has_links && has_dns_name(host_address))
        refuse(path + "address", dns_name_error(host_address));
    }
    if (const auto problem = links_error(addresses)) refuse(path + "address", *problem);
    if (const auto problem = key_error(host.key); problem && !host.key.empty())
      refuse(path + "key", *problem);
    if (host.fence) fence(path + "fence.options", *host.fence);
    for (std::size_t j = 0; j < i; ++j) {
      const HostConfig& other = draft_.hosts[j].host;
      const std::string duplicate = " is already used by hosts[" + std::to_string(j) + "]";
      if (host.id.value != 0 && host.id == other.id)
        refuse(path + "id", std::to_string(host.id.value) + duplicate);
      if (!host.name.empty() && host.name == other.name)
        refuse(path + "name", host.name + duplicate);
      if (!host.key.empty() && host.key == other.key) refuse(path + "key", "this key" + duplicate);
      for (const std::string& host_address : addresses) {
        const auto endpoint = endpoint_of(host_address);
        for (const std::string& taken : addresses_of(other)) {
          if (endpoint && endpoint == endpoint_of(taken))
            refuse(path + "address", *endpoint + duplicate);
        }
      }
    }
  }

  static std::vector<std::string> addresses_of(const HostConfig& host) {
    std::vector<std::string> all = host.more_addresses;
    if (!host.address.empty()) all.insert(all.begin(), host.address);
    return all;
  }

  // Rejects secrets, because the file may be world-readable and is copied between hosts.
  void fence(const std::string& path, const FenceDevice& device) {
    for (const auto& [option, value] : device.options) {
      if (is_fence_secret(option)) {
        refuse(path,
               option +
                   ": secrets are not allowed in this file. Put the secret in a file that "
                   "only root can read, and set " +
                   (option == "community" ? "community_file" : "passwd_file or passwd_script"));
      }
      // Each option becomes one line of the fence agent's input.
      const bool one_line = (option + value).find_first_of("\n\r") == std::string::npos;
      if (option == "action" || !one_line)
        refuse(path, option + (one_line ? ": is set by Cierzo; remove it"
                                        : ": must not contain a line break"));
    }
    for (const FenceSecretFile& kind : fence_secret_files) {
      const auto file = device.options.find(kind.option);
      if (file != device.options.end() && !file->second.starts_with('/'))
        refuse(path, file->first + ": must be an absolute path");
    }
  }

  // systemd forces a reboot or poweroff after 30 minutes, and guests have 5 of them by default.
  void shutdown_time() {
    if (draft_.config.shutdown_migration_time < std::chrono::minutes(25)) return;
    const std::string path = "migration.shutdown_time";
    errors_.push_back(manifests::warning(
        position(path), path,
        "systemd kills the remaining VMs 30 minutes into a shutdown; lower this time, or raise "
        "JobTimeoutSec of reboot.target and poweroff.target"));
  }

  void voters() {
    const bool small = draft_.hosts.size() <= default_voters_max;
    std::size_t count = 0;
    for (DraftHost& host : draft_.hosts) {
      host.host.voter = host.voter.value_or(small || host.host.witness);
      if (host.host.witness && !host.host.voter) {
        refuse("hosts", host.host.name + " is a witness, so it must be a voter");
      }
      if (host.host.voter) ++count;
    }
    if (count == 0 && !draft_.hosts.empty()) {
      refuse("hosts", small ? "no host is a voter; set voter: true on an odd number of hosts"
                            : "a cluster of more than 7 hosts must name its voters; set voter: "
                              "true on 3, 5 or 7 hosts");
    } else if (count % 2 == 0 && count > 0) {
      errors_.push_back(
          manifests::warning(position("hosts"), "hosts",
                             std::to_string(count) + " voters tolerate no more failures than " +
                                 std::to_string(count - 1) + "; use an odd number of voters"));
    } else if (count > default_voters_max) {
      errors_.push_back(manifests::warning(
          position("hosts"), "hosts",
          std::to_string(count) + " voters slow down every write; use at most 7"));
    }
  }

  void secret(const SecretReader& secret_reader) {
    if (draft_.config.secret_key_file.empty()) return;
    try {
      draft_.config.secret_key = secret_reader(draft_.config.secret_key_file);
    } catch (const std::exception& error) {
      refuse("secret_key_file", error.what());
    }
  }

  void this_host(const TextReader& text_reader) {
    const HostId self = draft_.config.self;
    if (self.value == 0) return;  // The error is already reported.
    const auto own = std::find_if(draft_.hosts.begin(), draft_.hosts.end(),
                                  [self](const DraftHost& host) { return host.host.id == self; });
    if (own == draft_.hosts.end()) {
      return refuse("host.id", std::to_string(self.value) +
                                   " is not in hosts[], which must include this host");
    }
    const HostConfig& host = own->host;
    if (!draft_.config.name.empty() && !host.name.empty() && host.name != draft_.config.name) {
      refuse("host.name", "is " + draft_.config.name + ", but the host with ID " +
                              std::to_string(self.value) + " in hosts[] is named " + host.name);
    }
    if (draft_.config.secret_key.empty() || key_error(host.key)) return;
    if (const std::string public_key = public_key_of(draft_.config.secret_key.reveal());
        public_key != host.key) {
      // `hosts` only seeds the first start, and need not follow a rotation.
      const std::string retired = retired_keys_file(draft_.config.secret_key_file);
      if (text_reader && text_reader(retired).contains(host.key)) {
        own->host.key = public_key;
        return;
      }
      const std::string index = std::to_string(own - draft_.hosts.begin());
      refuse("hosts[" + index + "].key", "is not the public key of " +
                                             draft_.config.secret_key_file + ", which is " +
                                             public_key +
                                             ". If the file was replaced, restore it, or see "
                                             "docs/guides/hosts.md#replace-a-lost-key");
    }
  }

  void network(std::size_t i) {
    NetworkConfig& network = draft_.config.networks[i];
    const std::string path = "networks[" + std::to_string(i) + "].";
    for (const auto& [key, message] : normalize_network(network)) refuse(path + key, message);
    for (std::size_t j = 0; j < i; ++j) {
      const NetworkConfig& other = draft_.config.networks[j];
      const std::string duplicate = " is already used by networks[" + std::to_string(j) + "]";
      if (!network.name.empty() && network.name == other.name)
        refuse(path + "name", network.name + duplicate);
      if (parse_cidr(network.cidr) && network.cidr == other.cidr)
        refuse(path + "cidr", network.cidr + duplicate);
    }
  }

  // Requires TLS and tokens for any address other than loopback, which other hosts can reach.
  void http() {
    HttpConfig& http = draft_.config.http;
    if (is_off(http.listen)) return;
    const auto endpoint = endpoint_of(http.listen);
    const std::string host = endpoint ? host_of(*endpoint) : std::string();
    http.address = host == "*" ? "0.0.0.0" : host;
    if (!parse_ipv4(http.address) && !http.address.contains(':')) {
      return refuse("http.listen",
                    "must be off or an IP address of this host, such as 127.0.0.1:7480, got '" +
                        http.listen + "'");
    }
    const std::string port = endpoint->substr(endpoint->rfind(':'));
    http.port = http.listen.ends_with(port) ? static_cast<std::uint16_t>(std::stoi(port.substr(1)))
                                            : default_http_port;
    const bool loopback = http.is_loopback();
    if (http.certificate.empty() != http.key.empty()) {
      refuse("http", "certificate and key must be set together");
    } else if (!loopback && http.certificate.empty()) {
      refuse("http.listen",
             http.address + " is reachable from other hosts: set http.certificate and http.key " +
                 "(docs/guides/security.md), or listen on 127.0.0.1");
    } else if (!loopback && http.anonymous && given("http.anonymous")) {
      refuse("http.anonymous", "can be true only while http.listen is a loopback address");
    }
    http.anonymous = http.anonymous && loopback;
  }

  void ceph() {
    if (!given("ceph")) return;
    CephConfig& ceph = draft_.config.ceph;
    if (ceph.monitors.empty()) refuse("ceph.monitors", "must list at least one monitor");
    for (std::string& monitor : ceph.monitors) {
      if (!endpoint_of(monitor) || monitor.find_first_of("*/") != std::string::npos) {
        refuse(
            "ceph.monitors",
            "must be ADDRESS[:PORT], such as 10.77.0.5 or [fd00::5]:6789, got '" + monitor + "'");
      } else if (!monitor.starts_with('[') && std::ranges::count(monitor, ':') > 1) {
        monitor = "[" + monitor + "]";
      }
    }
    if (ceph.user.starts_with("client.")) refuse("ceph.user", "must not start with 'client.'");
    if (ceph.keyring.empty()) ceph.keyring = "/etc/ceph/ceph.client." + ceph.user + ".keyring";
  }

  void capacity() {
    for (const std::string what : {"memory", "cpus"}) {
      if (given("capacity." + what) && given("capacity.reserved_" + what)) {
        refuse("capacity.reserved_" + what,
               "cannot be combined with capacity." + what + "; remove one of them");
      }
    }
  }

  void timing() {
    const election::Timing timing = config::timing_of(draft_, election::default_timing());
    draft_.config.timing = timing;
    // Each error starts with its key, as in "leader_lease: must be ...".
    for (const std::string& message : election::validate(timing)) {
      const std::size_t colon = message.find(": ");
      refuse("timing." + message.substr(0, colon), message.substr(colon + 2));
    }
  }

  Draft& draft_;
  std::string file_;
  std::vector<Diagnostic>& errors_;
};

// Returns the line of the help for a key that the catalog stores.
std::string how_to_change(const Key& key) {
  return key.home == config::Home::timing
             ? "read at the first start only; change it with: agentctl cluster set"
             : "not allowed in this file; change it with: agentctl cluster set";
}

}  // namespace

ConfigRead read_config(std::string_view text, const std::string& file_name,
                       const SecretReader& secret_reader, const TextReader& text_reader) {
  manifests::YamlTree tree = manifests::parse_yaml_tree(text, file_name);
  ConfigRead read{std::nullopt, std::move(tree.diagnostics)};
  Draft draft = config::empty_draft();
  if (!manifests::has_errors(read.diagnostics)) {
    TreeReader(draft, read.diagnostics).section(tree.root, "", "");
    Checks(draft, file_name, read.diagnostics).all(secret_reader, text_reader);
  }
  manifests::sort_and_truncate(read.diagnostics);
  if (manifests::has_errors(read.diagnostics)) return read;

  read.config = std::move(draft.config);
  for (DraftHost& host : draft.hosts) read.config->hosts.push_back(std::move(host.host));
  std::sort(read.config->hosts.begin(), read.config->hosts.end(),
            [](const HostConfig& a, const HostConfig& b) { return a.id < b.id; });
  read.config->types = {builtin_types_directory(), cluster_types};
  for (const std::string& directory : draft.types) read.config->types.push_back(directory);
  read.config->types_given = std::move(draft.types);
  return read;
}

ConfigRead load_config(const std::string& path) {
  errno = 0;
  std::ifstream file(path, std::ios::binary);
  std::ostringstream text;
  if (!file || !(text << file.rdbuf())) {
    const std::string why = errno != 0 ? std::strerror(errno) : "the file is empty";
    return {std::nullopt, {manifests::error_at({path, 0, 0}, "cannot be read", why)}};
  }
  return read_config(text.str(), path, read_secret_key, [](const std::string& other) {
    std::ostringstream content;
    content << std::ifstream(other).rdbuf();
    return content.str();
  });
}

std::string config_help() {
  constexpr std::size_t width = 76;  // Without the indentation.
  std::string help = "Keys of the configuration file (YAML). [] marks the entries of a list.\n";
  for (const Key& key : config::keys()) {
    if (key.audience == config::Audience::tests) continue;
    help += "\n" + std::string(key.path) + "\n    ";
    std::string_view rest = key.meaning;
    while (rest.size() > width) {
      const std::size_t space = rest.rfind(' ', width);
      if (space == rest.npos) break;
      help += std::string(rest.substr(0, space)) + "\n    ";
      rest.remove_prefix(space + 1);
    }
    help += std::string(rest) + "\n    ";
    help += key.fallback.empty() ? "required\n" : "default: " + std::string(key.fallback) + "\n";
    if (key.home != config::Home::file) help += "    " + how_to_change(key) + "\n";
  }
  return help;
}

std::string config_manual(const std::string& version) {
  std::string page = ".TH AGENTD.YAML 5 \"\" \"Cierzo " + version +
                     "\" \"Cierzo\"\n.SH NAME\nagentd.yaml \\- configuration of agentd\n"
                     ".SH DESCRIPTION\nThe configuration is one YAML file, "
                     "\\fI/etc/cierzo/agentd.yaml\\fR. [] marks "
                     "the entries of a list. Unknown keys are refused; \\fBagentd "
                     "\\-\\-check\\fR reports all errors at once.\n.SH KEYS\n";
  for (const Key& key : config::keys()) {
    if (key.audience == config::Audience::tests) continue;
    page += ".TP\n\\fB" + std::string(key.path) + "\\fR\n" + std::string(key.meaning) + "\n.br\n";
    page += key.fallback.empty() ? "required\n" : "default: " + std::string(key.fallback) + "\n";
    if (key.home != config::Home::file) page += ".br\n" + how_to_change(key) + "\n";
  }
  return page + ".SH SEE ALSO\n.BR agentd (8),\n.BR agentctl (1)\n";
}

}  // namespace cierzo
