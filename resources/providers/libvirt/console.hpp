// The serial consoles of libvirt's domains: the log file of each, and QEMU's terminal device.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "resources/os/unique_fd.hpp"
#include "resources/providers/console.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"

namespace cierzo::libvirt {

class LibvirtConsole : public Console {
 public:
  using LogPath = std::function<std::string(const InstanceName&)>;

  LibvirtConsole(Hypervisor& hypervisor, LogPath path)
      : hypervisor_(hypervisor), log_path_(std::move(path)) {}

  [[nodiscard]] std::string log_path(const InstanceName& name) const { return log_path_(name); }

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
  const LogPath log_path_;
  std::mutex mutex_;
  std::map<InstanceName, Device> open_;
};

}  // namespace cierzo::libvirt
