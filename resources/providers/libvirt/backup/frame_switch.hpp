// The network of a sandbox: an Ethernet switch in user space. QEMU sends each frame as a UDP
// datagram on the loopback interface, and the switch passes it to the other VMs. No frame reaches a
// network interface of the host, so neither routing nor a firewall rule can connect the sandbox to
// anything but the namespace of a SandboxHost. It has a thread of its own.
#pragma once
#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <thread>

#include "resources/os/unique_fd.hpp"

namespace cierzo::libvirt {

class FrameSwitch {
 public:
  FrameSwitch();  // Throws Refused.
  FrameSwitch(const FrameSwitch&) = delete;
  FrameSwitch& operator=(const FrameSwitch&) = delete;
  ~FrameSwitch();

  [[nodiscard]] std::uint16_t port() const { return port_; }
  // Returns a free port for one more VM. Datagrams from other ports are dropped. Throws Refused.
  [[nodiscard]] std::uint16_t add_port();

 private:
  void forward_frames();

  UniqueFd socket_;
  std::uint16_t port_ = 0;
  std::mutex mutex_;
  std::set<std::uint16_t> ports_;
  std::atomic<bool> stopped_ = false;
  std::thread thread_;
};

}  // namespace cierzo::libvirt
