// Fake migration tunnels (agent/worker/migration_tunnel.hpp) between simulated hosts. They carry no
// data, and are either open or broken.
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

// All tunnels of a cluster.
class Ways {
 public:
  // `connected` returns true if both agents run and can reach each other.
  explicit Ways(std::function<bool(HostId, HostId)> connected) : connected_(std::move(connected)) {}

  // Returns the tunnel's target, or nothing if the tunnel is broken, which is final.
  [[nodiscard]] std::optional<HostId> reach(const std::string& way);
  // Breaks the tunnels of a host whose agent has exited.
  void lose(HostId host);
  // Returns the endpoint for one run of an agent.
  [[nodiscard]] std::unique_ptr<MigrationTunnel> tunnel(HostId of);

 private:
  class End;
  struct Way {
    HostId from, to;
    InstanceName who;
  };
  const std::function<bool(HostId, HostId)> connected_;
  std::map<std::string, Way> open_;
  std::set<std::tuple<HostId, HostId, InstanceName>> admitted_;  // Target, source, instance.
  unsigned made_ = 0;
};

}  // namespace cierzo::simulation
