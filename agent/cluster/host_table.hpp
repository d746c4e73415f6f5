// The cluster's hosts as the election sees them, in the form that the planner and the API use.
// Main loop only.
#pragma once
#include <cstdint>
#include <vector>

#include "agent/cluster/catalog_writer.hpp"
#include "election/node.hpp"
#include "monitor/inventory/inventory.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

// What the leader needs to know from the election. Each answer uses a new clock reading.
class ElectionView {
 public:
  virtual ~ElectionView() = default;

  // Returns whether this host holds the leader lease and has recovered the catalog. The leader asks
  // before each effect. (rule 10: leader lease check)
  [[nodiscard]] virtual bool may_act() const = 0;
  // Returns the membership, which defines the quorum.
  [[nodiscard]] virtual election::Members members() const = 0;
  // Returns all members in their order, including witnesses and a host that is being removed.
  [[nodiscard]] virtual std::vector<HostFacts> all_hosts() const = 0;
  // Returns the hosts that may run VMs, including this one.
  [[nodiscard]] virtual std::vector<HostFacts> usable_hosts() const = 0;
  // Returns the lease epoch that the host last reported in this term, or 0.
  // (rule 17: command fencing)
  [[nodiscard]] virtual std::uint64_t lease_epoch(HostId host) const = 0;
  // Returns whether the catalog records the host as stopped, or is about to. The host may be back
  // already. (rule 14: lost and stopped hosts)
  [[nodiscard]] virtual bool is_recorded_stopped(HostId host) const = 0;
  // Returns the rest of the network maintenance, or zero. (rule 34: long leases)
  [[nodiscard]] virtual Duration network_maintenance_left() const { return {}; }
};

class HostTable final : public ElectionView {
 public:
  HostTable(const Executor& executor, const election::Node& node,
            const ReplicatedCatalogWriter& catalog, HostId self)
      : executor_(executor), node_(node), catalog_(catalog), self_(self) {}

  [[nodiscard]] election::Members members() const override { return node_.members(); }
  [[nodiscard]] std::vector<HostFacts> all_hosts() const override;
  [[nodiscard]] bool may_act() const override { return node_.is_ready_to_lead(executor_.now()); }
  [[nodiscard]] std::vector<HostFacts> usable_hosts() const override;
  [[nodiscard]] std::uint64_t lease_epoch(HostId host) const override;
  [[nodiscard]] bool is_recorded_stopped(HostId host) const override;
  [[nodiscard]] Duration network_maintenance_left() const override {
    return node_.network_maintenance_left(executor_.now());
  }

 private:
  const Executor& executor_;
  const election::Node& node_;
  const ReplicatedCatalogWriter& catalog_;
  const HostId self_;
};

}  // namespace cierzo
