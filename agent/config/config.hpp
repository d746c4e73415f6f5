// The configuration file of agentd. One table (keys.cpp) reads and documents all keys. Unknown keys
// are errors, and all errors are reported at once.
//
// `hosts:` and `timing:` only seed a new cluster. After that the catalog has them.
#pragma once
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/config/fence_device.hpp"
#include "agent/config/policy.hpp"
#include "agent/runtime/log_level.hpp"
#include "election/membership/members.hpp"
#include "manifests/diagnostic.hpp"
#include "resources/common/ids.hpp"
#include "resources/common/secret.hpp"
#include "resources/model/capacity.hpp"
#include "resources/model/network/network.hpp"
#include "resources/model/storage/disk_health.hpp"
#include "resources/model/storage/replication.hpp"
#include "resources/model/storage/storage_class.hpp"
#include "resources/storage/ceph_config.hpp"
#include "resources/storage/retention.hpp"

namespace cierzo {

struct HostConfig {
  HostId id;
  std::string name;     // Unique in the cluster.
  std::string address;  // Valid for endpoint_of().
  std::string key;      // The public key, in Z85.
  bool voter = true;
  std::optional<FenceDevice> fence = {};      // Empty if the host has no power fencing.
  bool witness = false;                       // A voter that runs no VMs.
  std::vector<std::string> more_addresses{};  // For the redundant links 1, 2, ...
};

using LogLevel = log::Level;

// The TCP listener for the web page, the metrics and the API (tcp_listener.hpp).
struct HttpConfig {
  std::string listen;   // The value in the file: ADDRESS[:PORT] or "off".
  std::string address;  // The parsed IP address, or empty for "off".
  std::uint16_t port = 0;
  // PEM files. Both are set or neither; without them only loopback is allowed.
  std::string certificate, key;
  bool anonymous = true;           // Reads need no token. It is false unless `address` is loopback.
  std::vector<std::string> names;  // The DNS names that browsers may use for this host.

  [[nodiscard]] bool is_loopback() const { return address.starts_with("127.") || address == "::1"; }
};

struct Config {
  HostId self;
  std::string name;                 // The name of this host.
  std::vector<std::string> listen;  // Not empty. Each is valid for endpoint_of().
  std::vector<HostConfig> hosts;    // Sorted by ID; includes this host.
  std::string secret_key_file;
  Secret secret_key;       // The key in that file.
  std::string hypervisor;  // The libvirt URI.
  // The VMs of libvirt's test driver have no guests.
  [[nodiscard]] bool has_guests() const { return !hypervisor.starts_with("test"); }
  std::string images;  // A directory.
  std::vector<NetworkConfig> networks;
  Capacity capacity;
  std::optional<std::uint64_t> retention_min_free;  // RetentionPolicy::min_free
  ReplicationConfig replication;            // Without its address, which follows from `listen`.
  std::vector<std::string> shared_storage;  // Sources that are the same storage on every host.
  ClassDirectories storage_classes{};       // Without the default class.
  std::string state;                        // A directory.
  std::string socket;                       // Path of the control socket.
  // The groups that have each role on the control socket (authorization.hpp).
  std::vector<std::string> admins, operators, readers;
  std::vector<std::string> operator_directories;  // OperatorAllowances::directories
  bool operators_given = false;  // False for the default group, which need not exist.
  election::Timing timing;
  // The values of the settings that the catalog lacks. No file sets them; simulations do.
  ClusterPolicy policy_defaults{};
  // How long this host live-migrates its VMs when it is shut down.
  Duration shutdown_migration_time = std::chrono::minutes(5);
  std::vector<std::string> types;  // The directories to search for types. A later one overrides.
  std::vector<std::string> types_given;  // The subset of `types` that the file names.
  std::string virtualization;            // auto, kvm or qemu
  // The self-fencing watchdog (rule 13: self-fencing). `program` is empty unless the agent starts
  // the guard itself. With `require`, no VM runs here without a guard.
  struct {
    std::string shared_memory, program;
    bool require = true;
  } guard;
  HttpConfig http;
  std::string hooks;               // The directory of the event hooks (event_hooks.hpp).
  std::string autoscale_programs;  // The directory of the programs that policies can name.
  std::string upgrade_program{}, reboot_program{};  // For `agentctl host upgrade`.
  LogLevel log_level = LogLevel::info;
  CephConfig ceph{};
  // The cluster links that migrations and replicated disks from this host prefer.
  std::uint32_t migration_link = 0, replication_link = 0;
  std::vector<std::string> trusted_vms{};  // The instances that may reach the hosts' ports.
  // The addresses of this host that a VM may take over.
  std::vector<std::string> shared_addresses{};
  // In bytes per second; 0 means no limit. Without a value, it follows the speed of the link.
  std::optional<std::uint64_t> bandwidth_limit{};
};

struct ConfigRead {
  std::optional<Config> config;  // Set only if no diagnostic is an error.
  std::vector<manifests::Diagnostic> diagnostics;
};

// Returns the secret key in a file, or throws; see read_secret_key().
using SecretReader = std::function<std::string(const std::string& path)>;

// Returns the text of a file, which is empty if it cannot be read.
using TextReader = std::function<std::string(const std::string& path)>;

// Parses the text. Only the readers do I/O. `file_name` appears in the diagnostics.
[[nodiscard]] ConfigRead read_config(std::string_view text, const std::string& file_name,
                                     const SecretReader& secret_reader,
                                     const TextReader& text_reader = {});

// Reads and parses the file. A read error becomes a diagnostic.
[[nodiscard]] ConfigRead load_config(const std::string& path);

// Returns whether the text is a valid host or network name: up to 63 letters, digits, '.', '-',
// '_'.
[[nodiscard]] bool is_name(std::string_view text);

// Returns the text of `agentd --help-config`.
[[nodiscard]] std::string config_help();

// Returns the man page agentd.yaml(5), in roff.
[[nodiscard]] std::string config_manual(const std::string& version);

// Returns the directory of the built-in types: PREFIX/share/cierzo/types for an installed program,
// and otherwise the one in the source tree.
[[nodiscard]] std::string builtin_types_directory();

}  // namespace cierzo
