#include "resources/providers/libvirt/templates/platform.hpp"

#include <fmt/core.h>

#include <algorithm>
#include "resources/domain_xml/migration.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::libvirt {
namespace {

std::string dotted_version(int (*get)(virConnectPtr, unsigned long*),
                           const Connection& connection) {
  unsigned long number = 0;
  if (get(connection.get(), &number) != 0) return {};
  return fmt::format("{}.{}.{}", number / 1'000'000, number / 1'000 % 1'000, number % 1'000);
}

// Asks QEMU itself, because libvirt lists none of these parts. No answer rules nothing out.
NameList find_missing_qemu_parts(const std::string& emulator) {
  using Kind = QemuPart::Kind;
  const std::map<Kind, std::vector<std::string>> questions = {
      {Kind::block_driver, {emulator, "-nodefaults", "-display", "none", "-drive", "format=help"}},
      {Kind::device, {emulator, "-device", "help"}},
      {Kind::object, {emulator, "-object", "help"}}};
  std::set<std::string> missing;
  for (const auto& [kind, words] : questions) {
    const ProgramResult result =
        run_program(words, std::chrono::seconds(5), {}, {.output_max = 1 << 20});
    if (!result.ok) continue;
    std::string listed = result.output.substr(0, result.output.find("formats (read-only)"));
    std::ranges::replace_if(
        listed, [](char c) { return c == '"' || c == '\n'; }, ' ');
    for (const QemuPart& part : optional_qemu_parts) {
      if (part.kind == kind && !listed.contains(fmt::format(" {} ", part.name)))
        missing.insert(part.name);
    }
  }
  return to_name_list(missing);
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
  platform.missing_qemu_parts = find_missing_qemu_parts(read_emulator_path(domain.get()));
  platform.host_uuid = read_host_uuid(host.get());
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
