// The administrator of a simulated cluster, who sends requests as agentctl does. The administrator
// is always right: only a host without power is confirmed lost, and only a destroyed one is
// removed.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

class Operator {
 public:
  explicit Operator(Simulator& cluster) : cluster_(cluster) {}

  // Retries on random hosts until the status is below 500, and returns that reply. Returns nothing
  // after `limit`.
  using Ask = std::function<Simulator::Reply(HostId)>;
  std::optional<api::ApiResponse> ask(const Ask& how, Duration limit);

  // Confirms all hosts that are down. A refusal is not retried; the leader may not have noticed
  // yet.
  void confirm_lost();

  // Deals the first hosts out to that many zones.
  void assign_zones(unsigned hosts, unsigned zones);
  void set_vote(HostId host, bool votes);
  void add(HostId spare);          // Boots the host first, which must be harmless.
  void make_witness(HostId host);  // Refused if the host may have VMs.
  void set_timing(const std::pair<std::string, std::string>& setting);
  void drain(HostId host, bool drained);
  // Repeats each host's last drain request, which may not have been stored. Keeps half of the hosts
  // in use, because the instances need that capacity (cluster.cpp).
  void drain_again();
  // After healing: returns the instances that could leave a drained host but have not.
  [[nodiscard]] std::string could_leave() const;
  // Destroy the machine, and replace or remove the host. finish() retries if that fails.
  void replace(HostId host);
  void scrap(HostId host);
  // Restores a retained disk of one of these instances, if there is any.
  void restore_a_disk(const std::set<InstanceName>& names);
  // Begins a drill on the host of that VM, and accepts its losses. A refusal is not retried.
  bool drill(const std::string& resource, const InstanceName& vm);
  // After healing: abandons the disks that instances wait for in vain, because they are destroyed
  // or on removed hosts. It may promote an outdated replica instead. Other waiting instances are
  // left alone.
  void abandon_destroyed_disks();
  // After healing: completes the pending replacements and removals. Returns false on timeout.
  bool finish();
  [[nodiscard]] const std::string& refusal() const { return refusal_; }  // The last refusal.

 private:
  struct Gone {
    HostId host;
    bool replaced = false;
  };
  bool give_up(const Gone& gone, Duration limit);
  bool change(const api::HostChange& change, Duration limit);
  [[nodiscard]] bool is_so(const api::HostChange& change) const;

  Simulator& cluster_;
  std::string refusal_;
  std::map<HostId, bool> drained_;
  std::vector<Gone> open_;  // The pending replacements and removals.
};

}  // namespace cierzo::simulation
