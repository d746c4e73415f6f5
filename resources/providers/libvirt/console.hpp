// The serial consoles of libvirt's domains: the log file of each, and QEMU's terminal device.
#pragma once
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "resources/os/unique_fd.hpp"
#include "resources/providers/console.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo::libvirt {

class LibvirtConsole : public Console {
 public:
  LibvirtConsole(Hypervisor& hypervisor, const Disks& disks)
      : hypervisor_(hypervisor), disks_(disks) {}

  [[nodiscard]] std::string log_path(const InstanceName& name) const {
    return disks_.console_path(name);
  }

  ConsoleText read_log(const InstanceName& name, std::optional<std::uint64_t> from) override;
  Outcome open(const InstanceName& name, bool take) override;
  Outcome exchange(const InstanceName& name, const std::string& input,
                   std::string& output) override;
  void close(const InstanceName& name) override;

 private:
  struct Device {
    UniqueFd fd;
    std::string unsent{};  // Input that the guest has not taken yet.
  };
  // `device` is a path such as "/dev/pts/3". Throws Refused.
  void open_device(const InstanceName& name, const std::string& device, bool take);

  Hypervisor& hypervisor_;
  const Disks& disks_;
  std::mutex mutex_;
  std::map<InstanceName, Device> open_;
};

}  // namespace cierzo::libvirt
