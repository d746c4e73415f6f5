// Decides which instances keep their previous settings after a change, and what those settings
// are. reconciler/steps/rollout.hpp then updates them in turn. Pure.
#pragma once
#include <optional>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns the rollout to store with `after`, which was expanded without one. It supersedes an
// unfinished rollout of `before`. `types` has the types that `before` and its rollout name.
[[nodiscard]] Rollout begin_rollout(const DesiredResource& before, const DesiredResource& after,
                                    const StoredTypes& types);

// Returns DesiredResource::previous. An instance whose previous type is not in `types` gets the
// declared settings.
[[nodiscard]] std::map<InstanceName, ScriptSource> previous_script_sources(
    const DesiredResource& desired, const StoredTypes& types);

// Returns the instances that the scripts of `reader` get while a rollout hides one of them, so that
// a balancer stops sending to it. Returns none if the role sees all instances.
[[nodiscard]] std::optional<std::vector<Instance>> instances_in_service(
    const DesiredResource& desired, const RoleName& reader);

// True when a role is to do without the instance during its turn.
[[nodiscard]] bool is_behind_balancer(const DesiredResource& desired, const Instance& instance);

}  // namespace cierzo
