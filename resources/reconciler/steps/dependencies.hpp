// Start dependencies: the roles that a role names in `after` start before it and stop after it.
#pragma once
#include <map>
#include <optional>
#include <tuple>
#include <vector>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// True when the instance's i-th role has its current network and inputs, serves, and has its
// outputs in the catalog. A flapping role counts, so that it does not hold back its dependent
// roles.
[[nodiscard]] bool is_ready(const Subject& s, std::size_t i);

// True when all roles of the instance are ready, and no probe of its address has found a fault.
[[nodiscard]] bool is_ready(const Subject& s);

// True when a role that is not ready is not expected to be ready soon, for example because it keeps
// failing or nothing is starting its VM.
[[nodiscard]] bool is_stalled(const Context& ctx, const Subject& s, const RoleName& role);

// True while an instance of the resource is on its way up. A further boot would slow it down.
[[nodiscard]] bool has_starting_instance(const Context& ctx, std::size_t resource);

// Answers which roles an instance must wait for. It caches its answers, so an object must be used
// for one resource in one plan only.
class Dependencies {
 public:
  explicit Dependencies(Context& ctx) : ctx_(ctx) {}

  // Makes the instance wait until the roles that `role` starts after are ready.
  Decision await_dependencies(const Subject& s, const RoleType& role);
  // Makes an instance without a VM wait for its dependencies if its boot starts its services: it
  // has no scripts, and has `channel: none` or a check from the host.
  Decision await_boot_dependencies(const Subject& s);
  // Returns the index of the first instance of `role` that its dependent roles must wait for, or
  // nothing if they may start. In a lab, only the instances of `seat` count. With `is_urgent`, one
  // ready instance of an `allow_partial` role is enough.
  std::optional<std::size_t> first_not_ready(std::size_t resource, const RoleName& role,
                                             const std::string& seat = {}, bool is_urgent = false);
  // Returns a role of other instances that this one starts after and that is not ready, or nullptr.
  const RoleName* find_unready_dependency(const Subject& s);

  // Returns the role's depth: 0 if it starts after no role, and otherwise one more than the
  // greatest depth of the roles in its `after`. Deeper roles start later and stop earlier.
  int depth(const DesiredResource& desired, const RoleName& role);
  // Returns the depth of the instance's shallowest role, which is the last one to stop.
  int depth(const DesiredResource& desired, const Instance& instance);

  // Returns the indexes of the instances in the order of placement: dependencies first, and
  // instances with an affinity rule last.
  std::vector<std::size_t> placement_order(const DesiredResource& desired);

 private:
  Context& ctx_;
  // By the arguments of first_not_ready().
  std::map<std::tuple<RoleName, std::string, bool>, std::optional<std::size_t>> not_ready_;
  std::map<RoleName, int> depths_;
};

}  // namespace cierzo::reconciler
