// Replays a trace against a model of one role, for `agentctl autoscale simulate` and the benchmark.
// Pure.
//
// A VM costs from its start and serves after the boot time. A scale-in removes booting VMs first,
// and never one that runs a job. The hosts have unlimited capacity, and the trace does not react to
// a shortfall.
#pragma once
#include <functional>
#include <vector>

#include "monitor/autoscale/role_status.hpp"
#include "monitor/autoscale/trace.hpp"

namespace cierzo {

// Returns the number of instances. It is called once for each interval.
using Scaler = std::function<int(Time now, const ScalingInput& input)>;

// Returns recommend() with a memory of its own. For its time windows, the time 0 is Monday 00:00.
[[nodiscard]] Scaler make_scaler(const AutoscalePolicy& policy);

struct ReplayOptions {
  Duration interval = std::chrono::seconds(15);  // Between two measurements; at least 1 s.
  Duration boot = std::chrono::seconds(30);
  int initial = 0;  // The instances that are ready at the start.
  int max = 0;
  double target = 1;  // The load that one instance handles, or its processors.
  // A sample counts the events of its period, and the metric is their rate per second.
  bool counts_events = true;
};

struct ReplayResult {
  double hours = 0, vm_hours = 0;
  double ideal_vm_hours = 0;     // With just the instances that the load or the running jobs fill.
  double shortfall_minutes = 0;  // The time in which more instances were needed than were ready.
  int starts = 0, peak = 0;
  int jobs = 0, jobs_too_wide = 0;  // The latter need more than `max` instances, and are left out.
  double mean_wait_seconds = 0;
  // About scaling_history_max points for a plot. Each has the maxima of its period.
  std::vector<ScalingPoint> history;
};

// Replays a load trace. The scaler sees the mean load of the last interval.
[[nodiscard]] ReplayResult replay_load(const std::vector<TraceSample>& samples,
                                       const ReplayOptions& options, const Scaler& scaler);

// Jobs take whole instances and start in the order of their submission. The scaler sees the queued
// and the running work, as the processors of those instances.
[[nodiscard]] ReplayResult replay_jobs(const std::vector<TraceJob>& jobs,
                                       const ReplayOptions& options, const Scaler& scaler);

// Returns the mean wait of the jobs if `max` instances are always ready, in seconds.
[[nodiscard]] double mean_wait_at_max_instances(const std::vector<TraceJob>& jobs,
                                                ReplayOptions options);

}  // namespace cierzo
