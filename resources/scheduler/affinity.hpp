// Evaluates the affinity and anti-affinity rules of roles (RoleSpec::rules). Pure.
//
// The rules apply only to placement. An instance with a VM or disk restarts on that host even if it
// now violates a rule. The status reports that, and `agentctl rebalance` fixes it.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "resources/model/state_index.hpp"

namespace cierzo {

// Tracks the hosts of the instances that rules refer to. It is empty if there are no rules.
class Affinity {
 public:
  // Includes the starts in flight. The cluster state must outlive this object.
  Affinity(const ClusterState& cluster, const StateIndex& index);

  void put(HostId on, const Instance& instance);
  void remove(HostId on, const Instance& instance);

  // Returns the rule that excludes the host, such as "runs web-server-2, which violates
  // anti-affinity"; empty if none does.
  [[nodiscard]] std::string describe_violated_rule(const Instance& instance, HostId on) const;

  // True if the resource has a rule, or a rule names it.
  [[nodiscard]] bool concerns(const ResourceName& resource) const {
    return concerned_.contains(resource.value);
  }

 private:
  struct Placed {
    InstanceName name;
    ResourceName resource;
    std::vector<RoleName> roles;
  };
  std::unordered_map<std::string_view, const Resource*> concerned_;  // By name.
  std::unordered_map<std::uint32_t, std::vector<Placed>> on_;
};

// Returns the host where a desired instance runs, is starting or has its disk, if any.
[[nodiscard]] std::optional<HostId> current_host(const StateIndex& index,
                                                 const DesiredResource& desired,
                                                 std::size_t resource, std::size_t which);

}  // namespace cierzo
