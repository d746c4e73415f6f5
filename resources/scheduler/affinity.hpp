// Which machines may share a host, as the rules of their roles say it (Resource::rules). Pure.
//
// The rules decide where a VM is placed. One that runs, or has its disk on a host, is placed: it is
// started there again whatever they say by now. That is told, and agentctl rebalance mends it.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "resources/model/state_index.hpp"

namespace cierzo {

// Who is where, as far as a rule is about them. Without any rule there is nothing in it.
class Affinity {
 public:
  // As it is, and as commands under way make it. The world must outlive this.
  Affinity(const ClusterState& cluster, const StateIndex& index);

  void put(HostId on, const Instance& instance);
  void remove(HostId on, const Instance& instance);

  // What keeps this instance off that host: "runs web-server-2, from which it is kept apart".
  // Empty: nothing does.
  [[nodiscard]] std::string against(const Instance& instance, HostId on) const;

 private:
  struct Tenant {
    InstanceName name;
    ResourceName resource;
    std::vector<RoleName> roles;
  };
  std::unordered_map<std::string_view, const Resource*> concerned_;  // By name.
  std::unordered_map<std::uint32_t, std::vector<Tenant>> on_;
};

// The host on which a desired instance runs, is being started, or has its disk; none: on none.
[[nodiscard]] std::optional<HostId> seat_of(const StateIndex& index, const DesiredResource& desired,
                                            std::size_t resource, std::size_t which);

}  // namespace cierzo
