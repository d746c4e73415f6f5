#include "agent/worker/disk/disk_monitor.hpp"

#include <utility>

namespace cierzo {
namespace {

constexpr int missed_disk_readings_max = 10;
constexpr Duration fence_vm_deadline = std::chrono::seconds(10);

}  // namespace

DiskMonitor::DiskMonitor(Executor& executor, DiskWatch* driver, Duration hung_timeout,
                         ReportTrigger& trigger, LogSink& log)
    : executor_(executor),
      driver_(driver),
      trigger_(trigger),
      log_(log),
      hung_timeout_(hung_timeout) {}

void DiskMonitor::start() {
  if (driver_ == nullptr || std::exchange(is_started_, true)) return;
  executor_.after(disk_probe_interval, lifetime_.bind([this] { poll_disk_probes(); }));
}

bool DiskMonitor::is_stalled(const std::string& storage_class) const {
  return watched_.contains(storage_class) && watched_.at(storage_class).health.stalled;
}

bool DiskMonitor::is_hung(const std::string& storage_class) const {
  return watched_.contains(storage_class) && watched_.at(storage_class).health.hung;
}

bool DiskMonitor::is_failing(const std::string& storage_class) const {
  return watched_.contains(storage_class) && watched_.at(storage_class).health.failing;
}

void DiskMonitor::update_class_health(Watched& watched, std::vector<DiskReading> readings,
                                      bool counts_in_health) {
  watched.missed_readings = readings.empty() ? watched.missed_readings + 1 : 0;
  if (watched.missed_readings == missed_disk_readings_max) {
    log_.warn(
        "the disk probe does not run, so a slow or hung disk goes unnoticed. Check that "
        "the agent can start `agentd --probe-disk` and `systemd-run --scope`");
  }
  // A probe that has failed is no evidence against the disk.
  if (watched.missed_readings > missed_disk_readings_max) readings.emplace_back();
  for (const DiskReading& reading : readings) {
    watched.judge.take(reading, watched.health, is_unreadable_);
    if (counts_in_health && std::max(reading.latency, reading.pending) >= disk_probe_interval)
      delayed_until_ = executor_.now() + disk_probe_interval;
  }
}

void DiskMonitor::poll_disk_probes() {
  executor_.after(disk_probe_interval, lifetime_.bind([this] { poll_disk_probes(); }));
  const DiskHealth before = std::exchange(health_, {});
  std::set<std::string> fast_classes;
  for (auto& [name, readings] : driver_->take_readings()) {
    const bool counts_in_health = classes_[name].problem.empty() || is_unreadable_;
    Watched& watched = watched_.try_emplace(name, Watched{DiskJudge(hung_timeout_)}).first->second;
    update_class_health(watched, std::move(readings), counts_in_health);
    // The first report with the replicas of a class that was suspended must have it.
    // (rule 37.2: record before kill)
    health_.recovering |= watched.health.recovering;
    if (!counts_in_health) continue;
    health_.latency_ms = std::max(health_.latency_ms, watched.health.latency_ms);
    for (const auto flag : {&DiskHealth::stalled, &DiskHealth::hung, &DiskHealth::failing})
      health_.*flag |= watched.health.*flag;
    if (!watched.health.hung) health_.working_classes.insert(name);
    if (watched.health.latency_ms < disk_slow_ms) fast_classes.insert(name);
  }
  if (health_.stalled) health_.fenced = before.fenced;
  // A slow class must not cost a replica in another one. (rule 25.16: slow replicas)
  if (health_.latency_ms < disk_slow_ms) fast_classes.clear();
  if (!health_.hung) health_.working_classes = fast_classes;
  if (health_.failing && !before.failing)
    log_.warn("the disk of the VMs fails writes or is read-only. Check `dmesg`");
  // The worker also passes a delay on to the health checks. An unchanged report is not sent.
  if (health_ != before || has_stalled_since(executor_.now())) trigger_.report_soon();
}

void DiskMonitor::note_failed_poll() {
  for (const std::string& name : suspended_) classes_.erase(name);
}

void DiskMonitor::suspend_hung_classes(bool may_suspend) {
  if (watched_.size() < 2) return;
  for (const auto& [name, watched] : watched_) {
    if (watched.health.hung && health_.hung && !health_.working_classes.empty() && may_suspend)
      suspended_.insert(name);
    if (!watched.health.stalled && !watched.health.failing) suspended_.erase(name);
  }
  driver_->suspend_classes(suspended_);
}

void DiskMonitor::fence(const InstanceName& name, const std::optional<PolledVm>& vm,
                        const std::function<void(Outcome)>& done) {
  if (!health_.stalled && suspended_.empty())
    return done({FailureKind::other, "the disk no longer hangs"});
  // The calls of all other pools of a host may be waiting for the disk.
  offload_call(
      executor_, {Pool::fence, "fencing VM " + name.value}, fence_vm_deadline, "timed out",
      [driver = driver_, vm] { return vm ? driver->fence(*vm) : Outcome{}; },
      lifetime_.bind([this, name, done](const Outcome& outcome) {
        if (outcome.ok() && health_.stalled) health_.fenced.insert(name);
        done(outcome);
      }));
}

}  // namespace cierzo
