// Times the starts of instances, and keeps the times in the catalog for later leaders.
// (docs/design/CAPACITY.md, "Recovery time")
#include <utility>

#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "agent/proto/codec.hpp"
#include "monitor/recovery/stopwatch.hpp"

namespace cierzo {
namespace {

constexpr const char* recovery_times_prefix = "recovery/";
// A write voids the next plan, so it waits for a pause in the leader's work.
// (rule 30: outdated plans)
constexpr Duration pause_before_storing_times = std::chrono::seconds(1);
constexpr std::size_t recovery_records_per_write_max = 64;
// The rest of the catalog is left to the resources.
constexpr std::size_t catalog_bytes_with_times_max = 4 << 20;

class RecoveryTimesController final : public Controller {
 public:
  RecoveryTimesController(const ControllerContext& context, const Leader& leader)
      : context_(context), leader_(leader) {}

  void catalog_changed(const election::Catalog& catalog) override {
    may_differ_ = true;
    if (history_) return;
    RecoveryHistory history;
    for (const CatalogEntry& entry : entries_under(catalog, recovery_times_prefix)) {
      std::string error;  // Unreadable times are measured again.
      const RecoveryRecord& record = stored_[{entry.name}] =
          decode_record<RecoveryRecord>(entry.value, error).value_or(RecoveryRecord{});
      history.times.insert(record.times.begin(), record.times.end());
    }
    history_ = std::make_shared<RecoveryHistory>(std::move(history));
  }

  void fill_cluster_state(ClusterState& cluster) const override {
    const election::Timing& timing = context_.node.timing();
    const Duration guard_delay = timing.plus_drift(timing.guard_delay);
    cluster.recovery.history = history_;
    cluster.recovery.time_to_loss = timing.plus_drift(timing.host_lease) + guard_delay;
    cluster.recovery.time_to_disk_release = timing.disk_release_delay() - guard_delay;
  }

  void after_status(const ClusterState& cluster, const Plan& plan,
                    const std::vector<ResourceStatus>& status) override {
    if (!plan.actions.empty() || !plan.disk_records.empty()) busy_at_ = cluster.now;
    is_failing_over_ = may_be_failing_over(cluster);
    const auto ended = stopwatch_.update(cluster, plan, status);
    if (ended.empty()) return;
    // Other threads may be reading the present history. The new one omits the deleted instances.
    RecoveryHistory next;
    for (const DesiredResource* desired : cluster.declared()) {
      next.times.merge(record_of(*desired).times);
      for (const Instance& instance : desired->instances) {
        if (const MeasuredStart* start = find_value(ended, instance.name)) {
          next.add(*desired->resource, instance, *start);
        } else if (const MeasuredStart* last = find_value(history_->last_starts, instance.name)) {
          next.last_starts[instance.name] = *last;
        }
      }
    }
    history_ = std::make_shared<RecoveryHistory>(std::move(next));
    may_differ_ = true;
  }

  void tick() override {
    if (!leader_.is_active() || is_failing_over_ || context_.catalog.is_writing() ||
        context_.now() < busy_at_ + pause_before_storing_times ||
        !std::exchange(may_differ_, false)) {
      return;
    }
    // Such a write fails only with the term, so `stored_` need not wait for its outcome.
    std::vector<election::CatalogChange> changes;
    std::erase_if(stored_, [&](const auto& entry) {
      if (leader_.desired().find_declared(entry.first)) return false;
      changes.push_back({recovery_times_prefix + entry.first.value, std::nullopt});
      return true;
    });
    std::size_t bytes = 0;
    for (const auto& [key, value] : context_.node.committed().entries)
      bytes += key.size() + value.size();
    for (const auto& [name, desired] : leader_.desired().resources()) {
      if (changes.size() >= recovery_records_per_write_max) break;
      RecoveryRecord record = record_of(desired);
      const RecoveryRecord* before = find_value(stored_, name);
      if (before ? *before == record : record.times.empty()) continue;
      changes.push_back({recovery_times_prefix + name.value, encode_record(record)});
      bytes += changes.back().value->size();
      // The next leader is better off without times than with outdated ones.
      if (bytes > catalog_bytes_with_times_max) changes.back().value.reset();
      stored_[name] = std::move(record);
    }
    if (!changes.empty()) context_.catalog.write(std::move(changes), {});
  }

 private:
  // The names of instances never change, so the times follow a renamed resource.
  [[nodiscard]] RecoveryRecord record_of(const DesiredResource& desired) const {
    RecoveryRecord record;
    for (const Instance& instance : desired.instances) {
      if (const auto* times = find_value(history_->times, instance.name))
        record.times[instance.name] = *times;
    }
    return record;
  }

  const ControllerContext& context_;
  const Leader& leader_;
  StartStopwatch stopwatch_;
  std::shared_ptr<const RecoveryHistory> history_;  // Null before the term's first catalog.
  std::map<ResourceName, RecoveryRecord> stored_;
  bool may_differ_ = false;      // The history may differ from `stored_`.
  bool is_failing_over_ = true;  // The records of a promotion would wait for a write.
  Time busy_at_{};
};

}  // namespace

std::unique_ptr<Controller> make_recovery_times_controller(const ControllerContext& context,
                                                           const Leader& leader) {
  return std::make_unique<RecoveryTimesController>(context, leader);
}

}  // namespace cierzo
