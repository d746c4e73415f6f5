// The ways between the hypervisors of simulated hosts, for VMs that move while they run: the other
// implementation of agent/worker/migration_tunnel.hpp. No bytes are carried; a way is there or
// broken.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "agent/worker/migration_tunnel.hpp"

namespace cierzo::simulation {

// All ways of a cluster.
class Ways {
 public:
  // Do two hosts hear one another, and do the agents of both live?
  explicit Ways(std::function<bool(HostId, HostId)> connected) : connected_(std::move(connected)) {}

  // Where it leads; none: it is broken, for good.
  [[nodiscard]] std::optional<HostId> reach(const std::string& way);
  // The agent of that host has ended: what went by it is broken.
  void lose(HostId host);
  // Of one run of an agent.
  [[nodiscard]] std::unique_ptr<MigrationTunnel> tunnel(HostId of);

 private:
  class End;
  struct Way {
    HostId from, to;
    InstanceName who;
  };
  const std::function<bool(HostId, HostId)> connected_;
  std::map<std::string, Way> open_;
  std::set<std::tuple<HostId, HostId, InstanceName>> admitted_;  // To, from, who.
  unsigned made_ = 0;
};

}  // namespace cierzo::simulation
