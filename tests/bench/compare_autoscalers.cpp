// Replays one trace through Cierzo's default policy and through models of the documented defaults
// of Kubernetes' HorizontalPodAutoscaler (HPA) and of KEDA. It prints one JSON object, from which
// tests/bench/autoscale computes the ratio. The models are not the real controllers.
//
//   compare_autoscalers TRACE BOOT_SECONDS PEAK_INSTANCES PROCESSORS_PER_NODE
#include <fmt/core.h>

#include <algorithm>
#include <cmath>
#include <deque>
#include <fstream>
#include <sstream>

#include "manifests/join.hpp"
#include "monitor/autoscale/replay.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

// HPA: every 15 s, ceil(load / target) unless that is within 10 % of the current number. It grows
// by at most 100 % or 4 pods, and shrinks to the highest result of its stabilization window.
class Hpa {
 public:
  explicit Hpa(Duration window) : kept_(static_cast<std::size_t>(window / 15s)) {}

  int decide(double load, int current) {
    const bool tolerated = std::abs(load / current - 1) <= 0.1;
    const int wanted = tolerated ? current : static_cast<int>(std::ceil(load - 1e-9));
    recent_.push_back(wanted);
    if (recent_.size() > kept_) recent_.pop_front();
    if (wanted > current) return std::min(wanted, std::max(2 * current, current + 4));
    return std::min(current, std::ranges::max(recent_));
  }

 private:
  std::size_t kept_;
  std::deque<int> recent_;
};

// KEDA: polls every 30 s to go from 0 to 1, and leaves the rest to an HPA. Its cooldown to 0 is as
// long as the HPA's window.
Scaler make_keda(const ReplayOptions& options, Duration window) {
  return [options, hpa = Hpa(window)](Time now, const ScalingInput& input) mutable {
    const double work = (*input.value + input.running) / options.target;
    if (input.desired == 0) return work > 0 && now % 30s == 0s ? 1 : 0;
    if (now % 15s != 0s) return input.desired;
    return std::min(hpa.decide(work, input.desired), options.max);
  };
}

std::string to_json(const ReplayResult& result, double cost, const std::string& setting) {
  return fmt::format(R"({{"setting": "{}", "vm_hours": {:.2f}, "starts": {}, "cost": {:.3f}}})",
                     setting, result.vm_hours, result.starts, cost);
}

void print_comparison(const char* peer, const char* unit, const std::string& ours,
                      const std::vector<std::string>& theirs) {
  fmt::print(R"({{"peer": "{}", "unit": "{}", "ours": {}, "theirs": [{}]}})"
             "\n",
             peer, unit, ours, manifests::join(theirs, ", "));
}

// The highest load of the trace fills `peak` instances. Neither side has a maximum.
void compare_on_load(const Trace& trace, Duration boot, int peak) {
  const auto rate = [](const TraceSample& sample) {
    return sample.value / (sample.end - sample.begin);
  };
  ReplayOptions options{.boot = boot, .max = 9999};
  options.target = std::max(rate(std::ranges::max(trace.samples, {}, rate)), 1e-9) / peak;
  options.initial =
      std::max(1, static_cast<int>(std::ceil(1.5 * rate(trace.samples.front()) / options.target)));
  const AutoscalePolicy policy{.min = 1,
                               .max = options.max,
                               .target = options.target,
                               .scale_in_delay = default_scale_in_delay(PolicyKind::target)};
  const ReplayResult ours = replay_load(trace.samples, options, make_scaler(policy));
  std::vector<std::string> theirs;
  for (int percent = 10; percent <= 150; percent += 2) {
    const Scaler scaler = [&, hpa = Hpa(300s)](Time, const ScalingInput& input) mutable {
      return std::max(1, hpa.decide(*input.value / options.target * 100 / percent, input.desired));
    };
    const ReplayResult result = replay_load(trace.samples, options, scaler);
    theirs.push_back(
        to_json(result, result.shortfall_minutes, fmt::format("target {} %", percent)));
  }
  print_comparison("HPA", "minutes under-provisioned",
                   to_json(ours, ours.shortfall_minutes, "default"), theirs);
}

// The batch cluster can grow to the recorded machine. The built-in heads report every 5 s.
void compare_on_jobs(const Trace& trace, Duration boot, int processors_per_node) {
  const int nodes = (trace.processors + processors_per_node - 1) / processors_per_node;
  const ReplayOptions options{.interval = 5s,
                              .boot = boot,
                              .max = nodes,
                              .target = static_cast<double>(processors_per_node)};
  const double unavoidable = mean_wait_at_max_instances(trace.jobs, options);
  const auto run = [&](const Scaler& scaler, const std::string& setting) {
    const ReplayResult result = replay_jobs(trace.jobs, options, scaler);
    return to_json(result, result.mean_wait_seconds - unavoidable, setting);
  };
  const AutoscalePolicy policy{.max = nodes,
                               .kind = PolicyKind::queue,
                               .target = options.target,
                               .running = MetricRef{},
                               .scale_in_delay = default_scale_in_delay(PolicyKind::queue)};
  std::vector<std::string> theirs;
  for (const int window : {60, 180, 240, 300, 360, 480, 900, 1800}) {
    theirs.push_back(run(make_keda(options, window * 1s), fmt::format("window {} s", window)));
  }
  print_comparison("KEDA", "seconds of added wait", run(make_scaler(policy), "default"), theirs);
}

}  // namespace
}  // namespace cierzo

int main(int argc, char** argv) {
  using namespace cierzo;
  const std::vector<std::string> words(argv, argv + argc);
  std::ifstream file(words.size() == 5 ? words[1] : "");
  if (!file) {
    fmt::print(stderr, "usage: compare_autoscalers READABLE_TRACE BOOT PEAK PROCESSORS_PER_NODE\n");
    return 2;
  }
  std::ostringstream text;
  text << file.rdbuf();
  manifests::Diagnostic error;
  const auto trace = parse_trace(text.str(), words[1], error);
  if (!trace) {
    fmt::print(stderr, "{}\n", to_string(error));
    return 1;
  }
  const std::chrono::seconds boot(std::stoi(words[2]));
  if (trace->jobs.empty()) {
    compare_on_load(*trace, boot, std::stoi(words[3]));
  } else {
    compare_on_jobs(*trace, boot, std::stoi(words[4]));
  }
}
