// Converts usage figures to the messages of the API, and back. Pure.
#pragma once
#include "agent/usage/sampler.hpp"

namespace cierzo {
namespace api {
class UsageHistoryView;
class UsageView;
}  // namespace api

// Returns the rows of one host and its VMs. The receiver adds the names of the host and resources.
[[nodiscard]] api::UsageView usage_view(const UsageSampler& sampler, Time now);

[[nodiscard]] api::UsageHistoryView usage_history_view(const UsageHistory& history);
void add_usage_points(const api::UsageHistoryView& view, UsageHistory& history);

}  // namespace cierzo
