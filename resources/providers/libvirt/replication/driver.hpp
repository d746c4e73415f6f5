// The replication driver for libvirt with QEMU.
#pragma once
#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "resources/providers/compute.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"
#include "resources/providers/libvirt/network/firewall.hpp"
#include "resources/providers/libvirt/replication/block_graph.hpp"
#include "resources/providers/replication.hpp"
#include "resources/storage/replica/replica_store.hpp"

namespace cierzo::libvirt {

class LibvirtReplication : public Replication {
 public:
  using Clock = std::chrono::steady_clock;

  // All arguments must outlive this object.
  LibvirtReplication(const LibvirtConfig& config, Hypervisor& hypervisor, const Disks& disks,
                     Firewall& firewall);

  Outcome perform(const InstanceName& name, const Replicate& step) override;
  void disconnect(const InstanceName& name, std::uint64_t generation) override;
  void refresh(const InstanceName& name) override;

  // Adds the replicas and the links to a poll that began at that time, and fails the links that are
  // broken or have stalled. It never calls the hypervisor. Throws Refused.
  void fill(HostPoll& poll, Clock::time_point began);

 private:
  // What the hypervisor last said about one VM.
  struct Known {
    HypervisorProcess process;
    GraphState graph;
    // The VM is paused by a step until this time, which polls do not show.
    Clock::time_point paused_until{};
    // Since when a request has been open without any reply. See LinkSockets.
    std::optional<std::uint64_t> received{};
    Clock::time_point waiting_since{};
  };

  void change_link(const InstanceName& name, const Replicate& step);
  void with_vm_paused(const DomainFound& domain, const std::function<void()>& work);
  void remember(const DomainFound& domain, GraphState graph);
  void check_link(const PolledVm& vm, Known& known);
  [[nodiscard]] VolumePaths paths_of(const VmMetadata& vm) const;

  const LibvirtConfig& config_;
  Hypervisor& hypervisor_;
  const Disks& disks_;
  Firewall& firewall_;
  ReplicaStore replicas_;
  std::mutex mutex_;
  std::map<InstanceName, Known> known_;
};

}  // namespace cierzo::libvirt
