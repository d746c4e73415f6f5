// A distributed resource as it is stored in the catalog: a whole infrastructure treated as one
// thing.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"
#include "resources/common/ids.hpp"
#include "resources/model/storage_traits.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

enum class Ensure { running, stopped, absent };
enum class OnIsolation { pause, ignore };
// What becomes of VMs that run with another image, memory, number of processors or template than is
// declared now. rolling: they are started anew, one at a time (rolling_update.cpp). manual: left as
// they are until they are stopped and started.
enum class Update { rolling, manual };

// Who gives a guest its address and name: the host, through the guest agent; the image's
// cloud-init, from a seed that the host makes (nocloud_seed.hpp); or nobody, the image has its own.
enum class NetworkBy { agent, cloud_init, image };

// What the image's cloud-init is given besides address and name. (NetworkBy::cloud_init)
struct CloudInit {
  // Of any form that cloud-init takes, as it was written. May hold secrets: never in logs, status,
  // events, plans or process arguments.
  std::string user_data;
  std::vector<std::string> ssh_keys;  // Public ones, for the image's own user; lines of OpenSSH.
  bool operator==(const CloudInit&) const = default;
};

// The guest channel: how hosts run commands in the guests. By the QEMU guest agent, or by ssh.
struct Ssh {
  std::string user;  // Root, or one who may become root by sudo. Empty: by the guest agent.
  // Private, as ssh-keygen writes it; empty: each host's own, which the seed of cloud-init lets in.
  // Never in logs, status, events, plans, process arguments or guests.
  std::string key;
  bool operator==(const Ssh&) const = default;
};

// One declared VM of a role. Positions count from 1, as declared, so names, MACs and placement do
// not shift when a role scales.
struct Slot {
  std::string address;  // IPv4, dotted; canonical.
  std::string image;    // An absolute path, or the name of a file in the host's `images:` folder.
  int position = 1;
  auto operator<=>(const Slot&) const = default;
};

// Who may share a host with the machines of a role (affinity.hpp). Without any rule they are
// spread over the hosts as well as it goes.
struct RoleRules {
  bool one_per_host = false;  // No two of the role on one host.
  std::set<std::string>
      anti_affinity;            // On no host with one of these: ROLE, RESOURCE, RESOURCE.ROLE.
  std::set<RoleName> affinity;  // Only on hosts with one of each of these roles.
  bool operator==(const RoleRules&) const = default;
};

// The settings that a resource makes for all of its VMs and that a role can override. Each member
// has a row in attribute_table.cpp, and its initializer is the default of that attribute.
struct VmSettings {
  std::uint64_t memory_kib = 1048576;
  int vcpus = 1;
  std::string domain_template{};    // Text of the libvirt XML. Empty means the built-in template.
  std::vector<std::string> pool{};  // Host names or addresses, preferred first. Empty means all.
  Disk disk = Disk::local;
  OnIsolation on_isolation = OnIsolation::pause;
  NetworkBy network = NetworkBy::agent;
  CloudInit cloud_init{};
  Ssh ssh{};
  bool operator==(const VmSettings&) const = default;
};

struct Resource : VmSettings {
  ResourceName name;
  std::string type, type_digest;
  Ensure ensure = Ensure::running;
  std::map<RoleName, std::vector<Slot>> slots;  // Files that the manifest names are read already.
  std::map<RoleName, int> count;                // How many of the slots are wanted; absent: all.
  // The same, as an operator has asked for since (agentctl scale): goes before `count`. Never from
  // a manifest; scaling.hpp says what becomes of it when one is applied.
  std::map<RoleName, int> scaled;
  // Which addresses of a role are left out first where it has more than are wanted: those that were
  // scaled away. Without any it is the last ones.
  std::map<RoleName, std::set<std::string>> spared;
  // What an earlier manifest declared and this one does not: what runs of it drains and is let go
  // like what is scaled away; then the leader takes it out of here (scaling.hpp).
  std::map<RoleName, std::vector<Slot>> leaving;
  std::string first_mac;  // Empty: derived from each address.
  Update update = Update::rolling;
  std::map<RoleName, RoleRules> rules;  // Only of roles that have any.
  int priority = 0;  // Of its instances where room is short: the higher is placed first.
  // Counts the changes that people have made of it, since it is in the catalog
  // (agent/cluster/revisions.hpp).
  std::uint32_t revision = 0;
  std::map<std::string, std::string> attributes;  // Of the type, with defaults filled in, as text.
  std::map<std::string, std::string>
      secrets;  // Never in logs, status, events, plans or process arguments.
  bool operator==(const Resource&) const = default;
};

// How many of a role's slots are wanted: as scaled, else as declared, else all.
[[nodiscard]] int wanted_count(const Resource& resource, const RoleName& role);

// The positions of those that are wanted: the first ones that are not spared, and where these are
// too few the first ones of the others.
[[nodiscard]] std::set<int> wanted_positions(const Resource& resource, const RoleName& role);

// Reads a file that a manifest names (addresses, images, a template), where the manifest is
// applied. None: it cannot be read, with the reason in `error`.
using FileReader =
    std::function<std::optional<std::string>(const std::string& path, std::string& error)>;

// Where a manifest writes what may clash with other resources, as messages show it
// ("web.yaml:5:20"). What did not come from a manifest has none.
struct Places {
  std::string title, first_mac;
  std::map<std::string, std::string> addresses;  // by address
};

}  // namespace cierzo
