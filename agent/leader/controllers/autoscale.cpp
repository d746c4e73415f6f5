// Autoscaling: feeds each role's metrics to its policy (monitor/autoscale), and stores the new
// number of instances as `agentctl scale` does. The planner does the rest. These changes make no
// revision, so that they do not displace the administrators' history.
#include <fmt/core.h>

#include <utility>

#include "agent/leader/computation.hpp"
#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "agent/leader/local_time.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "monitor/autoscale/resize.hpp"
#include "monitor/autoscale/stalled_queue.hpp"

namespace cierzo {
namespace {

// Between two attempts of a scale-out that lacks capacity, since each simulates host losses.
constexpr Duration capacity_retry = std::chrono::seconds(5);
// A guest that boots or fails over has no metrics for a while, which is no news.
constexpr Duration missing_metrics_grace = std::chrono::minutes(3);

class AutoscaleController final : public Controller {
 public:
  AutoscaleController(const ControllerContext& context, const Leader& leader,
                      AutoscaleStatuses& statuses, AutoscaleHost host)
      : context_(context), leader_(leader), statuses_(statuses), host_(std::move(host)) {}

  void catalog_changed(const election::Catalog& /*catalog*/) override {
    const auto is_gone = [this](const auto& entry) { return !find_policy(entry.first); };
    std::erase_if(statuses_, is_gone);
    std::erase_if(tracked_, is_gone);
    std::erase_if(computations_, is_gone);
    is_current_ = false;
  }

  void after_plan(const ClusterState& cluster, const Plan& /*plan*/) override {
    std::optional<StateIndex> index;
    // A plan without some records lacks cloud instances, and gives their roles no new readings.
    is_current_ = !cluster.lacks_records;
    for (std::size_t i = 0; i < cluster.desired.size(); ++i) {
      const Resource& resource = *cluster.desired[i].resource;
      for (const auto& [role, spec] : resource.roles) {
        if (!spec.autoscale) continue;
        const AutoscalePolicy& policy = *spec.autoscale;
        const AutoscaledRole key{resource.name, role};
        if (!find_policy(key)) continue;
        const WorkScope scope(WorkKind::planning, resource.name.value);
        // An earlier controller's write may have committed since the plan was made.
        const bool is_stale =
            leader_.desired().resources().at(resource.name).resource.get() != &resource;
        if (is_stale) is_current_ = false;
        if (!index) index.emplace(cluster);
        AutoscaleStatus& status = statuses_[key];
        if (status.policy != policy) tracked_.erase(key);  // A new policy waits like a new leader.
        status.policy = policy;
        status.reading = read_scaling_input(cluster, *index, i, role);
        tracked_[key].has_unlaunched =
            !find_unlaunched_cloud_instances(cluster, resource, role).empty();
        if (policy.running) tracked_[key].loaded = count_loaded_instances(cluster, *index, i, role);
      }
    }
    tick();
  }

  void tick() override {
    for (auto& [key, status] : statuses_) evaluate(key, status, tracked_[key]);
    change_one_role();
  }

 private:
  struct Tracked {
    ScalingMemory memory;
    Time retry_at{}, reclaim_at{};
    bool has_unlaunched = false;      // An instance that was sent to the cloud has no launch there.
    int loaded = 0;                   // The instances that run a queue's work.
    QueueStall stall;                 // For measure_unusable_capacity().
    double unusable = 0;              // The last result of measure_unusable_capacity().
    std::optional<Time> complete_at;  // When the metrics were last complete, or tracking began.
    ProgramCount program;             // The last result.
    bool program_saw_all = false;     // The program's input lacked no metric.
    std::optional<Time> program_due = Time{};  // None while it runs.
    Lifetime lifetime;
  };

  // One change at a time, because each is judged by the capacity that the others leave.
  void change_one_role() {
    SharedCluster cluster;  // Made on first use.
    for (auto& [key, status] : statuses_) {
      if (!is_current_ || context_.catalog.is_writing() || !leader_.is_active()) return;
      Tracked& tracked = tracked_[key];
      const int current = status.reading.input.desired, wanted = status.recommendation.count;
      if (wanted <= current) status.limit.clear();
      const bool resizes = wanted != current && context_.now() >= tracked.retry_at;
      const bool reclaims = tracked.has_unlaunched && context_.now() >= tracked.reclaim_at;
      if ((!resizes && !reclaims) || computation_of(key).is_blocked()) continue;
      if (!cluster) cluster = std::make_shared<const ClusterState>(leader_.cluster());
      if (resizes ? resize(cluster, key, status, tracked) : reclaim(cluster, key, tracked)) return;
    }
  }

  Computation& computation_of(const AutoscaledRole& key) {
    const auto wake = [this, key] {
      if (const std::string& error = computations_.at(key).error(); !error.empty()) {
        statuses_.at(key).limit = error;
        emit(key, "autoscaling is delayed: " + error);
      }
      change_one_role();
    };
    return computations_.try_emplace(key, context_.executor, wake).first->second;
  }

  // Returns null unless the role is autoscaled and its resource is to run.
  [[nodiscard]] const AutoscalePolicy* find_policy(const AutoscaledRole& key) const {
    const DesiredResource* desired = leader_.desired().find(key.first);
    if (desired == nullptr) return nullptr;
    const Resource& resource = *desired->resource;
    const auto& policy = resource.role(key.second).autoscale;
    const bool applies =
        policy && resource.ensure == Ensure::running && desired->type->role(key.second) != nullptr;
    return applies ? &*policy : nullptr;
  }

  static std::string name_of(const AutoscaledRole& key) {
    return key.first.value + "." + key.second.value;
  }
  void emit(const AutoscaledRole& key, const std::string& text) const {
    context_.events.add("autoscale", key.first.value, name_of(key) + ": " + text);
  }

  void evaluate(const AutoscaledRole& key, AutoscaleStatus& status, Tracked& tracked) {
    const WorkScope scope(WorkKind::planning, key.first.value);
    const Time now = context_.now();
    ScalingInput& input = status.reading.input;
    std::string problem;
    input.window_min = minimum_of_windows(status.policy, problem);
    if (status.policy.kind == PolicyKind::program) {
      if (tracked.program_due && *tracked.program_due <= now) run_program(key, status, tracked);
      input.value = tracked.program.count;
      if (!tracked.program.error.empty()) problem = tracked.program.error;
    }
    ScalingInput seen = input;
    if (status.policy.kind == PolicyKind::program && !tracked.program_saw_all)
      seen.complete = false;
    tracked.unusable =
        measure_unusable_capacity(status.policy, input, tracked.loaded, now, tracked.stall);
    seen.running += tracked.unusable;
    status.recommendation = recommend(status.policy, seen, now, tracked.memory);
    status.updated = now;
    if (!tracked.complete_at || (seen.value && seen.complete)) tracked.complete_at = now;
    if (problem.empty() && now - *tracked.complete_at >= missing_metrics_grace) {
      const PolicyKind kind = status.policy.kind;
      problem = kind == PolicyKind::program ? "a metric" : to_string(status.policy.metric);
      if (kind == PolicyKind::queue && seen.value) problem += " or the load of an instance";
      problem += " is missing or incomplete; check the metrics script with agentctl logs";
    }
    if (problem.empty() != status.problem.empty()) {
      emit(key, problem.empty() ? "its metrics are complete again" : "cannot scale in: " + problem);
    }
    status.problem = std::move(problem);
    auto& history = status.history;
    if (history.empty() || now - history.back().at >= scaling_history_step) {
      history.push_back(
          {now, input.value, status.recommendation.demand, input.desired, input.ready});
      if (history.size() > scaling_history_max) history.pop_front();
    }
  }

  // A window whose time zone is unknown counts as open, which errs on the side of capacity.
  int minimum_of_windows(const AutoscalePolicy& policy, std::string& problem) const {
    int minimum = 0;
    for (const TimeWindow& window : policy.time_windows) {
      const auto minute = minute_of_week(window.time_zone, host_.wall_seconds());
      if (!minute) {
        problem = context_.config.name + " lacks the time zone " + window.time_zone +
                  "; install tzdata and, on Debian 13, tzdata-legacy, and restart its agent";
      }
      if (!minute || is_open(window, *minute)) minimum = std::max(minimum, window.min);
    }
    return minimum;
  }

  void run_program(const AutoscaledRole& key, const AutoscaleStatus& status, Tracked& tracked) {
    const ScalingInput& input = status.reading.input;
    api::AutoscaleInput json;
    json.set_resource(key.first.value);
    json.set_role(key.second.value);
    json.set_desired(input.desired);
    json.set_ready(input.ready);
    json.set_min(std::max(status.policy.min, input.window_min));
    json.set_max(status.policy.max);
    json.mutable_metrics()->insert(status.reading.metrics.begin(), status.reading.metrics.end());
    tracked.program_due.reset();
    offload<ProgramCount>(
        context_.executor, {Pool::hook, "hook autoscale " + name_of(key)}, scaling_program_every,
        [run = host_.run_program, directory = context_.config.autoscale_programs,
         name = status.policy.program,
         text = api::to_json(json) + "\n"] { return run(directory, name, text); },
        tracked.lifetime.bind([&tracked, complete = input.complete,
                               next = context_.now() + scaling_program_every](
                                  const std::optional<ProgramCount>& result) {
          tracked.program = result.value_or(ProgramCount{{}, "its program could not run in time"});
          tracked.program_saw_all = complete;
          tracked.program_due = next;
        }));
  }

  // Returns true if it began a write, after which `status` may be gone.
  bool resize(const SharedCluster& cluster, const AutoscaledRole& key, AutoscaleStatus& status,
              Tracked& tracked) {
    const int current = status.reading.input.desired, wanted = status.recommendation.count;
    const auto work = [key, wanted](const ClusterState& then) {
      const WorkScope scope(WorkKind::planning, key.first.value);
      return resize_role(then, key.first, key.second, wanted);
    };
    const auto result = computation_of(key).poll(cluster, std::to_string(wanted), work);
    if (!result) return false;
    const Resized& resized = *result;
    std::string why = explain(status.policy, status.reading.input, status.recommendation);
    if (tracked.unusable > 0) why += "; the present instances do not take the queued work";
    if (resized.count != wanted) tracked.retry_at = context_.now() + capacity_retry;
    const bool is_newly_limited = status.limit.empty() && !resized.limit.empty();
    status.limit = resized.limit;
    if (is_newly_limited) {
      emit(key, fmt::format("cannot scale out to {} instances, only to {}: {}", wanted,
                            resized.count, resized.limit));
    }
    if (resized.count == current) return false;
    const std::string text =
        fmt::format("scaled {} from {} to {}: {}", wanted > current ? "out" : "in", current,
                    resized.count, why);
    context_.catalog.write(
        {{resource_key(key.first), encode_record(resized.resource)}},
        context_.emit_on_commit("autoscale", key.first.value, name_of(key) + ": " + text));
    return true;
  }

  // Takes back from the cloud the addresses without an instance for which the hosts now have
  // capacity. Returns true if it began a write.
  bool reclaim(const SharedCluster& cluster, const AutoscaledRole& key, Tracked& tracked) {
    const auto result =
        computation_of(key).poll(cluster, "reclaim", [key](const ClusterState& then) {
          const WorkScope scope(WorkKind::planning, key.first.value);
          return return_to_hosts(then, key.first, key.second);
        });
    if (!result) return false;
    const std::optional<Resource>& changed = *result;
    if (!changed) {
      tracked.reclaim_at = context_.now() + capacity_retry;
      return false;
    }
    context_.catalog.write({{resource_key(key.first), encode_record(*changed)}}, {});
    return true;
  }

  const ControllerContext& context_;
  const Leader& leader_;
  AutoscaleStatuses& statuses_;
  const AutoscaleHost host_;
  std::map<AutoscaledRole, Tracked> tracked_;
  // A computation's backoff outlasts a policy.
  std::map<AutoscaledRole, Computation> computations_;
  bool is_current_ = false;  // The readings are from the whole committed catalog.
};

}  // namespace

std::unique_ptr<Controller> make_autoscale_controller(const ControllerContext& context,
                                                      Leader& leader, AutoscaleHost host) {
  return std::make_unique<AutoscaleController>(context, leader, leader.autoscaling(),
                                               std::move(host));
}

}  // namespace cierzo
