// Prometheus' text format, version 0.0.4. Pure.
#pragma once
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "monitor/metrics/registry.hpp"

namespace cierzo {

inline constexpr const char* metrics_type = "text/plain; version=0.0.4; charset=utf-8";

class Exposition {
 public:
  using Labels = std::vector<std::pair<std::string_view, std::string>>;

  // Begins a family: its samples follow. `type`: gauge or counter. `name` without "cierzo_".
  void family(std::string_view name, std::string_view type, std::string_view help);
  void sample(double value, const Labels& labels = {});
  // A family of one sample.
  void gauge(std::string_view name, std::string_view help, double value);
  void counter(std::string_view name, std::string_view help, std::uint64_t value);
  void histogram(std::string_view name, std::string_view help, const Histogram& seen);
  // Those that every exporter has of its process, under the names that all of them use.
  void process();

  [[nodiscard]] const std::string& text() const { return text_; }

 private:
  void head(std::string_view name, std::string_view type, std::string_view help);
  void line(std::string_view suffix, const Labels& labels, double value);

  std::string text_, name_;
};

// Instances by type, role and state, and resources by state: one line for each kind, however many
// there are of it.
void add_resources(Exposition& out, const std::vector<ResourceStatus>& status);

// What a leader has counted.
void add_leader(Exposition& out, const MetricsRegistry& meter);

}  // namespace cierzo
