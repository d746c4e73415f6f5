// The virtual hardware that a host can provide and that a VM has: the CPU and the machine type.
// Pure. (docs/design/RESOURCES.md, "CPUs and machine types")
#pragma once
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

// Sorted names with single spaces between them. A host has hundreds, which each report encodes and
// each plan copies, so they are one string.
using NameList = std::string;
[[nodiscard]] NameList to_name_list(const std::set<std::string>& names);
[[nodiscard]] std::vector<std::string_view> names_in(std::string_view list);  // Points into `list`.
[[nodiscard]] bool lists_name(std::string_view list, std::string_view name);
[[nodiscard]] NameList common_names(const NameList& a, const NameList& b);
[[nodiscard]] NameList names_without(const NameList& all, const NameList& removed);

// Returns 7 for "7.2.22", and 0 if the text does not begin with a number.
[[nodiscard]] int major_version(std::string_view version);

// From this major version on, QEMU lists the CPU features `ht` and `cmp_legacy` of a VM with
// several vCPUs in one socket. libvirt refuses a live migration that changes the list.
inline constexpr int qemu_with_multicore_features = 10;

// An x86 CPU, with libvirt's names.
struct GuestCpu {
  std::string model{};        // Such as "Skylake-Server-IBRS". Empty if the CPU is unknown.
  NameList features{};        // All that it has.
  NameList model_features{};  // The features of the plain model, of which the CPU may lack some.
  auto operator<=>(const GuestCpu&) const = default;
};

// The features that need a part of QEMU which some distributions leave out.
enum class QemuFeature { replication, firmware_state, ceph };
struct QemuPart {
  enum class Kind { block_driver, device, object };
  const char* name;
  Kind kind;
  QemuFeature feature;
};
inline constexpr QemuPart optional_qemu_parts[] = {
    {"quorum", QemuPart::Kind::block_driver, QemuFeature::replication},
    {"blkdebug", QemuPart::Kind::block_driver, QemuFeature::replication},
    {"null-co", QemuPart::Kind::block_driver, QemuFeature::replication},
    {"nbd", QemuPart::Kind::block_driver, QemuFeature::replication},
    {"tls-creds-psk", QemuPart::Kind::object, QemuFeature::replication},
    {"usb-bot", QemuPart::Kind::device, QemuFeature::firmware_state},
    {"rbd", QemuPart::Kind::block_driver, QemuFeature::ceph},
};

// What a host's hypervisor provides. An empty member is unknown, and rules nothing out.
struct HostPlatform {
  std::string virtualization{};  // "kvm" or "qemu"
  // Why `virtualization: auto` has found no KVM, and what to do. Empty with any other setting.
  std::string kvm_problem{};
  std::string processor{};  // The vendor, family and model of the physical CPU.
  // True during the first probe of QEMU since the agent's start. The members below are not known
  // yet.
  bool is_probing = false;
  std::string vendor{};      // The vendor of `cpu`: "Intel" or "AMD".
  GuestCpu cpu{};            // The best one that a VM can migrate with.
  NameList known_models{};   // The CPU models that libvirt and QEMU define.
  NameList usable_models{};  // The CPU models of which the host has every feature.
  NameList machine_types{};  // For x86_64.
  std::string qemu_version{}, libvirt_version{};  // Such as "7.2.22".
  // The parts of `optional_qemu_parts` that QEMU says it does not have.
  NameList missing_qemu_parts{};
  std::string host_uuid{};  // libvirt takes it from the firmware, so it may not be unique.
  // Returns the missing parts that the feature needs, such as "quorum and nbd"; usually empty.
  [[nodiscard]] std::string list_missing_parts(QemuFeature feature) const;
  [[nodiscard]] bool is_probed() const { return !machine_types.empty(); }
  auto operator<=>(const HostPlatform&) const = default;
};

// What a running VM has, and so needs from the destination of a live migration.
struct VmPlatform {
  std::string virtualization{}, machine_type{};
  bool has_host_cpu = false;  // The next two are then empty.
  std::string cpu_model{};
  NameList cpu_features{};
  bool is_multicore = false;  // A socket has more than one vCPU.
  auto operator<=>(const VmPlatform&) const = default;
};

// The VMs of a host mostly have the same platform, so a report lists each platform once.
struct VmsOnPlatform {
  VmPlatform platform{};
  std::set<InstanceName> instances{};
  bool operator==(const VmsOnPlatform&) const = default;
};

// The catalog's record of what the hosts have last reported, with each platform once.
struct PlatformRecord {
  struct Group {
    HostPlatform platform{};
    std::set<HostId> hosts{};
    bool operator==(const Group&) const = default;
  };
  std::vector<Group> groups{};
  bool operator==(const PlatformRecord&) const = default;
};

// The values of `cpu_model` that name no model.
inline constexpr const char* common_cpu_model = "common";
inline constexpr const char* host_cpu_model = "host";
[[nodiscard]] inline bool names_cpu_model(const std::string& value) {
  return !value.empty() && value != common_cpu_model && value != host_cpu_model;
}

}  // namespace cierzo
