// Keeps the nftables table that isolates the seats of labs in force on this host. A host without
// isolated VMs never runs nft. Any thread may use it; its calls block while nft runs.
#pragma once
#include <chrono>
#include <map>
#include <mutex>
#include <string>

#include "resources/model/vm_metadata.hpp"

namespace cierzo::libvirt {

class SeatFirewall {
 public:
  using Filters = std::map<InstanceName, PortFilter>;

  // Loads the rules of a VM whose tap device does not exist yet. Throws Refused if that fails, so
  // that the VM is not created.
  void admit(const InstanceName& instance, const PortFilter& filter);

  struct State {
    std::string error{};    // Why the rules are not in force; empty if they are.
    bool restored = false;  // Another program had changed or deleted them.
  };
  // Compares the kernel's table with the rules for the VMs that exist, and reloads it if needed.
  // It drops the rules of other VMs once they are too old to belong to a start in progress.
  [[nodiscard]] State maintain(const Filters& running);
  // The same for the VMs that are known, when they cannot be listed.
  void restore();

 private:
  using Clock = std::chrono::steady_clock;

  // Loads the rules if they have changed. Returns an error, or an empty string.
  [[nodiscard]] std::string load();

  std::mutex filters_mutex_;  // For the next two. Starts add to them while nft runs.
  Filters filters_;
  std::map<InstanceName, Clock::time_point> admitted_;
  std::mutex nft_mutex_;  // For the rest. It is locked first.
  std::string loaded_;    // The last ruleset that nft has accepted; empty after a failure.
  std::string listing_;   // The table as nft then listed it.
  Clock::time_point verified_{};
};

}  // namespace cierzo::libvirt
