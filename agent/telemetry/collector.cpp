#include "agent/telemetry/collector.hpp"

#include <algorithm>
#include <utility>

#include "agent/leader/backup/coordinator.hpp"
#include "agent/runtime/clock.hpp"
#include "monitor/metrics/prometheus.hpp"
#include "resources/backup/inventory.hpp"
#include "resources/backup/policy.hpp"

namespace cierzo {
namespace {

double seconds(Duration duration) { return std::chrono::duration<double>(duration).count(); }

void add_backups(Exposition& out, const Leader& leader) {
  const auto& histories = leader.backups().records().histories;
  using Value = std::optional<std::int64_t>;
  const auto by_resource = [&](const char* name, const char* help, const auto& value_of) {
    out.family(name, "gauge", help);
    for (const auto& [resource, desired] : leader.desired().resources()) {
      const Value value =
          value_of(value_or(histories, resource.value), desired.resource->backup, desired);
      if (value) out.sample(static_cast<double>(*value), {{"resource", resource.value}});
    }
  };
  const auto positive = [](std::int64_t value) { return value > 0 ? Value(value) : std::nullopt; };
  const auto age = [now = leader.wall_seconds()](std::int64_t at) {
    return at > 0 ? Value(std::max<std::int64_t>(now - at, 0)) : std::nullopt;
  };
  using History = const backup::History&;
  using Policy = const std::optional<BackupPolicy>&;
  using Declared = const DesiredResource&;
  by_resource("backup_age_seconds", "Age of the last backup of the VM that has waited longest.",
              [&](History history, Policy, Declared) { return age(all_vms_saved_at(history)); });
  by_resource("backup_verified_age_seconds", "Age of the newest backup that was verified.",
              [&](History history, Policy, Declared) { return age(history.verified_at()); });
  by_resource(
      "backup_interval_seconds", "`backup.every` of a running resource.",
      [&](History, Policy policy, Declared desired) {
        return positive(policy && desired.resource->ensure == Ensure::running ? policy->every : 0);
      });
  by_resource(
      "backup_verify_interval_seconds", "`backup.verify` of a running resource.",
      [&](History, Policy policy, Declared desired) {
        return positive(policy && desired.resource->ensure == Ensure::running ? policy->verify : 0);
      });
  by_resource(
      "backup_failing", "1 if the last backup, verification or pruning failed, otherwise 0.",
      [](History history, Policy policy, Declared) {
        const bool fails = !history.backup_error().empty() || !history.verify_error().empty() ||
                           !history.prune_error().empty();
        return policy || fails ? Value(fails) : std::nullopt;
      });
  by_resource("backup_unprotected_roles", "Stateful roles that no backup policy covers.",
              [&](History, Policy, Declared desired) {
                return positive(std::ssize(roles_without_scheduled_backup(desired)));
              });
}

}  // namespace

TelemetryCollector::TelemetryCollector(const Executor& executor, const election::Node& node,
                                       const HostTable& hosts,
                                       const ReplicatedCatalogWriter& catalog,
                                       std::string host_name, EventHooks* hooks)
    : executor_(executor),
      node_(node),
      hosts_(hosts),
      catalog_(catalog),
      host_name_(std::move(host_name)),
      hooks_(hooks) {}

double TelemetryCollector::lease_seconds_left() const {
  return std::max(0.0, seconds(node_.deadline() - executor_.now()));
}

void TelemetryCollector::sample_timer(Time due) {
  registry_.loop_delay.add(std::max(0.0, seconds(executor_.now() - due)));
  if (node_.deadline() == Time{}) return;  // This host never had a lease.
  registry_.host_lease_remaining.add(executor_.now(), lease_seconds_left());
}

std::string TelemetryCollector::render_metrics(const Leader* leader, std::size_t forwarded_requests,
                                               bool guard_up, const HostCapacity& capacity) const {
  Exposition out;
  const double remaining = lease_seconds_left();
  const bool leads = leader != nullptr;
  const auto term = node_.leader_term();
  out.family("build_info", "gauge", "Always 1. The label is the agent's version.");
  out.sample(1, {{"version", CIERZO_VERSION}});
  out.gauge("leader", "1 if this host is the leader, otherwise 0.", leads ? 1 : 0);
  out.gauge("leader_known", "1 if this host is the leader or is connected to it, otherwise 0.",
            term ? 1 : 0);
  out.gauge("term", "Term of the current leader, or 0 without a leader.",
            term ? static_cast<double>(term->counter) : 0);
  out.counter("leader_changes_total", "Leader changes and losses seen by this host.",
              registry_.leader_changes);
  out.counter("elections_won_total", "Elections won by this host.", registry_.elections_won);
  out.gauge("host_lease_remaining_seconds",
            "Time until the host lease expires and the guard fences this host's VMs.", remaining);
  out.gauge("host_lease_remaining_min_seconds",
            "Lowest remaining host lease in the last one to two minutes.",
            std::min(registry_.host_lease_remaining.value(), remaining));
  out.gauge("guard_up", "1 if the guard is running on this host, otherwise 0.", guard_up ? 1 : 0);
  out.gauge("disk_size_bytes", "Size of the file system of this host's disks, or 0 if unknown.",
            static_cast<double>(capacity.disk_total_bytes));
  out.gauge("disk_free_bytes", "Its free space that is not promised to a disk size or a volume.",
            static_cast<double>(capacity.disk_free_bytes));
  const auto by_class = [&](const char* name, const char* help, auto value_of) {
    if (!capacity.classes.empty()) out.family(name, "gauge", help);
    for (const ClassCapacity& storage_class : capacity.classes)
      out.sample(static_cast<double>(std::invoke(value_of, storage_class)),
                 {{"class", print_class(storage_class.name)}});
  };
  by_class("storage_class_size_bytes", "Size of a storage class.", &ClassCapacity::total_bytes);
  by_class("storage_class_free_bytes", "Its free space that is not promised.",
           &ClassCapacity::free_bytes);
  by_class("storage_class_available", "1 if it is mounted, otherwise 0.",
           [](const ClassCapacity& storage_class) { return storage_class.problem.empty(); });
  out.histogram("loop_delay_seconds", "Delay of timers in the agent's main loop.",
                registry_.loop_delay);
  out.family("queue_length", "gauge",
             "Pending catalog writes, requests forwarded to the leader, and commands in progress.");
  out.sample(static_cast<double>(catalog_.pending_writes()), {{"queue", "writes"}});
  out.sample(static_cast<double>(forwarded_requests), {{"queue", "requests"}});
  out.sample(static_cast<double>(leads ? leader->commands_in_flight() : 0),
             {{"queue", "commands"}});
  out.process();
  if (!leads) return out.text();

  const std::vector<HostFacts> hosts = hosts_.all_hosts();
  out.family("hosts", "gauge", "Hosts by state.");
  for (const HostState state :
       {HostState::online, HostState::unreachable, HostState::lost, HostState::stopped}) {
    out.sample(static_cast<double>(std::ranges::count(hosts, state, &HostFacts::state)),
               {{"state", to_string(state)}});
  }
  const DegradedRecords& degraded = leader->desired().maintenance().degraded;
  out.family("host_degraded", "gauge",
             "1 for each degraded host, with its fault and the measurement.");
  for (const auto& [host, record] : degraded) {
    out.sample(1, {{"host", leader->host_name(host)},
                   {"fault", to_string(record.kind)},
                   {"measurement", record.measurement}});
  }
  out.gauge("mass_failure_protection",
            "1 if failover is suspended because too many hosts are unreachable.",
            leader->mass_failure().is_active ? 1 : 0);
  const auto& breakers = leader->desired().breakers();
  out.gauge("circuit_breakers_open",
            "Open circuit breakers: services that are no longer repaired automatically.",
            static_cast<double>(std::count_if(breakers.begin(), breakers.end(),
                                              [](const auto& it) { return !it.second.reset; })));
  add_leader(out, registry_);
  add_autoscaling(out, leader->autoscaling());
  add_backups(out, *leader);
  add_clouds(out, leader->clouds());
  return out.text();
}

void TelemetryCollector::run_hooks(HookEvent event) const {
  if (hooks_ == nullptr) return;
  event.time = wall_clock();
  event.agent = host_name_;
  event.term = node_.term().counter;
  hooks_->run(event);
}

void TelemetryCollector::elected() {
  registry_.begin_term();
  ++registry_.elections_won;
  run_hooks({.event = "elected", .host = host_name_, .message = host_name_ + " is the leader"});
}

void TelemetryCollector::demoted() {
  run_hooks(
      {.event = "demoted", .host = host_name_, .message = host_name_ + " is no longer the leader"});
}

void TelemetryCollector::host_lost(const std::string& name) {
  ++registry_.hosts_lost;
  run_hooks({.event = "host-lost", .host = name, .message = name + " is lost"});
}

void TelemetryCollector::action_issued(const Action& action) {
  registry_.count_issued_action(action, action_name(action.work));
  const auto* start = std::get_if<StartVm>(&action.work);
  if (start == nullptr || !start->replaces || temporary_.contains(action.resource)) return;
  const std::string host = node_.members().name(action.on);
  run_hooks({.event = "instance-replaced",
             .host = host,
             .instance = action.instance.value,
             .message = to_string(action, host)});
}

void TelemetryCollector::action_failed(const std::string& action, bool refused) {
  ++(refused ? registry_.refusals : registry_.failures)[action];
}

void TelemetryCollector::circuit_breaker_opened(const CircuitBreaker& breaker) {
  ++registry_.breakers_opened;
  run_hooks({.event = "circuit-breaker-open",
             .instance = breaker.instance.value,
             .role = breaker.role.value,
             .message = breaker.reason});
}

void TelemetryCollector::backup_failed(const std::string& resource, const std::string& message) {
  run_hooks({.event = "backup-failed", .message = message, .resource = resource});
}

void TelemetryCollector::status_computed(std::vector<ResourceStatus> status) {
  temporary_.clear();
  for (const ResourceStatus& resource : status) {
    if (resource.temporary) temporary_.insert(resource.name);
  }
  std::erase_if(status, [](const ResourceStatus& resource) { return resource.temporary; });
  registry_.record_resource_status(executor_.now(), std::move(status));
}

}  // namespace cierzo
