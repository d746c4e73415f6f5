// The named values that a role's `metrics` script prints. Pure.
#pragma once
#include <map>
#include <string>
#include <string_view>

#include "resources/common/ids.hpp"

namespace cierzo {

// Each value is finite, and from 0 to metric_value_max.
using MetricValues = std::map<std::string, double>;

inline constexpr std::size_t metric_names_max = 16;  // For one script.
inline constexpr double metric_gauge_max = 1e9;      // Also for the rate of a counter.
inline constexpr double metric_value_max = 0x1p53;   // For a counter; larger ones are inexact.

// The CPU use of a VM in percent of all its vCPUs. No script of the type reports it: the host reads
// the guest's counter `cpu_counter` if an autoscaling policy needs it.
inline constexpr const char* cpu_metric = "cpu";
// The average busy time of the guest's CPUs in hundredths of a second.
inline constexpr const char* cpu_counter = "cpu_ticks_total";

// True for [a-z][a-z0-9_]* of at most 64 characters.
[[nodiscard]] bool is_metric_name(std::string_view name);

// True when the name ends with `_total`, which marks a counter as in Prometheus.
[[nodiscard]] bool is_counter(std::string_view name);

// Returns "requests_per_second" for the counter "requests_total", and any other name unchanged.
[[nodiscard]] std::string rate_name(std::string_view name);

// Reads the lines NAME=NUMBER and ignores all others. The last line of a name counts. A value that
// is not a number, is negative or is too large makes that metric missing.
[[nodiscard]] MetricValues parse_metrics(std::string_view printed);

// Adds to `now` the rate of each counter since `before`, which is `elapsed` older. A counter that
// has decreased was reset, and gets no rate.
void add_rates(MetricValues& now, const MetricValues& before, Duration elapsed);

// Formats a value for a message: "350", "12.5", "0.03".
[[nodiscard]] std::string format_metric(double value);

}  // namespace cierzo
