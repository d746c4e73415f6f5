#include "agent/leader/leader.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "agent/cluster/networks.hpp"
#include "agent/cluster/settings.hpp"
#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/controllers/maintenance.hpp"
#include "agent/leader/controllers/storage.hpp"
#include "agent/leader/event_recorder.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/leader/planning/background_planning.hpp"
#include "agent/runtime/clock.hpp"
#include "agent/runtime/log.hpp"
#include "resources/common/backoff.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/desired/renaming.hpp"
#include "resources/filter/unpinned_ports.hpp"
#include "resources/reconciler/deletion/kept_disks.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration coalesce = 5ms;  // The shortest time between two plans.
// Added for each instance, so that planning takes a small part of a core in any cluster.
constexpr Duration coalesce_per_instance = 20us;
// A plan is followed by a rest of twice its length, in which the main loop serves heartbeats and
// reports. VMs that wait for a host cost much more than the above allows for.
constexpr Duration rest_after_plan_max = 250ms;
// A host answers a request for its report at once, and the request is repeated twice a second.
constexpr Duration report_overdue_after = 15s;
// A leader that has carried out no plan for this long enters safe mode, and so gives up its term.
constexpr Duration stall_limit = 60s;
constexpr Duration retry_in_safe_mode = 10s;  // After even the plan of safe mode has failed.
// How long a failing optional controller is suspended. A controller that then works for
// `relapse_within` has recovered.
constexpr Backoff controller_suspensions{15s, 30min};
constexpr Duration relapse_within = 5min;
// A crash costs an agent, and the next leader does not know of earlier ones.
constexpr Duration suspension_after_crash = 30min;

// An original is released once its copy is stopped and off, so that the administrator can go back.
std::vector<std::string> originals_to_hold(const Desired& desired,
                                           const std::vector<Observed>& observed) {
  std::set<std::string> uuids;
  for (const auto& [name, quarantined] : desired.quarantined()) {
    const Resource& resource = *quarantined.desired.resource;
    if (has_original_vm(resource)) uuids.insert(resource.imported_from);
  }
  for (const auto& entry : desired.resources()) {
    const Resource& resource = *entry.second.resource;
    if (!has_original_vm(resource)) continue;
    const auto may_run = [&](const Observed& seen) {
      return seen.resource == resource.name && seen.presence == Presence::present;
    };
    if (resource.ensure == Ensure::running || std::ranges::any_of(observed, may_run))
      uuids.insert(resource.imported_from);
  }
  return {uuids.begin(), uuids.end()};
}

std::vector<const Instance*> declared_instances(const Desired& desired) {
  std::vector<const Instance*> all;
  for (const auto& [name, resource] : desired.resources())
    all.append_range(resource.instances_and_surplus());
  for (const auto& [name, quarantined] : desired.quarantined())
    all.append_range(quarantined.desired.instances_and_surplus());
  return all;
}

}  // namespace

Leader::Leader(Term term, const LeaderConfig& config, const LeaderDependencies& dependencies)
    : term_(term), config_(config), deps_(dependencies), dispatcher_(term, *this, deps_) {
  maintenance_ = add(std::make_unique<MaintenanceController>(desired_, deps_), InSafeMode::runs);
  storage_ = add(std::make_unique<StorageController>(desired_, deps_.executor), InSafeMode::runs);
  add(make_plan_results_controller(desired_, deps_.catalog));
  recorder_ = add_optional("events", std::make_unique<EventRecorder>(*this, dispatcher_, deps_),
                           InSafeMode::runs);
  // The first plan sets aside the resources whose bugs the jobs could meet on the main loop.
  const auto may_run_jobs = [this] {
    return is_active() && knows_time() && !is_in_safe_mode() && !planned_in_safe_mode_ &&
           cluster_.now != Time{} && !is_suspended(entry_of(*jobs_));
  };
  jobs_ = add_optional(
      "jobs",
      std::make_unique<JobCoordinator>(JobDependencies{
          deps_.executor, deps_.peers, deps_.catalog, deps_.events, deps_.observer, desired_,
          config_.cluster_id, may_run_jobs, [this] { return cluster(); },
          [this] { return wall_seconds(); }, random_id, &deps_.election, config_.mutations}),
      InSafeMode::skipped, find_resources_held_by_jobs);
}

void Leader::expand_resources(const std::string& crashed, const election::Catalog& catalog,
                              std::function<void()> then) {
  expand_in_background(
      deps_.executor, desired_.missing_expansions(catalog), crashed,
      lifetime_.bind([this](const InternalError& error) { contain_planning_error(error); }),
      lifetime_.bind([this, then = std::move(then)](Expansions expansions) {
        desired_.cache_expansions(std::move(expansions));
        if (!ended_) then();
      }));
}

void Leader::start(const election::Catalog& catalog) {
  desired_.update(catalog);
  recorder_->remember_catalog();
  last_plan_began_ = now();  // The hosts get a moment to report, or every VM would show as unknown.
  for (const HostFacts& host : deps_.election.all_hosts()) {
    if (host.state == HostState::lost) dispatcher_.host_lost(host.id);
  }
  catalog_changed(catalog);
}

void Leader::tick() {
  if (unplanned_since_ && now() > *unplanned_since_ + stall_limit)
    enter_safe_mode("its planning has made no progress for " + format_duration(stall_limit));
  if (planned_in_safe_mode_ != is_in_safe_mode()) converge_soon();
  if (!unreported_since_.empty() || !unconfirmed_since_.empty()) mark_overdue_reports();
  for (ControllerEntry& entry : controllers_) {
    if (!entry.lacks_records || now() < entry.suspended_until || !is_active()) continue;
    if (planning_) planning_->is_void = true;
    pass_catalog_to(entry);
    converge_soon();
  }
  call_controllers(
      [this](Controller& controller) {
        if (!ended_) controller.tick();
      },
      is_in_safe_mode());
}

void Leader::call_controllers(const std::function<void(Controller&)>& call, bool in_safe_mode) {
  for (ControllerEntry& entry : controllers_) {
    if (in_safe_mode && entry.in_safe_mode == InSafeMode::skipped) continue;
    if (is_suspended(entry)) continue;
    call_controller(entry, [&](Controller& controller) {
      if (!entry.is_optional()) return call(controller);
      const WorkScope scope(WorkKind::controller, entry.name);
      call(controller);
    });
  }
}

void Leader::call_controller(ControllerEntry& entry, const std::function<void(Controller&)>& call) {
  const auto error = catch_internal_error([&] { call(*entry.controller); });
  if (!error) return;
  if (!entry.is_optional()) return contain_planning_error(*error);
  const bool has_resource = !error->subject.empty() && error->kind != WorkKind::controller;
  suspend_controller(entry, error->text + (has_resource ? ", for " + error->subject : ""));
}

void Leader::pass_catalog_to(ControllerEntry& entry) {
  if (entry.lacks_records && now() < entry.suspended_until) return;
  entry.lacks_records = false;
  bool has_read = false;
  call_controller(entry, [&](Controller& controller) {
    std::optional<WorkScope> scope;
    if (entry.is_optional()) scope.emplace(WorkKind::controller, entry.reading_subject);
    controller.catalog_changed(*catalog_);
    has_read = true;
  });
  entry.lacks_records = !has_read && entry.is_optional();
}

void Leader::contain_input_error(const InternalError& error) {
  ControllerEntry* entry = find_by(controllers_, &ControllerEntry::reading_subject, error.subject);
  if (entry == nullptr) {
    next_plan_not_before_ = now() + retry_in_safe_mode;  // The next attempt may fail too.
    return contain_planning_error(error);
  }
  suspend_controller(*entry, error.text);
  entry->lacks_records = true;
}

void Leader::suspend_crashed_reader(const std::string& crashed) {
  ControllerEntry* entry = find_by(controllers_, &ControllerEntry::reading_subject, crashed);
  if (entry == nullptr) return;
  suspend_controller(*entry, "reading its records has crashed the leader's agent");
  entry->suspended_until = now() + suspension_after_crash;
  entry->lacks_records = true;
}

std::string Leader::controller_without_records() const {
  for (const ControllerEntry& entry : controllers_) {
    if (entry.lacks_records && entry.find_dependents != nullptr) return entry.name;
  }
  return {};
}

Leader::ControllerEntry& Leader::entry_of(const Controller& controller) {
  return *std::ranges::find(
      controllers_, &controller,
      [](const ControllerEntry& entry) -> const Controller* { return entry.controller.get(); });
}

void Leader::suspend_controller(ControllerEntry& entry, const std::string& error) {
  if (now() < entry.suspended_until) return;
  log::error("internal error in " + entry.name + ": " + error);
  entry.failures = now() < entry.suspended_until + relapse_within ? entry.failures + 1 : 1;
  entry.suspended_until = now() + controller_suspensions.after(entry.failures);
  entry.error = error;
}

std::map<std::string, std::string> Leader::failing_controllers() const {
  std::map<std::string, std::string> errors;
  for (const ControllerEntry& entry : controllers_) {
    if (entry.failures > 0 && now() < entry.suspended_until + relapse_within)
      errors[entry.name] = entry.error;
  }
  return errors;
}

// Quarantines the resource that is to blame, or enters safe mode if there is none.
// (rule 31: quarantine; rule 32: safe mode)
void Leader::contain_planning_error(const InternalError& error) {
  using Level = QuarantineRecord::Level;
  const std::string what = "its planning has failed (" + error.text + ")";
  if (error.cause != InternalError::Cause::busy)
    log::error("internal error: " + error.text, {{"subject", error.subject}});
  if (error.subject.empty()) return enter_safe_mode(what);
  quarantine({error.subject},
             {error.kind == WorkKind::quarantine ? Level::inert : Level::expanded, what});
}

void Leader::quarantine(const ResourceName& name, const QuarantineRecord& record) {
  const DesiredResource* found = desired_.find_declared(name);
  if (found == nullptr || !is_active()) return;
  const bool is_set_aside = found->is_outline || desired_.quarantined().contains(name);
  if (is_set_aside && record.level != QuarantineRecord::Level::inert) return;
  if (!quarantining_.insert(name).second) return;
  if (planning_) planning_->is_void = true;
  deps_.catalog.write({{quarantine_key(name), encode_quarantine(record, *found->resource)}},
                      lifetime_.bind([this, name](WriteOutcome, const std::string&) {
                        quarantining_.erase(name);
                        converge_soon();
                      }));
}

void Leader::enter_safe_mode(const std::string& reason) { config_.safe_mode->enter(now(), reason); }

void Leader::catalog_changed(const election::Catalog& catalog) {
  desired_.update(catalog);
  if (planning_) planning_->is_void = true;
  catalog_ = &catalog;
  for (ControllerEntry& entry : controllers_) pass_catalog_to(entry);
  update_images_wanted();
  SharedState shared{shared_.addresses,
                     api_tokens(catalog),
                     notify_target_records(catalog),
                     value_or(catalog.entries, networks_key),
                     value_or(catalog.entries, login_epoch_key),
                     stored_settings(catalog),
                     addresses_to_protect(declared_instances(desired_))};
  if (shared != shared_) {
    shared_ = std::move(shared);
    policy_ = read_policy(shared_.settings, config_.policy_defaults);
    publish_shared_state();
  }
  originals_wanted_ = originals_to_hold(desired_, cluster_.observed);
  for (const HostFacts& host : deps_.election.all_hosts()) host_names_[host.id] = host.name;
  for (const HostFacts& host : deps_.election.usable_hosts())
    request_report_unless_current(host.id, inventory_.digest(host.id));
  converge_soon();
}

void Leader::update_images_wanted() {
  const std::set<std::string>& images = storage_->image_paths();
  images_wanted_.assign(images.begin(), images.end());
}

// request_report_if_outdated() passes it on.
void Leader::publish_shared_state() {
  shared_text_ = encode_shared_state(shared_);
  shared_digest_ = shared_state_digest(shared_text_);
}

void Leader::handle_report(const Report& report) {
  // A report from an earlier lease epoch may miss commands that were sent in that epoch.
  if (report.term != term_ || report.lease_epoch < deps_.election.lease_epoch(report.host)) return;
  NewestReport& newest = newest_reports_[report.host];
  if (newest.process == report.process && report.number < newest.number) return;
  const bool is_new_run = newest.process != report.process;
  newest = {report.process, report.number, report.shared_digest};
  const Report* before = inventory_.report_of(report.host);
  if (before == nullptr || before->contents != report.contents) recorder_->images_changed();
  if (planning_) planning_->note_report(before, report);
  inventory_.store_report(report, now());
  unreported_since_.erase(report.host);
  if (const auto& addresses = report.filter.addresses;
      !addresses.empty() && std::exchange(shared_.addresses[report.host], addresses) != addresses) {
    publish_shared_state();
  }
  clock_.note_host_time(report.host, report.wall_seconds, now());
  // A host that has not polled its hypervisor may not see the effects of its commands yet.
  if (report.polled) dispatcher_.handle_report(report);
  if (is_new_run && !report.crashed_for.empty()) contain_crash(report);
  converge_soon();
}

void Leader::contain_crash(const Report& report) {
  const std::string crashed = "has crashed the agent of " + host_name(report.host);
  for (ControllerEntry& entry : controllers_) {
    if (entry.name != report.crashed_for) continue;
    suspend_controller(entry, "it " + crashed);
    entry.suspended_until = now() + suspension_after_crash;
  }
  using Level = QuarantineRecord::Level;
  const ResourceName name{report.crashed_for};
  const DesiredResource* active = desired_.find(name);
  const bool despite_quarantine =
      report.crashed_despite_quarantine && (!active || active->is_outline);
  quarantine(name, {despite_quarantine ? Level::inert : Level::expanded, "work on it " + crashed});
}

void Leader::request_report_if_outdated(HostId host, const std::string& digest) {
  if (inventory_.report_of(host) != nullptr && inventory_.digest(host) == digest) {
    unreported_since_.erase(host);
  } else {
    unreported_since_.try_emplace(host, now());
  }
  if (has_shared_state(host)) {
    unconfirmed_since_.erase(host);
  } else {
    unconfirmed_since_.try_emplace(host, now());
  }
  request_report_unless_current(host, digest);
}

void Leader::request_report_unless_current(HostId host, const std::string& digest) {
  const Report* report = inventory_.report_of(host);
  // The request that follows a refused command may have been lost, so it is repeated here.
  const bool current =
      report != nullptr && inventory_.digest(host) == digest &&
      report->images_asked == images_wanted_ && storage_->is_answered_by(*report) &&
      std::ranges::equal(report->originals, originals_wanted_, {}, &OriginalVm::uuid) &&
      has_shared_state(host) && !dispatcher_.awaits_report(host);
  if (!current) request_report(host);
}

// A report that is too large or malformed is dropped, while the heartbeats go on.
void Leader::mark_overdue_reports() {
  for (const HostFacts& host : deps_.election.all_hosts()) {
    if (host.state != HostState::online) {
      unreported_since_.erase(host.id);
      unconfirmed_since_.erase(host.id);
    }
    if (now() < value_or(unreported_since_, host.id, now()) + report_overdue_after ||
        inventory_.poll_error(host.id).is_outdated)
      continue;
    inventory_.mark_outdated(host.id);
    if (planning_) planning_->is_void = true;
    converge_soon();
  }
}

bool Leader::misses_shared_state(HostId host) const {
  return !has_shared_state(host) &&
         now() >= value_or(unconfirmed_since_, host, now()) + report_overdue_after;
}

void Leader::request_report(HostId host) {
  ReportRequest request = storage_->make_request();
  request.images = images_wanted_;
  request.originals = originals_wanted_;
  request.shared = shared_text_;
  // A host with an expired disk reports its shared state as unconfirmed.
  const Report* report = inventory_.report_of(host);
  if (report != nullptr && !report->retained.empty() && !has_shared_state(host) && is_active())
    request.expendable = list_expendable_disks(cluster(), host);
  deps_.peers.send(host, std::move(request));
}

bool Leader::probe_storage(const HostQuestions& questions) {
  const ReportRequest before = storage_->make_request();
  const bool in_time = storage_->add_temporary_questions(questions);
  const bool is_new = storage_->make_request() != before;
  bool awaited = false;
  for (const HostFacts& host : deps_.election.usable_hosts()) {
    if (host.state != HostState::online) continue;
    if (is_new) request_report(host.id);
    const Report* report = inventory_.report_of(host.id);
    awaited = awaited || report == nullptr || !storage_->is_answered_by(*report);
  }
  return in_time && awaited;
}

void Leader::handle_command_result(HostId host, const CommandResult& result) {
  if (result.id.term != term_) return;
  dispatcher_.record_result(host, result);
  if (result.ok || !result.refused) return;
  request_report(host);
  converge_soon();
}

void Leader::forget_report(HostId host) {
  inventory_.forget(host);
  newest_reports_[host].shared_digest.reset();
}

void Leader::host_changed(HostId host, HostState state) {
  if (planning_) planning_->is_void = true;
  if (state == HostState::lost) {
    dispatcher_.host_lost(host);
    if (std::exchange(next_plan_not_before_, {}) > now())
      converge_pending_ = false;  // A failover cannot wait.
  } else if (dispatcher_.is_lost(host)) {
    dispatcher_.host_returned(host);
    forget_report(host);
  }
  converge_soon();
}

void Leader::host_acknowledged(HostId host, const std::string& boot, const std::string& state_id,
                               const std::string& run) {
  if (dispatcher_.awaits_lease(host) && deps_.election.lease_epoch(host) != 0) converge_soon();
  const Report* report = inventory_.report_of(host);
  if (report == nullptr) return;
  const bool same_boot = report->boot == boot && report->state_id == state_id;
  if (same_boot && report->process == run) return;
  if (planning_) planning_->is_void = true;
  if (!same_boot) dispatcher_.host_rebooted(host);
  forget_report(host);
  request_report(host);
  converge_soon();
}

std::vector<InstanceName> Leader::possible_instances(HostId host) const {
  std::set<InstanceName> names = dispatcher_.pending_instances(host);
  if (const Report* report = inventory_.report_of(host)) {
    for (const Observed& seen : report->instances) {
      if (seen.presence != Presence::absent || seen.has_local_disk) names.insert(seen.name);
    }
    for (const Unfinished& unfinished : report->unfinished) {
      if (!is_for_standby(unfinished.action.work)) names.insert(unfinished.action.instance);
    }
  }
  // Commands for the gateway and its guests start nothing on the host.
  names.erase(gateway_name);
  for (const auto& [name, vm] : cluster_.cloud.vms) names.erase(name);
  return {names.begin(), names.end()};
}

std::string Leader::host_name(HostId host) const {
  const auto found = host_names_.find(host);
  return found == host_names_.end() ? "host " + std::to_string(host.value) : found->second;
}

std::int64_t Leader::wall_seconds() const {
  return clock_.read(deps_.election.usable_hosts(), now()).value_or(cierzo::wall_seconds());
}

bool Leader::knows_time() const { return clock_.is_settled(deps_.election.usable_hosts(), now()); }

Duration Leader::maintenance_left(HostId host) const { return maintenance_->time_left(host); }

BackupCoordinator& Leader::backups() const { return jobs_->backups(); }

const std::set<Kept>& Leader::kept_after_recovery() const {
  return recorder_->kept_after_recovery();
}

ClusterState Leader::cluster() const {
  ClusterState cluster;
  cluster.desired = desired_.list();  // Sorted by name.
  cluster.disk_records = desired_.disk_records();
  fill_cluster_state(cluster);
  return cluster;
}

ClusterState Leader::planner_input() const {
  ClusterState current = cluster();
  if (is_in_safe_mode()) set_aside(current, 0, current.desired.size());
  for (const ControllerEntry& entry : controllers_) {
    if (!entry.lacks_records || entry.find_dependents == nullptr || !is_active()) continue;
    make_inert(current, entry.find_dependents(*catalog_),
               "it depends on " + entry.name + ", which has an internal error");
  }
  return current;
}

// Fills in everything but the desired resources and the disk records.
void Leader::fill_cluster_state(ClusterState& cluster) const {
  cluster.now = now();
  cluster.unreadable = desired_.unreadable();
  cluster.quarantined = desired_.quarantined();
  cluster.releases = desired_.releases();
  cluster.breakers = desired_.breakers();
  cluster.stopped = desired_.stopped_instances();
  cluster.recovered = desired_.recovered();
  cluster.policy = {.mass_failure_share = policy_.mass_failure_share,
                    .starts_max = policy_.starts_max,
                    .host_starts_max = config_.has_guests ? policy_.host_starts_max : 0,
                    .failover_hosts = policy_.failover_hosts};
  cluster.format_level = catalog_ ? election::format_level(*catalog_) : 0;
  cluster.mutations = config_.mutations;
  const std::vector<HostFacts> hosts = deps_.election.usable_hosts();
  cluster.hosts = inventory_.views(hosts);
  cluster.observed = inventory_.observed(hosts);
  dispatcher_.fill_cluster_state(cluster);
  cluster.deletions = desired_.deletions();
  cluster.lacks_records = !controller_without_records().empty();
  for (const ControllerEntry& entry : controllers_) {
    if (entry.lacks_records) continue;
    std::optional<WorkScope> scope;
    if (entry.is_optional()) scope.emplace(WorkKind::controller, entry.reading_subject);
    entry.controller->fill_cluster_state(cluster);
  }
  replace_former_names(cluster);
}

MassFailure Leader::mass_failure() const {
  ClusterState seen;
  seen.hosts = inventory_.views(deps_.election.usable_hosts());
  maintenance_->fill_cluster_state(seen);
  return cierzo::assess_mass_failure(seen.hosts, policy_.mass_failure_share);
}

// Plans at once if there was no plan lately, so that a single report does not wait.
void Leader::converge_soon() {
  if (converge_pending_) return;
  converge_pending_ = true;
  const Duration interval =
      coalesce + coalesce_per_instance * static_cast<std::int64_t>(cluster_.observed.size());
  const Duration delay = std::max<Duration>(
      std::max(last_plan_began_ + interval, next_plan_not_before_) - now(), Duration::zero());
  deps_.executor.after(delay, lifetime_.bind([this] {
    converge_pending_ = false;
    converge();
  }));
}

std::vector<HostPremise> Leader::host_premises() const {
  std::vector<HostPremise> premises;
  for (const HostFacts& host : deps_.election.usable_hosts())
    premises.emplace_back(host, deps_.election.lease_epoch(host.id));
  return premises;
}

void Leader::converge() {
  if (!is_active() || is_storing_quarantine()) return;
  is_replan_requested_ = planning_.has_value();
  if (is_replan_requested_) return;
  if (now() < next_plan_not_before_) return converge_soon();
  last_plan_began_ = now();
  if (!unplanned_since_) unplanned_since_ = now();
  call_controllers(&Controller::before_plan, is_in_safe_mode());
  dispatcher_.expire_old_failures();
  planned_in_safe_mode_ = is_in_safe_mode();
  ClusterState input;
  if (const auto error = catch_internal_error([&] { input = planner_input(); })) {
    contain_input_error(*error);
    return converge_soon();
  }
  planning_ = {host_premises()};
  plan_in_background(deps_.executor, std::move(input),
                     lifetime_.bind(std::bind_front(&Leader::finish_plan, this)));
}

void Leader::finish_plan(PlanRound& round, const std::optional<InternalError>& error) {
  const PlanPremises premises = *std::exchange(planning_, std::nullopt);
  if (!is_active()) return;
  if (error) {
    discarded_plans_ = 0;
    if (error->subject.empty() && planned_in_safe_mode_)
      next_plan_not_before_ = now() + retry_in_safe_mode;
    // An administrator may have replaced the culprit meanwhile.
    const DesiredResource* stored = desired_.find_declared({error->subject});
    const auto is_stored = [&](const DesiredResource* planned) {
      return planned->resource->name == stored->resource->name &&
             planned->resource->revision == stored->resource->revision;
    };
    if (!stored || std::ranges::any_of(round.cluster.declared(), is_stored))
      contain_planning_error(*error);
    return converge_soon();
  }
  if (premises.is_void || premises.hosts != host_premises()) {  // (rule 30: outdated plans)
    ++discarded_plans_;
    return converge_soon();
  }
  premises.withdraw_outdated(round.cluster, round.plan);
  const bool has_records = !round.plan.disk_records.empty() || !round.plan.releases.empty();
  discarded_plans_ = deps_.catalog.is_writing() && has_records ? discarded_plans_ + 1 : 0;
  unplanned_since_.reset();
  execute_plan(round);
  next_plan_not_before_ =
      now() + std::min<Duration>(2 * (now() - last_plan_began_), rest_after_plan_max);
  if (is_replan_requested_) converge_soon();
  requeue(round.plan);
}

void Leader::execute_plan(PlanRound& round) {
  cluster_ = std::move(round.cluster);
  originals_wanted_ = originals_to_hold(desired_, cluster_.observed);
  const Plan& planned = round.plan;
  const bool is_safe = planned_in_safe_mode_;
  call_controllers([&](Controller& controller) { controller.before_dispatch(cluster_, planned); },
                   is_safe);
  if (!dispatcher_.dispatch(planned)) converge_soon();
  call_controllers([&](Controller& controller) { controller.after_plan(cluster_, planned); },
                   is_safe);
  if (!std::exchange(has_status_failed_, round.status_error.has_value()) && round.status_error)
    log::error("internal error in the status: " + round.status_error->text);
  if (has_status_failed_) {
    if (!round.status_error->subject.empty()) contain_planning_error(*round.status_error);
    return;
  }
  call_controllers(
      [&](Controller& controller) { controller.after_status(cluster_, planned, round.status); },
      is_safe);
  if (ControllerEntry& events = entry_of(*recorder_); !is_suspended(events))
    call_controller(events, [&](Controller&) { recorder_->record_transitions(round.status); });
  deps_.observer.status_computed(std::move(round.status));
}

void Leader::requeue(const Plan& plan) {
  const Time from = now();
  Time next = std::min(from + policy_.resync_interval, maintenance_->next_end());
  if (plan.requeue_at) next = std::min(next, *plan.requeue_at);
  if (dispatcher_.has_pending()) next = std::min(next, from + CommandDispatcher::resend_after);
  const unsigned number = ++last_requeue_number_;
  deps_.executor.after(std::max<Duration>(next - from, coalesce), lifetime_.bind([this, number] {
    if (number == last_requeue_number_) converge();
  }));
}

}  // namespace cierzo
