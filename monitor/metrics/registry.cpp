#include "monitor/metrics/registry.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace cierzo {
namespace {

constexpr Duration lowest_window = std::chrono::minutes(1);

double fractional_seconds(Duration duration) {
  return std::chrono::duration<double>(duration).count();
}

}  // namespace

void Histogram::add(double seconds) {
  ++count;
  sum += seconds;
  const auto bound = std::ranges::lower_bound(bounds, seconds);
  if (bound != bounds.end()) ++counts[static_cast<std::size_t>(bound - bounds.begin())];
}

void Lowest::add(Time now, double value) {
  if (now - since_ >= lowest_window) {
    before_ = std::exchange(now_, none);
    since_ = now;
  }
  now_ = std::min(now_, value);
}

void MetricsRegistry::count_issued_action(const Action& action, const std::string& action_label) {
  ++actions[action_label];
  const auto* start = std::get_if<StartVm>(&action.work);
  const auto* script = std::get_if<RunScript>(&action.work);
  if (start != nullptr && start->replaces) ++replacements;
  if (script != nullptr && script->repairs) ++restarts;
  if (std::holds_alternative<ResetVm>(action.work)) ++resets;
}

void MetricsRegistry::begin_term() {
  status_ = std::make_shared<std::vector<ResourceStatus>>();
  unsettled_.clear();
}

// Measures how long each resource takes to return to its desired state.
void MetricsRegistry::record_resource_status(Time now, std::vector<ResourceStatus> status) {
  std::set<ResourceName> names;
  for (const ResourceStatus& resource : status) {
    names.insert(resource.name);
    const bool settled =
        resource.state == ResourceState::running || resource.state == ResourceState::stopped;
    const auto since = unsettled_.find(resource.name);
    if (!settled) {
      unsettled_.emplace(resource.name, now);
    } else if (since != unsettled_.end()) {
      convergence.add(fractional_seconds(now - since->second));
      unsettled_.erase(since);
    }
  }
  std::erase_if(unsettled_, [&](const auto& entry) { return !names.contains(entry.first); });
  status_ = std::make_shared<std::vector<ResourceStatus>>(std::move(status));
}

}  // namespace cierzo
