// The usage of a host and its VMs for Prometheus. (docs/reference/metrics.md)
#pragma once
#include <string>

#include "agent/usage/sampler.hpp"

namespace cierzo {

// Returns the last readings in the text format, and omits outdated ones. Main loop only.
[[nodiscard]] std::string usage_metrics(const UsageSampler& sampler, Time now);

}  // namespace cierzo
