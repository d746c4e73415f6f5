// The consoles of libvirt's domains: the log file of each, QEMU's terminal device, and the socket
// of its VNC server.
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
  Outcome open(const ConsoleName& console, bool take) override;
  Outcome exchange(const ConsoleName& console, const std::string& input,
                   std::string* output) override;
  void close(const ConsoleName& console) override;

 private:
  struct Device {
    UniqueFd fd;
    std::string unsent{};  // Input that the guest has not taken yet.
  };

  Hypervisor& hypervisor_;
  const Disks& disks_;
  std::mutex mutex_;
  std::map<ConsoleName, Device> open_;
};

}  // namespace cierzo::libvirt
