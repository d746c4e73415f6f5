// What an agent counts and measures of itself and, while it leads, of the cluster: the figures
// behind /metrics. Plain numbers; counting costs nothing that grows with the cluster. Main loop
// only.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "monitor/status/status.hpp"

namespace cierzo {

// How often a value was at most each bound, in seconds.
struct Histogram {
  explicit Histogram(std::vector<double> at_most)
      : bounds(std::move(at_most)), counts(bounds.size()) {}
  void add(double seconds);

  std::vector<double> bounds;  // Ascending.
  std::vector<std::uint64_t> counts;
  std::uint64_t count = 0;
  double sum = 0;
};

// The lowest value of the last one to two minutes, so that who looks seldom sees the bad moment.
class Lowest {
 public:
  void add(Time now, double value);
  [[nodiscard]] double value() const { return now_ < before_ ? now_ : before_; }

 private:
  static constexpr double none = 1e9;
  double now_ = none, before_ = none;
  Time since_{};
};

class MetricsRegistry {
 public:
  // Of this host
  std::uint64_t leader_changes = 0;
  std::uint64_t elections_won = 0;
  Histogram loop_delay{{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1}};
  Lowest host_lease_remaining;  // s

  // Of the cluster, as its leader: counters go on where this host led before.
  std::map<std::string, std::uint64_t> actions, failures, refusals;  // By verb.
  std::uint64_t restarts = 0, resets = 0, replacements = 0;
  std::uint64_t breakers_opened = 0;
  std::uint64_t hosts_lost = 0;
  Histogram convergence{{1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000}};

  void issued(const Action& action, const std::string& verb);
  void seen(Time now, std::vector<ResourceStatus> status);
  void begin_term();  // What an earlier term has seen says nothing now.

  // As of the last plan.
  [[nodiscard]] const std::vector<ResourceStatus>& status() const { return status_; }

 private:
  std::vector<ResourceStatus> status_;
  std::map<ResourceName, Time> unsettled_;  // Since when they are not as declared.
};

}  // namespace cierzo
