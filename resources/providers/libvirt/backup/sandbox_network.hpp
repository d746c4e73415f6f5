// The network of a sandbox: a bridge in a network namespace that has no other way in or out, so
// neither the host's users nor its routes reach the test VMs. Health checks that are sent from
// there cannot reach the production VM, although it has the address of its test VM. It also is the
// DHCP server of the test VMs.
//
// It has a thread of its own, and ends with its descriptors. All functions throw Refused.
#pragma once
#include <atomic>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "resources/guest/dhcp_reply.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::libvirt {

class SandboxNetwork {
 public:
  SandboxNetwork();
  SandboxNetwork(const SandboxNetwork&) = delete;
  SandboxNetwork& operator=(const SandboxNetwork&) = delete;
  ~SandboxNetwork();

  // Takes the tap devices of a paused test VM from the host. Only the first joins the bridge.
  void adopt_taps(const std::vector<std::string>& taps);
  // Makes a test VM's address reachable from the address `source`.
  void add_route(const std::string& address, const std::string& source);
  void offer(DhcpOffer lease);
  // Runs `work` to its end on a thread in the namespace.
  void enter(const std::function<void()>& work) const;

 private:
  void open_namespace();
  void serve_dhcp();

  UniqueFd namespace_, dhcp_;
  std::mutex mutex_;
  std::vector<DhcpOffer> offers_;
  std::atomic<bool> stopped_ = false;
  std::thread thread_;
};

}  // namespace cierzo::libvirt
