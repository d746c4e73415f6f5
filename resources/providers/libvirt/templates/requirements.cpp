#include "resources/providers/libvirt/templates/requirements.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>

#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"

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
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end;
       at.increment(error)) {
    if (matches(at->path())) return true;
  }
  return false;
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

// The requirements that the file system answers.
struct LocalRequirement {
  std::string_view kind;
  bool (*is_met)(const std::string& value);
  const char* noun;
};
constexpr LocalRequirement local_requirements[] = {
    {"file", [](auto& path) { return path_exists(path); }, "the file"},
    {"boot-file", [](auto& path) { return path_exists(path); }, "the file"},
    {"interface", is_interface, "the network interface"},
    {"address", is_own_address, "the address"},
    {"pci", [](auto& at) { return path_exists("/sys/bus/pci/devices/" + at); }, "the PCI device"},
    {"mdev", [](auto& id) { return path_exists("/sys/bus/mdev/devices/" + id); },
     "the mediated device"},
    {"usb", has_usb_device, "the USB device"},
    {"program", has_program, "the program"},
};

std::string check_machine_type(const Connection& connection, const std::string& value) {
  const std::string architecture = value.substr(0, value.find('/'));
  const std::string machine = value.substr(std::min(value.size(), architecture.size() + 1));
  const MachineTypes types = machine_types(connection);
  const auto supported = types.find(architecture);
  if (supported == types.end()) {
    return architecture.empty() ? "" : "lacks an emulator for " + architecture;
  }
  const std::string chosen = choose_machine_type(machine, supported->second);
  if (chosen == machine) return {};
  if (chosen.empty()) return "lacks the machine type " + machine;
  return std::string(warning_prefix) + "lacks the machine type " + machine + " and uses " + chosen +
         " instead";
}

// libvirt reports a secure loader only for firmware that uses SMM, but also selects Secure Boot
// firmware without it. Only the descriptors show that kind. An unreadable one may describe it.
bool may_describe_secure_boot(const std::filesystem::path& descriptor) {
  std::ifstream file(descriptor);
  for (std::string line; std::getline(file, line);) {
    if (line.find("\"secure-boot\"") != line.npos) return true;
  }
  return !file.eof();
}

std::string check_firmware(const Connection& connection, const std::string& virtualization,
                           const std::string& value) {
  const std::string platform = value.substr(value.find(',') + 1);
  const std::string architecture = platform.substr(0, platform.find('/'));
  MachineTypes types = machine_types(connection);
  const std::string machine =
      choose_machine_type(platform.substr(platform.find('/') + 1), types[architecture]);
  const Text xml(virConnectGetDomainCapabilities(
      connection.get(), nullptr, architecture.empty() ? nullptr : architecture.c_str(),
      machine.empty() ? nullptr : machine.c_str(), virtualization.c_str(), 0));
  if (!xml) return {};
  if (lacks_uefi(xml.get())) return "lacks UEFI firmware (OVMF)";
  const bool is_missing = value.starts_with("secure-boot,") && lacks_secure_loader(xml.get()) &&
                          !has_child("/usr/share/qemu/firmware", may_describe_secure_boot) &&
                          !has_child("/etc/qemu/firmware", may_describe_secure_boot);
  return is_missing ? "lacks UEFI firmware with Secure Boot" : "";
}

// An unusable model may still start: the template can disable the missing features, and with KVM
// libvirt also accepts features that only the physical CPU has.
std::string check_cpu_model(const Connection& connection, const std::string& virtualization,
                            const std::string& value) {
  const std::string model = value.substr(0, value.find(',')), cpu = required_cpu_xml(value);
  const Text xml(virConnectGetDomainCapabilities(connection.get(), nullptr, "x86_64", nullptr,
                                                 virtualization.c_str(), 0));
  if (!xml || !lacks_cpu_model(xml.get(), model)) return {};
  const auto is_refused = [](int result) {
    return result == VIR_CPU_COMPARE_INCOMPATIBLE ||
           (result == VIR_CPU_COMPARE_ERROR &&
            last_error().text.find("Unknown CPU model") != std::string::npos);
  };
  const bool is_missing =
      is_refused(virConnectCompareHypervisorCPU(connection.get(), nullptr, "x86_64", nullptr,
                                                virtualization.c_str(), cpu.c_str(), 0)) &&
      (virtualization != "kvm" ||
       is_refused(virConnectCompareCPU(connection.get(), cpu.c_str(), 0)));
  return is_missing ? "lacks the CPU model " + model : "";
}

// With KVM, libvirt accepts a feature that either the hypervisor or the physical CPU has.
std::string check_cpu_features(const Connection& connection, const std::string& virtualization,
                               const std::string& value) {
  const std::string feature = missing_cpu_feature(value, [&](const std::string& cpu) {
    const int result = virConnectCompareHypervisorCPU(connection.get(), nullptr, "x86_64", nullptr,
                                                      virtualization.c_str(), cpu.c_str(), 0);
    return result == VIR_CPU_COMPARE_INCOMPATIBLE &&
           (virtualization != "kvm" ||
            virConnectCompareCPU(connection.get(), cpu.c_str(), 0) == VIR_CPU_COMPARE_INCOMPATIBLE);
  });
  return feature.empty() ? "" : "lacks the CPU feature " + feature;
}

template <class Object>
using Owned = std::unique_ptr<Object, int (*)(Object*)>;

// Any other failure of a lookup leaves the answer unknown.
std::string unless_found(bool found, std::initializer_list<int> absent, std::string problem) {
  return !found && std::ranges::count(absent, last_error().code) > 0 ? problem : "";
}

}  // namespace

MachineTypes machine_types(const Connection& connection) {
  const Text capabilities(virConnectGetCapabilities(connection.get()));
  if (!capabilities) refuse("cannot read the capabilities of the hypervisor: " + last_error().text);
  return read_machine_types(capabilities.get());
}

std::string RequirementChecker::ask_libvirt(const std::string& kind, const std::string& value) {
  const Connection connection = link_.get();
  if (kind == "machine") return check_machine_type(connection, value);
  if (kind == "boot-firmware") return check_firmware(connection, virtualization_, value);
  if (kind == "cpu") return check_cpu_model(connection, virtualization_, value);
  if (kind == "cpu-features") return check_cpu_features(connection, virtualization_, value);
  if (kind == "module") {
    const Text xml(virConnectGetDomainCapabilities(connection.get(), nullptr, nullptr, nullptr,
                                                   virtualization_.c_str(), 0));
    const std::string_view text = xml ? xml.get() : "";
    const bool is_missing = text.find("<graphics supported='yes'") != text.npos &&
                            text.find("<value>" + value + "</value>") == text.npos;
    return is_missing ? "lacks the QEMU module " + value : "";
  }
  if (kind == "network") {
    const Owned<virNetwork> network(virNetworkLookupByName(connection.get(), value.c_str()),
                                    virNetworkFree);
    if (network && virNetworkIsActive(network.get()) == 0) {
      return "has not started the libvirt network " + value;
    }
    return unless_found(!!network, {VIR_ERR_NO_NETWORK}, "lacks the libvirt network " + value);
  }
  if (kind == "filter") {
    const Owned<virNWFilter> filter(virNWFilterLookupByName(connection.get(), value.c_str()),
                                    virNWFilterFree);
    return unless_found(!!filter, {VIR_ERR_NO_NWFILTER}, "lacks the network filter " + value);
  }
  if (kind != "volume") return {};
  const std::size_t slash = value.find('/');
  const Owned<virStoragePool> pool(
      virStoragePoolLookupByName(connection.get(), value.substr(0, slash).c_str()),
      virStoragePoolFree);
  const Owned<virStorageVol> volume(
      pool ? virStorageVolLookupByName(pool.get(), value.substr(slash + 1).c_str()) : nullptr,
      virStorageVolFree);
  return unless_found(!!volume,
                      {VIR_ERR_NO_STORAGE_POOL, VIR_ERR_NO_STORAGE_VOL, VIR_ERR_OPERATION_INVALID},
                      "lacks the libvirt volume " + value);
}

std::string RequirementChecker::check(const std::string& requirement) {
  std::string answer;
  (void)guarded([&] { answer = evaluate(requirement); });  // After an error the host cannot tell.
  const bool is_met = answer.empty() || answer.starts_with(warning_prefix);
  return is_met ? answer : std::string(unmet_prefix) + answer;
}

std::string RequirementChecker::evaluate(const std::string& requirement) {
  const std::size_t colon = requirement.find(':', requirement_prefix.size());
  if (colon == requirement.npos) return {};
  std::string kind =
      requirement.substr(requirement_prefix.size(), colon - requirement_prefix.size());
  std::string value = requirement.substr(colon + 1);
  if (kind.starts_with("first-")) {
    kind.erase(0, kind.find('-') + 1);
    const bool stays = first_interface_stays(value, networks_);
    value = value.substr(0, value.find('/'));
    if (!stays) {
      if (kind == "interface" && std::ranges::count(networks_, value, &NetworkConfig::bridge) > 0)
        return {};
      return std::string(warning_prefix) +
             "attaches the VM to the bridge of its address, not to the " + kind + " " + value +
             " of its template";
    }
  }
  if (kind == "emulator" || kind == "cpu" || kind == "cpu-features") {
    // These are replaced together with the kind of virtualization.
    if (!value.starts_with(virtualization_ + ":")) return {};
    value.erase(0, virtualization_.size() + 1);
    if (kind == "emulator") kind = "file";
  }
  for (const LocalRequirement& known : local_requirements) {
    if (known.kind == kind)
      return known.is_met(value) ? "" : "lacks " + std::string(known.noun) + " " + value;
  }
  if (kind == "hugepages") {
    if (has_huge_pages(value)) return {};
    return "lacks huge pages" + (value == "0" ? "" : " of " + value + " KiB");
  }
  const auto now = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  std::erase_if(answers_, [&](const auto& entry) { return entry.second.expires <= now; });
  if (const auto cached = answers_.find(requirement); cached != answers_.end())
    return cached->second.text;
  lock.unlock();
  const std::string text = ask_libvirt(kind, value);
  const bool is_met = text.empty() || text.starts_with(warning_prefix);
  lock.lock();
  answers_[requirement] = {text, now + (is_met ? met_lifetime : unmet_lifetime)};
  return text;
}

}  // namespace cierzo::libvirt
