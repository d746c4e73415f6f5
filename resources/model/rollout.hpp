// The progress of a change that reaches one instance at a time. The catalog stores it with the
// resource, so that a repair or a failover gives an instance the settings that it had.
// (docs/design/RESOURCES.md, "Rollouts")
#pragma once
#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

// The scripts and attributes of an earlier revision, and the instances that still use them.
struct PreviousSettings {
  std::string type_digest;
  std::map<std::string, std::string> attributes;  // As in Resource. Secrets are never rolled.
  std::set<InstanceName> instances{};             // Never empty; includes surplus instances.
  bool operator==(const PreviousSettings&) const = default;
};

struct Rollout {
  std::vector<PreviousSettings> previous{};  // The oldest first. No instance is in two of them.
  // The instance that has the turn, or empty. The instance stays pending until its balancers have
  // been reconfigured without it, and keeps the turn until it is healthy.
  InstanceName current{};
  bool has_failed = false;  // `current` was seen to fail with the new settings.
  bool has_begun = false;   // The instances that did not serve have got the new settings.
  // The revision before the first of the changes that are still unfinished. A rollback restores it.
  std::uint32_t base_revision = 0;

  [[nodiscard]] bool is_active() const { return !previous.empty() || !current.value.empty(); }
  // True while the instance keeps its previous settings.
  [[nodiscard]] bool is_pending(const InstanceName& name) const {
    return std::ranges::any_of(previous, [&](const PreviousSettings& settings) {
      return settings.instances.contains(name);
    });
  }
  // Gives the instance the declared settings.
  void update(const InstanceName& name) {
    for (PreviousSettings& settings : previous) settings.instances.erase(name);
    std::erase_if(previous, [](const auto& settings) { return settings.instances.empty(); });
  }
  bool operator==(const Rollout&) const = default;
};

}  // namespace cierzo
