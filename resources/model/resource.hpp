// A distributed resource as the catalog stores it.
#pragma once
#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"
#include "resources/autoscale/policy.hpp"
#include "resources/common/ids.hpp"
#include "resources/common/secret.hpp"
#include "resources/model/cloud/overflow.hpp"
#include "resources/model/network/interface.hpp"
#include "resources/model/rollout.hpp"
#include "resources/model/spec.hpp"
#include "resources/model/storage/backup_policy.hpp"
#include "resources/model/storage/replication.hpp"
#include "resources/model/storage/storage_traits.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

enum class Ensure { running, stopped, absent };
enum class OnIsolation { pause, ignore };
// How outdated VMs get new settings, such as another image or memory size. `rolling` restarts them
// one at a time (rolling_update.cpp). `manual` waits until they are stopped and started.
enum class Update { rolling, manual };

// The source of a guest's address and name: the host through the guest agent, cloud-init with a
// seed from the host (nocloud_seed.hpp), or the image's own configuration.
enum class NetworkBy { agent, cloud_init, image };

// The disks that Cierzo attaches by virtio-scsi. Only there does a trim reach a replicated disk.
enum class ScsiDisks { none, volumes, all };

// With `bios`, the domain template decides. `uefi_secure` enforces Secure Boot.
enum class Firmware { bios, uefi, uefi_secure };
enum class Display { none, vnc };
enum class GuestOs { other, windows };

// The image of an empty root disk. Every host has it.
inline constexpr const char* blank_image = "blank";
// The limit on the name or the path of an image, which messages carry as a name.
inline constexpr std::size_t image_path_bytes_max = 255;

// The settings for cloud-init, besides the address and the name. (NetworkBy::cloud_init)
struct CloudInit {
  Secret user_data;                   // Passed on unchanged.
  std::vector<std::string> ssh_keys;  // Public OpenSSH keys for the image's default user.
  bool operator==(const CloudInit&) const = default;
};

// The settings of GuestAccess::ssh. They are empty with any other channel.
struct Ssh {
  std::string user;  // Root or a user with sudo.
  // A private key. If it is empty, each host uses its own key, which the cloud-init seed
  // authorizes. It never reaches a guest.
  Secret key;
  bool operator==(const Ssh&) const = default;
};

inline constexpr int position_max = 1'000'000;  // The highest that a request can ask for.

// One declared VM of a role. A parser numbers the slots as they are listed. The leader then gives
// each the identity of its VM, which no later change of the manifest alters (identity.hpp).
struct Slot {
  std::string address;  // A canonical IPv4 address.
  std::string image;    // An absolute path, or a file name in the host's image directory.
  int position = 1;     // The slot's number in the role. The numbers of removed VMs leave gaps.
  std::string seat{};   // In a lab, the user whose VM it is. It names the VM instead of `position`.
  InstanceName vm{};    // Empty until it is stored, unless the manifest names the VM.
  std::string mac{};    // The VM's default MAC address. Empty until it is stored.
  // When the VM was first declared. An older VM or disk of its name is that of a deleted resource.
  // Zero accepts any, as after a cluster recovery.
  Incarnation since{};
  // Empty for the short form, which is one interface with `address`. Otherwise `address` is
  // choose_address() of these, and is empty if none is static.
  std::vector<Interface> interfaces{};
  auto operator<=>(const Slot&) const = default;
};

// The affinity rules of a role (affinity.hpp). Without rules, its VMs are spread where possible.
struct RoleRules {
  bool one_per_host = false;  // The role's own VMs never share a host.
  std::set<std::string>
      anti_affinity;  // Avoid hosts that run any of these: ROLE, RESOURCE or RESOURCE.ROLE.
  std::set<RoleName> affinity;  // Use only hosts that run all of these roles.
  bool operator==(const RoleRules&) const = default;
};

// A data volume: a further disk of a VM, which outlives a change of the image. Cierzo formats and
// mounts it, unless it is a plain disk that the guest manages.
struct Volume {
  std::uint64_t bytes = 0;  // As the guest sees it; a multiple of 512.
  std::string mount{};      // An absolute path in the guest. A plain disk has none.
  // Only a plain disk may have the next three. `target` is libvirt's name for it, such as "sdb".
  std::string target{}, bus{}, serial{};
  // The plain disks without a target are attached in this order, which starts at 1. It is 0 for all
  // others. The leader keeps it when the manifest changes (keep_volume_order()).
  int order = 0;
  bool thin = false;  // No space is promised to it.
  bool operator==(const Volume&) const = default;
};
using Volumes = std::map<std::string, Volume>;  // By name.

// The serial number of a volume's disk, by which the guest finds it. It has at most 20 characters.
// It is empty for a volume with only a `target`: if the template has that disk, its number stays.
[[nodiscard]] std::string volume_serial(const std::string& name, const Volume& volume = {});

// The volume with the UEFI variables and the TPM state. An instance that has either gets it when
// its resource is expanded, and its guest cannot reach it. (docs/design/FIRMWARE.md)
inline constexpr const char* firmware_volume = "firmware";
inline constexpr std::uint64_t firmware_volume_bytes = 3 << 20;
// Returns the volumes without the firmware volume.
[[nodiscard]] Volumes declared_volumes(Volumes volumes);

// Returns the volumes that Cierzo formats and mounts.
[[nodiscard]] Volumes mounted_volumes(Volumes volumes);
// Returns the names in the order in which the disks are attached: those with a target, the other
// plain disks, and then the mounted volumes, which a guest finds by their serial numbers.
[[nodiscard]] std::vector<std::string> attachment_order(const Volumes& volumes);

// How long Cierzo waits for a guest. A change applies to running VMs at once.
struct GuestTimeouts {
  // A guest without a sign of life is reset after this time (silence.hpp). 0 turns the reset off.
  Duration hang = std::chrono::seconds(30);
  Duration boot = std::chrono::minutes(10);     // Until the guest must answer.
  Duration shutdown = std::chrono::minutes(5);  // Until its VM is destroyed.
  bool operator==(const GuestTimeouts&) const = default;
};

// The most that one VM may use in a second. 0 means no limit.
struct IoLimits {
  std::uint64_t disk_bandwidth = 0;     // Bytes read and written, for all disks together.
  std::uint64_t disk_iops = 0;          // Requests, for all disks together.
  std::uint64_t network_bandwidth = 0;  // Bytes, for each interface and direction.
  bool operator==(const IoLimits&) const = default;
};

inline constexpr const char* any_address = "any";  // See VmSettings::allowed_addresses.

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
  std::uint64_t disk_bytes = 0;  // The size of the root disk. 0 means the size of the image.
  Volumes volumes{};
  GuestTimeouts timeouts{};
  bool freeze = true;     // Backups and snapshots freeze the file systems of its guest.
  bool watchdog = false;  // The VM has a watchdog device, which resets it.
  // The format of a shared disk: "raw", "qcow2", or empty for the recorded one.
  std::string disk_format{};
  // What the guest may use besides its own address and MAC: addresses, networks and MACs, or only
  // the word `any`. (docs/design/SECURITY.md, "Packet filter")
  std::vector<std::string> allowed_addresses{};
  ReplicationPolicy replication{};
  ScsiDisks scsi_disks = ScsiDisks::none;
  // The sizes up to which a running VM can grow. With 0, more memory or vCPUs need a restart.
  std::uint64_t memory_max_kib = 0;
  int vcpus_max = 0;
  GuestAccess access = GuestAccess::qemu_agent;  // The attribute `channel`.
  Firmware firmware = Firmware::bios;
  bool tpm = false;
  Display display = Display::none;
  std::vector<std::string> cdroms{};  // The names of ISO images in the image directory.
  bool standby = false;               // Each instance has a second, booted VM (standby.hpp).
  // None selects the cluster's. (rule 33: failover delay)
  std::optional<Duration> failover_delay{};
  // The storage class of the root disk and all volumes. Empty is the default class.
  std::string storage_class{};
  std::string cpu_model{};        // Empty means the template's CPU, or else `common_cpu_model`.
  std::string machine_version{};  // Such as "7.2". Empty means the template's, or the pinned one.
  IoLimits limits{};
  GuestOs os = GuestOs::other;
  bool link_down = false;  // No interface has a link. (docs/design/CLONES.md, "Disconnected VMs")
  bool operator==(const VmSettings&) const = default;
};

// The space that a VM is promised: its `disk_size` and its volumes that are not thin.
[[nodiscard]] std::uint64_t declared_disk_bytes(const VmSettings& vm);

// The VM attributes that a role sets for its own VMs. Scripts do not receive them.
struct VmOverrides {
  std::set<std::string> names{};  // The names of rows of the attribute table.
  VmSettings values{};            // The members of all other rows have their defaults.
  bool operator==(const VmOverrides&) const = default;
};

// Everything that a resource declares for one role.
struct RoleSpec {
  std::vector<Slot> slots{};   // By position, with address files already resolved.
  std::optional<int> count{};  // The number of slots in use. The default is all.
  // The count from `agentctl scale` or from autoscaling, which overrides `count`. scaling.hpp
  // defines how applying a manifest affects it.
  std::optional<int> scaled{};
  // The positions that scale-in has chosen. They are left out first; by default the last ones are.
  std::set<int> spared{};
  RoleRules rules{};
  std::optional<bool> stateful{};  // Overrides RoleType::stateful.
  VmOverrides overrides{};
  std::optional<AutoscalePolicy> autoscale{};
  std::vector<Overflow> overflow{};  // The clouds that it can use, preferred first, each once.
  RoleName renamed_from{};           // The role's previous name, or empty (renaming.hpp).

  [[nodiscard]] bool overflows() const { return !overflow.empty(); }
  [[nodiscard]] bool has_rules() const { return rules != RoleRules{}; }
  bool operator==(const RoleSpec&) const = default;
};

// A slot that was removed from the manifest, perhaps with its role.
struct LeavingSlot {
  RoleName role;
  Slot slot;
  bool operator==(const LeavingSlot&) const = default;
};

// What the domain templates of a resource may take from a host, as the leader has admitted it. A
// host refuses a VM that would get more. (resources/domain_xml/templates/grants.hpp)
using Grants = std::set<std::string>;

struct Resource : VmSettings {
  ResourceName name;
  std::string type, type_digest;
  Ensure ensure = Ensure::running;
  std::map<RoleName, RoleSpec> roles;  // Exactly those that the manifest declares.
  // The slots that the manifest has dropped. Their VMs drain like surplus ones, and the leader then
  // deletes the entries (scaling.hpp). They are ordered by role, and none has the name or the
  // address of a declared slot.
  std::vector<LeavingSlot> leaving;
  std::string first_mac;  // Empty lets the leader choose each MAC.
  Update update = Update::rolling;
  int priority = 0;  // A higher priority is placed first.
  // The number of changes by administrators (agent/cluster/revisions.hpp).
  std::uint32_t revision = 0;
  // The type's attributes as text, including defaults. Those of a role are named ROLE.ATTRIBUTE.
  std::map<std::string, std::string> attributes;
  Secrets secrets;  // The same for the attributes that the type declares as secret.
  // The manifest has no resource-wide `disk_mode`. The leader chooses the kinds
  // (disk_defaults.hpp), and stores it as false unless a stateful role is local only for lack of a
  // second host.
  bool default_disk = false;
  bool default_scsi = false;  // The same for `scsi_disks`. It is always stored as false.
  // The instances in use that autoscaling has sent to the cloud, because the hosts' remaining
  // capacity is reserved for failover.
  std::set<InstanceName> in_cloud{};
  std::optional<BackupPolicy> backup{};
  // The resource is the VM of an image build or a self-test. The leader deletes it unless a running
  // job names it, keeps no history of it, and raises no alarm for it.
  bool temporary = false;
  // What its VM is a copy of: the UUID of a libvirt domain (OriginalVm), or the absolute path of an
  // OVA. Usually empty.
  std::string imported_from{};
  // The slots of the VMs that were removed from the manifest, the latest last. Such a VM can
  // return, and no other gets its name.
  std::vector<LeavingSlot> removed{};
  // The stored resource that this declaration is to replace. It is empty in the catalog.
  ResourceName renamed_from{};
  std::vector<ResourceName> former_names{};  // The original one is first.
  // The last known DHCP leases of its VMs. Only the leader writes them. (NETWORKS.md)
  Leases leases{};
  Grants grants{};  // Only the leader writes them, when it admits the resource.
  // The version of the machine type of the VMs that name none. Only the leader writes it.
  std::string pinned_machine_version{};
  Duration recover_within{};  // A longer predicted recovery is a problem. 0 means no goal.
  // The deletion of the resource erases its stateful disks too. Only the leader sets this.
  bool purge = false;
  bool is_protected = false;  // The leader refuses every change that deletes or replaces its data.
  // The IDs of the retained disks that the resource had when it was last undeleted. They are older
  // than Slot::since, but still its own. Only the leader writes them.
  std::set<std::string> inherited_disks{};
  Rollout rollout{};  // Only the leader writes the rollout.
  // The instances whose last change of hardware waits for their next restart, on request. Only the
  // leader writes them. An entry has no effect once the VM is current.
  std::set<InstanceName> deferred{};

  // True when no rolling update restarts the instance's VM while that is outdated.
  [[nodiscard]] bool defers_restart(const InstanceName& instance) const {
    return update == Update::manual || deferred.contains(instance);
  }
  // Returns an empty RoleSpec for a role that is not declared.
  [[nodiscard]] const RoleSpec& role(const RoleName& role_name) const;
  // True if the member or predicate of RoleSpec holds for any role: any_role(&RoleSpec::count).
  [[nodiscard]] bool any_role(const auto& test) const {
    return std::ranges::any_of(roles, [&](const auto& entry) {
      return static_cast<bool>(std::invoke(test, entry.second));
    });
  }
  bool operator==(const Resource&) const = default;
};

// True if its VM is a copy of a libvirt domain, which must not run at the same time.
[[nodiscard]] bool has_original_vm(const Resource& resource);
// Returns the ID of the retained disk in which `apply` leaves the data of an imported VM.
[[nodiscard]] std::string imported_disk_id(const Resource& resource, const std::string& image);

// Gives the plain disks their stored order, and puts new ones last. A guest names its disks by
// their order, so an edit of the manifest must not change it.
void keep_volume_order(const Resource& stored, Resource& declared);

// Returns the resource with every declared slot in use, as the largest scale-out would leave it.
[[nodiscard]] Resource with_all_slots(Resource resource);

// Returns the declared and the leaving slots of each role, the declared ones first.
[[nodiscard]] std::map<RoleName, std::vector<Slot>> all_slots(const Resource& resource);

// Returns the number of a role's slots in use: the scaled count, else the declared count, else all.
[[nodiscard]] int wanted_count(const Resource& resource, const RoleName& role);

// Returns the positions in use. The first slots are preferred, and spared slots come last.
[[nodiscard]] std::set<int> wanted_positions(const Resource& resource, const RoleName& role);

// Reads a file that a manifest names, on the host where it is applied. Returns none and sets
// `error` on failure.
using FileReader =
    std::function<std::optional<std::string>(const std::string& path, std::string& error)>;

// The manifest positions ("web.yaml:5:20") of values that can conflict with other resources. They
// are empty if the resource did not come from a manifest.
struct Places {
  std::string title, first_mac;
  std::map<std::string, std::string> addresses;  // By address.
  std::map<std::string, std::string> checks{};   // The health checks from the host, by role.
  // By path: "vm_mem", "volumes.NAME.size", "ROLE", and the same after "ROLE." for those of a role.
  std::map<std::string, std::string> settings{};
};

}  // namespace cierzo
