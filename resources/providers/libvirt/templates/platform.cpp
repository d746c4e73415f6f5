#include "resources/providers/libvirt/templates/platform.hpp"

#include <fmt/core.h>

#include "resources/os/host_info.hpp"

namespace cierzo::libvirt {
namespace {

std::string dotted_version(int (*get)(virConnectPtr, unsigned long*),
                           const Connection& connection) {
  unsigned long number = 0;
  if (get(connection.get(), &number) != 0) return {};
  return fmt::format("{}.{}.{}", number / 1'000'000, number / 1'000 % 1'000, number % 1'000);
}

}  // namespace

ModelFeatures model_features(const Connection& connection) {
  return [raw = connection.get(),
          known = std::map<std::string, NameList>()](const std::string& model) mutable {
    NameList& features = known[model];
    if (!features.empty()) return features;
    const std::string xml = plain_model_xml(model);
    const char* cpus[] = {xml.c_str()};
    const Text expanded(
        virConnectBaselineCPU(raw, cpus, 1, VIR_CONNECT_BASELINE_CPU_EXPAND_FEATURES));
    if (expanded) features = read_required_features(expanded.get());
    return features;
  };
}

HostPlatform detect_platform(const std::string& setting) {
  HostPlatform platform{.virtualization = setting, .processor = host_processor().kind};
  if (setting != "auto") return platform;
  platform.kvm_problem = find_kvm_problem();
  platform.virtualization = platform.kvm_problem.empty() ? "kvm" : "qemu";
  return platform;
}

HostPlatform probe_platform(const Connection& connection, const HostPlatform& detected) {
  const Text host(virConnectGetCapabilities(connection.get()));
  const Text domain(virConnectGetDomainCapabilities(connection.get(), nullptr, "x86_64", nullptr,
                                                    detected.virtualization.c_str(), 0));
  if (!host || !domain) return detected;
  HostPlatform platform = detected;
  platform.machine_types = to_name_list(read_machine_types(host.get())["x86_64"]);
  read_host_cpu(domain.get(), model_features(connection), platform);
  platform.qemu_version = dotted_version(virConnectGetVersion, connection);
  platform.libvirt_version = dotted_version(virConnectGetLibVersion, connection);
  return platform.libvirt_version.empty() ? detected : platform;  // libvirtd has ended meanwhile.
}

std::vector<VmsOnPlatform> group_by_platform(const std::vector<DomainRow>& rows) {
  std::map<VmPlatform, std::set<InstanceName>> groups;
  for (const DomainRow& row : rows) {
    if (row.platform && !is_standby(row.metadata))
      groups[*row.platform].insert(row.metadata->instance);
  }
  std::vector<VmsOnPlatform> all;
  for (auto& [platform, instances] : groups) all.push_back({platform, std::move(instances)});
  return all;
}

}  // namespace cierzo::libvirt
