#include "resources/autoscale/metric_values.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cmath>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"

namespace cierzo {
namespace {

constexpr std::string_view counter_suffix = "_total";

}  // namespace

bool is_metric_name(std::string_view name) {
  return manifests::consists_of(name, "abcdefghijklmnopqrstuvwxyz_0123456789") &&
         name.size() <= 64 && name[0] >= 'a';
}

bool is_counter(std::string_view name) { return name.ends_with(counter_suffix); }

std::string rate_name(std::string_view name) {
  if (!is_counter(name)) return std::string(name);
  return std::string(name.substr(0, name.size() - counter_suffix.size())) + "_per_second";
}

MetricValues parse_metrics(std::string_view printed) {
  MetricValues values;
  while (!printed.empty()) {
    const std::string_view line = printed.substr(0, printed.find('\n'));
    printed.remove_prefix(std::min(line.size() + 1, printed.size()));
    const std::size_t equals = line.find('=');
    const std::string name(line.substr(0, equals));
    if (equals == line.npos || !is_metric_name(name)) continue;
    values.erase(name);
    const auto value = manifests::parse_double(line.substr(equals + 1));
    const double most = is_counter(name) ? metric_value_max : metric_gauge_max;
    const bool fits = values.size() <= metric_names_max;  // One more, for the CPU counter.
    if (value && !std::signbit(*value) && *value <= most && fits) values[name] = *value;
  }
  return values;
}

void add_rates(MetricValues& now, const MetricValues& before, Duration elapsed) {
  if (elapsed <= Duration::zero()) return;
  for (const auto& [name, old] : before) {
    const auto current = now.find(name);
    if (!is_counter(name) || current == now.end() || current->second < old) continue;
    const double rate = (current->second - old) / std::chrono::duration<double>(elapsed).count();
    if (rate <= metric_gauge_max) now[rate_name(name)] = std::round(rate * 1000) / 1000;
  }
}

std::string format_metric(double value) {
  return value >= 100 ? fmt::format("{:.0f}", value) : fmt::format("{:.3g}", value);
}

}  // namespace cierzo
