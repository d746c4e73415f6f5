#include "resources/providers/libvirt/templates/requirements.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "manifests/join.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"
#include "resources/os/routes.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/providers/libvirt/network/ports.hpp"

namespace cierzo::libvirt {
namespace {

// An administrator who has fixed a host waits for the result, so a negative answer expires sooner.
constexpr auto met_lifetime = std::chrono::seconds(30), unmet_lifetime = std::chrono::seconds(5);

std::string first_word_of(const std::filesystem::path& file) {
  std::string word;
  std::ifstream(file) >> word;
  return word;
}

bool has_child(const char* directory, const auto& matches) {
  return std::ranges::any_of(try_list_directory(directory), matches);
}

bool has_usb_device(const std::string& id) {
  return has_child("/sys/bus/usb/devices", [&](const std::filesystem::path& device) {
    return first_word_of(device / "idVendor") + ":" + first_word_of(device / "idProduct") == id;
  });
}

bool has_huge_pages(const std::string& size_kib) {
  return has_child("/sys/kernel/mm/hugepages", [&](const std::filesystem::path& pool) {
    return (size_kib == "0" || pool.filename() == "hugepages-" + size_kib + "kB") &&
           (first_word_of(pool / "nr_hugepages") != "0" ||
            first_word_of(pool / "nr_overcommit_hugepages") != "0");
  });
}

bool has_program(const std::string& name) {
  return path_exists("/usr/bin/" + name) || path_exists("/usr/local/bin/" + name);
}

using Need = Requirement::Kind;
using Verdict = RequirementAnswer::Verdict;

RequirementAnswer unmet_if(bool is_unmet, std::string text) {
  return is_unmet ? RequirementAnswer{Verdict::unmet, std::move(text)} : RequirementAnswer{};
}

// The requirements that the file system answers.
struct LocalRequirement {
  Need kind;
  bool (*is_met)(const std::string& name);
  const char* noun;
};
constexpr LocalRequirement local_requirements[] = {
    {Need::file, [](auto& path) { return path_exists(path); }, "the file"},
    {Need::interface, is_interface, "the network interface"},
    {Need::address, is_own_address, "the address"},
    {Need::pci_device, [](auto& at) { return path_exists("/sys/bus/pci/devices/" + at); },
     "the PCI device"},
    {Need::mediated_device, [](auto& id) { return path_exists("/sys/bus/mdev/devices/" + id); },
     "the mediated device"},
    {Need::usb_device, has_usb_device, "the USB device"},
    {Need::program, has_program, "the program"},
};

RequirementAnswer check_machine_type(const Connection& connection, const Requirement& need) {
  const MachineTypes types = machine_types(connection);
  const auto supported = types.find(need.scope);
  if (supported == types.end())
    return unmet_if(!need.scope.empty(), "lacks an emulator for " + need.scope);
  const std::string chosen = choose_machine_type(need.name, supported->second);
  const std::string lack = "lacks the machine type " + need.name;
  if (chosen == need.name || chosen.empty()) return unmet_if(chosen != need.name, lack);
  return {Verdict::warning, lack + " and uses " + chosen + " instead"};
}

// libvirt reports a secure loader only for firmware that uses SMM, but also selects Secure Boot
// firmware without it. Only the descriptors show that kind. An unreadable one may describe it.
bool may_describe_secure_boot(const std::filesystem::path& descriptor) {
  std::ifstream file(descriptor);
  for (std::string line; std::getline(file, line);) {
    if (line.contains("\"secure-boot\"")) return true;
  }
  return !file.eof();
}

// A descriptor in /etc replaces the one of the same name. Without any, libvirt uses its own list.
bool lacks_fitting_firmware(const Requirement& need) {
  std::map<std::string, bool> fits;
  for (const char* directory : {"/usr/share/qemu/firmware", "/etc/qemu/firmware"}) {
    for (const std::filesystem::path& file : try_list_directory(directory)) {
      fits[file.filename().string()] =
          !std::ifstream(file) || firmware_may_fit(file_text(file.string()), need);
    }
  }
  return !fits.empty() &&
         std::ranges::none_of(fits, [](const auto& entry) { return entry.second; });
}

RequirementAnswer check_firmware(const Connection& connection, const std::string& virtualization,
                                 const Requirement& need) {
  const std::string& architecture = need.scope;
  MachineTypes types = machine_types(connection);
  const std::string machine = choose_machine_type(need.name, types[architecture]);
  const Text xml(virConnectGetDomainCapabilities(
      connection.get(), nullptr, architecture.empty() ? nullptr : architecture.c_str(),
      machine.empty() ? nullptr : machine.c_str(), virtualization.c_str(), 0));
  if (!xml) return {};
  if (lacks_uefi(xml.get())) return {Verdict::unmet, "lacks UEFI firmware (OVMF)"};
  const bool is_missing = need.secure_boot && lacks_secure_loader(xml.get()) &&
                          !has_child("/usr/share/qemu/firmware", may_describe_secure_boot) &&
                          !has_child("/etc/qemu/firmware", may_describe_secure_boot);
  if (is_missing) return {Verdict::unmet, "lacks UEFI firmware with Secure Boot"};
  return unmet_if(!need.names.empty() && lacks_fitting_firmware(need),
                  "lacks UEFI firmware with " + manifests::join(need.names, " and ") +
                      (need.name.empty() ? "" : " for " + need.name));
}

// libvirt starts no VM with a CPU feature that it does not know, even if that is disabled.
bool is_unknown_feature(int comparison) {
  return comparison == VIR_CPU_COMPARE_ERROR && last_error().text.contains("nknown CPU feature");
}

// An unusable model may still start: the template can disable the missing features, and with KVM
// libvirt also accepts features that only the physical CPU has.
RequirementAnswer check_cpu_model(const Connection& connection, const Requirement& need) {
  const std::string &virtualization = need.scope, &model = need.name, cpu = required_cpu_xml(need);
  const Text xml(virConnectGetDomainCapabilities(connection.get(), nullptr, "x86_64", nullptr,
                                                 virtualization.c_str(), 0));
  if (!xml) return {};
  const int comparison = virConnectCompareHypervisorCPU(
      connection.get(), nullptr, "x86_64", nullptr, virtualization.c_str(), cpu.c_str(), 0);
  if (is_unknown_feature(comparison))
    return {Verdict::unmet, "lacks a newer libvirt (" + last_error().text + ")"};
  if (model.empty() || !lacks_cpu_model(xml.get(), model)) return {};
  const auto is_refused = [](int result) {
    return result == VIR_CPU_COMPARE_INCOMPATIBLE ||
           (result == VIR_CPU_COMPARE_ERROR && last_error().text.contains("Unknown CPU model"));
  };
  const bool is_missing = is_refused(comparison) &&
                          (virtualization != "kvm" ||
                           is_refused(virConnectCompareCPU(connection.get(), cpu.c_str(), 0)));
  return unmet_if(is_missing, "lacks the CPU model " + model);
}

// With KVM, libvirt accepts a feature that either the hypervisor or the physical CPU has.
RequirementAnswer check_cpu_features(const Connection& connection, const Requirement& need) {
  const std::string& virtualization = need.scope;
  const std::string feature = missing_cpu_feature(need.names, [&](const std::string& cpu) {
    const int result = virConnectCompareHypervisorCPU(connection.get(), nullptr, "x86_64", nullptr,
                                                      virtualization.c_str(), cpu.c_str(), 0);
    if (is_unknown_feature(result)) return true;
    return result == VIR_CPU_COMPARE_INCOMPATIBLE &&
           (virtualization != "kvm" ||
            virConnectCompareCPU(connection.get(), cpu.c_str(), 0) == VIR_CPU_COMPARE_INCOMPATIBLE);
  });
  return unmet_if(!feature.empty(), "lacks the CPU feature " + feature);
}

// The lease is not known yet, so another address of its network stands in for it. The host itself
// may have that one.
RequirementAnswer check_route(const Requirement& need, const std::vector<NetworkConfig>& networks) {
  std::string address = need.name, target = need.name;
  if (need.declared) {
    const NetworkConfig* network = network_of(networks, *need.declared);
    if (network == nullptr || network->dhcp_servers.empty()) return {};
    target = "the network " + network->name;
    address = network->dhcp_servers.front();
    if (auto first = parse_cidr(network->cidr); first && !first->is_v6) {
      first->bytes[3] |= 1;
      first->length = first->bits();
      address = first->text();
    }
  }
  const HostRoute route = find_host_route(address);
  const std::string problem = describe_route_problem(route, target);
  return unmet_if(!problem.empty() && route.kind != HostRoute::Kind::own_address, problem);
}

// Sets up what libvirt does for a <bandwidth>, in a network namespace of its own. Only a message
// about a missing part counts, because a wrong answer would prevent a failover.
RequirementAnswer check_traffic_control() {
  constexpr const char* commands = R"(qdisc add dev lo root handle 1: htb
class add dev lo parent 1: classid 1:1 htb rate 1mbit
qdisc add dev lo parent 1:1 sfq
filter add dev lo parent 1: protocol all handle 1 fw flowid 1
qdisc add dev lo ingress
filter add dev lo parent ffff: protocol all u32 match u32 0 0 police rate 1mbit burst 64kb drop
)";
  const std::string output =
      run_program({"unshare", "--net", "tc", "-batch", "-"}, std::chrono::seconds(2), commands)
          .output;
  const auto says = [&](const char* text) { return output.contains(text); };
  return unmet_if(says("kind is unknown") || says("classifier not found") || says("load TC action"),
                  "lacks one of the kernel modules sch_htb, sch_sfq, sch_ingress, cls_fw, cls_u32 "
                  "and act_police");
}

// Any other failure of a lookup leaves the answer unknown.
RequirementAnswer unless_found(bool found, std::initializer_list<int> absent, std::string problem) {
  return unmet_if(!found && std::ranges::count(absent, last_error().code) > 0, std::move(problem));
}

}  // namespace

MachineTypes machine_types(const Connection& connection) {
  const Text capabilities(virConnectGetCapabilities(connection.get()));
  if (!capabilities) refuse("cannot read the capabilities of the hypervisor: " + last_error().text);
  return read_machine_types(capabilities.get());
}

RequirementAnswer RequirementChecker::ask_libvirt(const Requirement& need) {
  const Need kind = need.kind;
  const std::string& value = need.name;
  const Connection connection = link_.get();
  if (kind == Need::machine_type) return check_machine_type(connection, need);
  if (kind == Need::firmware) return check_firmware(connection, virtualization_, need);
  if (kind == Need::cpu_model) return check_cpu_model(connection, need);
  if (kind == Need::cpu_features) return check_cpu_features(connection, need);
  if (kind == Need::qemu_module) {
    const Text xml(virConnectGetDomainCapabilities(connection.get(), nullptr, nullptr, nullptr,
                                                   virtualization_.c_str(), 0));
    const std::string_view text = xml ? xml.get() : "";
    const bool is_missing = text.contains("<graphics supported='yes'") &&
                            !text.contains("<value>" + value + "</value>");
    return unmet_if(is_missing, "lacks the QEMU module " + value);
  }
  if (kind == Need::network) {
    const Owned<virNetwork> network(virNetworkLookupByName(connection.get(), value.c_str()),
                                    virNetworkFree);
    if (network && virNetworkIsActive(network.get()) == 0) {
      return {Verdict::unmet, "has not started the libvirt network " + value};
    }
    return unless_found(!!network, {VIR_ERR_NO_NETWORK}, "lacks the libvirt network " + value);
  }
  if (kind == Need::filter) {
    const Owned<virNWFilter> filter(virNWFilterLookupByName(connection.get(), value.c_str()),
                                    virNWFilterFree);
    return unless_found(!!filter, {VIR_ERR_NO_NWFILTER}, "lacks the network filter " + value);
  }
  if (kind != Need::volume) return {};
  const Owned<virStoragePool> pool(virStoragePoolLookupByName(connection.get(), need.scope.c_str()),
                                   virStoragePoolFree);
  const Owned<virStorageVol> volume(
      pool ? virStorageVolLookupByName(pool.get(), value.c_str()) : nullptr, virStorageVolFree);
  return unless_found(!!volume,
                      {VIR_ERR_NO_STORAGE_POOL, VIR_ERR_NO_STORAGE_VOL, VIR_ERR_OPERATION_INVALID},
                      "lacks the libvirt volume " + need.scope + "/" + value);
}

RequirementAnswer RequirementChecker::check(const Requirement& requirement) {
  RequirementAnswer answer;
  (void)guarded([&] { answer = evaluate(requirement); });  // After an error the host cannot tell.
  return answer;
}

RequirementAnswer RequirementChecker::evaluate(Requirement need) {
  const std::vector<NetworkConfig> networks = networks_.list();
  if (need.kind == Need::route) return check_route(need, networks);
  if (need.kind == Need::first_interface || need.kind == Need::first_network) {
    const bool is_network = need.kind == Need::first_network;
    if (!keeps_first_interface_source(need, networks)) {
      if (!is_network && std::ranges::count(networks, need.name, &NetworkConfig::bridge) > 0)
        return {};
      return {Verdict::warning, "attaches the VM to the bridge of its address, not to the " +
                                    std::string(is_network ? "network " : "interface ") +
                                    need.name + " of its template"};
    }
    need = {is_network ? Need::network : Need::interface, need.name};
  }
  // These requirements are replaced together with the kind of virtualization.
  const bool is_replaced = need.kind == Need::emulator || need.kind == Need::cpu_model ||
                           need.kind == Need::cpu_features;
  if (is_replaced && need.scope != virtualization_) return {};
  const bool is_tc = need.kind == Need::program && need.name == "tc";
  for (const LocalRequirement& known : local_requirements) {
    if (!is_tc && known.kind == (need.is_path() ? Need::file : need.kind))
      return unmet_if(!known.is_met(need.name),
                      "lacks " + std::string(known.noun) + " " + need.name);
  }
  if (need.kind == Need::huge_pages) {
    return unmet_if(!has_huge_pages(need.name),
                    "lacks huge pages" + (need.name == "0" ? "" : " of " + need.name + " KiB"));
  }
  const auto now = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  if (cached_for_ != networks) {
    answers_.clear();
    cached_for_ = networks;
  }
  std::erase_if(answers_, [&](const auto& entry) { return entry.second.expires <= now; });
  if (const auto cached = answers_.find(need); cached != answers_.end())
    return cached->second.answer;
  lock.unlock();
  const RequirementAnswer answer = is_tc           ? check_traffic_control()
                                   : need.declared ? check_guest_network(networks, *need.declared)
                                                   : ask_libvirt(need);
  lock.lock();
  answers_[need] = {answer,
                    now + (answer.verdict == Verdict::unmet ? unmet_lifetime : met_lifetime)};
  return answer;
}

}  // namespace cierzo::libvirt
