// Who operates a simulated cluster: asks its agents for something, as agentctl does, until it is
// so. Changes which hosts the cluster has, and says of hosts that are down that they are. Never
// lies: a host is said to be down only while it has no power, and only a machine that is gone for
// good is given up.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

class Operator {
 public:
  explicit Operator(Simulator& cluster) : cluster_(cluster) {}

  // Asks any host, again and again for so long. The first answer that is no "try again": 200, 404
  // (removed by a try before), or a refusal. None: nobody would.
  using Ask = std::function<Simulator::Reply(HostId)>;
  std::optional<api::ApiResponse> ask(const Ask& how, Duration limit);

  // Of every host that is down. A refusal is an answer: one may not be known to be away yet.
  void confirm_lost();

  void set_vote(HostId host, bool votes);
  void add(HostId spare);          // Switches it on first: it must not matter.
  void make_witness(HostId host);  // Refused where it may have VMs.
  void set_timing(const std::pair<std::string, std::string>& setting);
  void drain(HostId host, bool drained);
  // What was said of each host last, where nobody may have stored it. But half of the hosts stay in
  // use: that is what everything fits on (cluster.cpp), and an administrator would see it in the
  // plan.
  void drain_again();
  // After the healing: what is on drained hosts and could leave; empty: nothing.
  [[nodiscard]] std::string could_leave() const;
  // The machine is gone for good. Until the cluster knows, finish() asks again.
  void replace(HostId host);
  void scrap(HostId host);
  // After the healing. Gives up the disks that instances wait for in vain: destroyed ones, and
  // those on hosts that are gone for good. Any other instance that waits for a disk is left
  // waiting.
  void abandon_destroyed_disks();
  // After the healing. False: the cluster still has not what was asked.
  bool finish();
  [[nodiscard]] const std::string& refusal() const { return refusal_; }  // The last one.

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
  std::vector<Gone> open_;  // That the cluster does not know yet.
};

}  // namespace cierzo::simulation
