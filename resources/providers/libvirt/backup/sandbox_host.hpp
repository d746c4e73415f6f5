// What replaces the host in the network of a sandbox: a network namespace whose only interface is a
// port of the FrameSwitch. Health checks that are sent from there cannot reach the production VM,
// although it has the address of its test VM. It also is the DHCP server of the test VMs.
//
// It has a thread of its own, and ends with its descriptors. All functions throw Refused.
#pragma once
#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "resources/guest/dhcp_reply.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::libvirt {

class SandboxHost {
 public:
  // The UDP ports are those of FrameSwitch::add_port() and FrameSwitch::port().
  SandboxHost(std::uint16_t own_port, std::uint16_t switch_port);
  SandboxHost(const SandboxHost&) = delete;
  SandboxHost& operator=(const SandboxHost&) = delete;
  ~SandboxHost();

  // Makes a test VM's address reachable from the address `source`.
  void add_route(const std::string& address, const std::string& source);
  void offer(DhcpOffer lease);
  // Runs `work` to its end on a thread in the namespace.
  void enter(const std::function<void()>& work) const;

 private:
  void open_namespace();
  void relay();

  UniqueFd namespace_, tap_, dhcp_, switch_;
  std::mutex mutex_;
  std::vector<DhcpOffer> offers_;
  std::atomic<bool> stopped_ = false;
  std::thread thread_;
};

}  // namespace cierzo::libvirt
