// Creates the drivers of a real host: libvirt with QEMU, or libvirt's test driver in tests. This
// header includes nothing of libvirt.
#pragma once
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/capacity.hpp"
#include "resources/model/network.hpp"
#include "resources/providers/drivers.hpp"

namespace cierzo {

struct LibvirtConfig {
  std::string uri = "qemu:///system";
  std::string images_directory;
  std::string state_directory;  // Overlays are under it in disks/, serial consoles in console/.
  std::vector<NetworkConfig> networks;
  Capacity capacity;  // Whatever it says, what really runs still counts.
  // auto, kvm or qemu. `auto` takes KVM where /dev/kvm opens and the processor says vmx or svm. The
  // device alone proves nothing: under some hypervisors (PVM) it opens, makes a VM, and no ordinary
  // kernel boots in it. Whoever knows better (a test bed that has tried) says kvm or qemu.
  std::string virtualization = "auto";
  std::string pid_directory = "/run/libvirt/qemu";  // Where libvirt keeps NAME.pid.
  // For the sockets of domains that move (agent/worker/socket_tunnel.hpp).
  std::string migration_directory = "/run/libvirt/cierzo";
  std::vector<std::string> shared_storage;  // `storage.shared` of agentd.yaml.
};

// The drivers live as long as the pointer. This does not wait for libvirtd: while it is down, calls
// fail with `unreachable` and a thread reconnects. A hung libvirtd breaks the connection after 8 s,
// which ends the blocked calls. A blocked call never delays the calls for other instances.
[[nodiscard]] std::shared_ptr<const HostDrivers> make_libvirt_drivers(LibvirtConfig config);

}  // namespace cierzo
