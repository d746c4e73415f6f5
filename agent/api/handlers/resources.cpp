// Requests about one resource of the catalog.
#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "agent/api/access/scope.hpp"
#include "agent/api/child.hpp"
#include "agent/api/deletion/review.hpp"
#include "agent/api/deletion/undo.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/cost.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/manifests/record.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/jobs/claims.hpp"
#include "agent/leader/snapshots/recovered.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/clock.hpp"
#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/lone_vm.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/lab/expiry.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/reconciler/steps/storage/original.hpp"

namespace cierzo::api {
namespace {

ApiResponse no_resource(const Call& call, const Desired& desired, const ResourceName& name) {
  std::vector<std::string> known;
  for (const auto& [resource, desired_resource] : desired.resources()) {
    if (!is_in_scope(call.request.identity, resource.value)) continue;
    known.push_back(resource.value);
    if (!find_instance_or_surplus(desired_resource, {name.value})) continue;
    return not_found(name.value + " is an instance of " + resource.value +
                         ", and this applies only to a whole resource",
                     "to stop one instance, run: agentctl stop " + name.value +
                         "; to remove it, change the manifest or run: agentctl scale " +
                         resource.value + " ROLE=COUNT");
  }
  return not_found("there is no resource " + name.value,
                   known.empty() ? "no resources exist yet; create one with: agentctl apply FILE"
                                 : "existing resources: " + manifests::join(known, ", "));
}

// Each change of a quarantined resource runs into its bug again, so only an admin may make one.
bool refuses_quarantined(const Call& call, const Leader& leader) {
  const std::string& name = call.target.name;
  if (!call.mutates() || call.request.identity.role == Role::admin ||
      !leader.desired().quarantined().contains({name})) {
    return false;
  }
  call.answer(failure(403, name + " is quarantined", quarantine_advice(name)));
  return true;
}

// Returns the resource that the path names. If there is none, it answers the call and returns null.
const DesiredResource* find_resource(const Call& call, const Leader& leader) {
  const ResourceName name{call.target.name};
  if (refuses_quarantined(call, leader)) return nullptr;
  const DesiredResource* found = leader.desired().find_declared(name);
  if (found == nullptr) call.answer(no_resource(call, leader.desired(), name));
  return found;
}

// Adds to `changes` those that store a changed resource and a revision for its history.
void add_revision(const election::Catalog& catalog, Revision revision,
                  std::vector<election::CatalogChange>& changes) {
  std::ranges::move(revise(catalog, {std::move(revision)}), std::back_inserter(changes));
}

DesiredResource expand_changed(const DesiredResource& before, const Resource& changed) {
  return make_desired(std::make_shared<const Resource>(changed), before.type, before.outputs);
}

// Adds to `row` what it would do to store `after`.
void add_preview(const DesiredResource& before, const DesiredResource& after,
                 const ClusterState& cluster, ChangeRow& row) {
  const Difference found = difference(&before, after, cluster);
  row.set_before(std::to_string(before.resource->revision));
  append(*row.mutable_details(), found.details);
  append(*row.mutable_effects(), found.effects);
  if (found.is_disruptive) row.set_disruptive(true);
}

// Completes the row of a deletion, and adds what an undelete needs to `changes`. Returns the
// response that refuses the deletion, or none.
std::optional<ApiResponse> review_deletion(const Call& call, Leader& leader,
                                           const DesiredResource& stored, ChangeRow& row,
                                           std::vector<election::CatalogChange>& changes) {
  const std::string& name = call.target.name;
  if (call.target.purge && !call.request.identity.resources.empty())
    return failure(403, "a limited token may not purge " + name, "delete it without purge");
  if (call.target.planned && *call.target.planned != std::to_string(stored.resource->revision))
    return refused(name + " has changed since it was read; nothing was changed", {},
                   "see: agentctl describe --history " + name);
  const ClusterState cluster = leader.cluster();
  const DeletionOrder order{call.request.user, leader.wall_seconds(),
                            leader.upcoming_incarnation()};
  const DataReview data(cluster, leader.backups().records(), order.now);
  if (auto refusal = data.review(stored, nullptr, call.request.identity, row)) return refusal;
  if (call.target.purge) return std::nullopt;
  if (auto refusal = refuse_deletion_without_undo(cluster, stored)) return refusal;
  changes.append_range(record_deletion(stored, order, cluster, call.cluster.committed(), row));
  return std::nullopt;
}

std::optional<ApiResponse> refuse_expired(const Leader& leader, const Resource& resource) {
  const std::string expired = describe_expiry(resource, leader.wall_seconds());
  if (expired.empty()) return std::nullopt;
  return refused(resource.name.value + " " + expired, {},
                 "change or remove `expires` in its manifest, and apply that");
}

std::optional<ApiResponse> refuse_unchecked_original(Leader& leader, const Resource& before,
                                                     const Resource& after) {
  if (after.imported_from.empty()) return std::nullopt;
  const std::string why = reconciler::find_unchecked_original(before, after, leader.cluster());
  if (why.empty()) return std::nullopt;
  return refused(why, {});
}

// Returns what the open jobs mean for a command that sets the resource's state. None refuses that.
std::vector<std::string> warn_of_jobs(const Leader& leader, const DesiredResource& stored,
                                      Ensure wanted) {
  const Resource& resource = *stored.resource;
  Intent intent{.resource = resource.name.value};
  if (wanted == Ensure::absent && resource.ensure != Ensure::absent) intent.uses = Use::deletes;
  if (wanted == Ensure::stopped && resource.ensure == Ensure::running)
    intent.uses = Use::interrupts;
  const auto holds_it = [&](const auto& entry) {
    return entry.second.resource() == resource.name.value &&
           !leader.jobs().claim_of(entry.second).held().empty();
  };
  if (wanted == Ensure::running && (resource.ensure == Ensure::stopped ||
                                    std::ranges::any_of(leader.jobs().records(), holds_it)))
    intent.uses = Use::starts;
  return meet_open_jobs({intent}, leader.jobs().records()).value();
}

// Nothing is expanded or planned, so that even the most costly resource can be stopped and deleted.
void set_ensure(const Call& call, Leader& leader, Ensure wanted) {
  const ResourceName name{call.target.name};
  if (refuses_quarantined(call, leader)) return;
  const DesiredResource* found = leader.desired().find_declared(name);
  std::vector<election::CatalogChange> changes;
  if (wanted == Ensure::absent) changes = leader.desired().settlement_changes(name);
  if (found == nullptr) {
    // An undeclared resource may have VMs or disks from before a recovery.
    // (rule 22: bootstrap and recovery)
    if (changes.empty() ||
        std::ranges::count(leader.kept_after_recovery(), name, &Kept::resource) == 0) {
      return call.answer(no_resource(call, leader.desired(), name));
    }
    // A tool that deletes what it has declared must not remove them by accident.
    if (!call.target.undeclared) {
      return call.answer(
          not_found(name.value + " is not declared, but has VMs from before a recovery",
                    "to remove them, run: agentctl delete " + name.value));
    }
    return write_changes(call, std::move(changes),
                         accepted_answer(name.value, ChangeKind::removed));
  }
  Resource resource = *found->resource;
  if (resource.ensure == Ensure::absent && wanted != Ensure::absent) {
    return call.answer(
        refused(resource.name.value + " is being deleted", {},
                "to bring it back with its data, run: agentctl undelete " + name.value));
  }
  if (wanted == Ensure::stopped && resource.ensure == Ensure::running) {
    if (auto refusal = refuse_end_of_only_copy(leader.cluster(), *found))
      return call.answer(*refusal);
  }
  if (wanted == Ensure::running) {
    if (auto refusal = refuse_expired(leader, resource)) return call.answer(*refusal);
  }
  // The new revision keeps the resource stopped when the cluster is back from its shutdown.
  const bool would_start = std::ranges::count(leader.desired().stopped_by_shutdown(), name) > 0;
  std::set<InstanceName> starting;  // A start includes the instances that were stopped one by one.
  for (const Instance& instance : found->instances) {
    if (wanted != Ensure::running || !leader.desired().stopped_instances().contains(instance.name))
      continue;
    starting.insert(instance.name);
    changes.push_back({instance_stop_key(instance.name), std::nullopt});
  }
  const bool is_same =
      resource.ensure == wanted && !would_start && (resource.purge || !call.target.purge);
  const JobRecords& jobs = leader.jobs().records();
  const auto withdrawn = wanted == Ensure::stopped ? withdraw_starts(name.value, jobs)
                                                   : std::vector<election::CatalogChange>{};
  changes.append_range(withdrawn);
  const bool is_unchanged = is_same && starting.empty() && withdrawn.empty();
  ApplyAnswer accepted =
      accepted_answer(name.value, is_unchanged               ? ChangeKind::unchanged
                                  : wanted == Ensure::absent ? ChangeKind::removed
                                                             : ChangeKind::changed);
  append(*accepted.mutable_warnings(), warn_of_jobs(leader, *found, wanted));
  if (is_unchanged) return call.reply(accepted);
  if (wanted == Ensure::running && !leader.desired().maintenance().drained.empty()) {
    const auto left = disks_on_drained_hosts(leader.cluster(), resource.name, starting);
    if (!left.empty()) return call.answer(would_lose_disks(left));
  }
  if (is_same) return write_changes(call, std::move(changes), accepted);
  resource.ensure = wanted;
  resource.purge = call.target.purge;
  if (wanted == Ensure::absent && call.cluster.committed().entries.contains(manifest_key(name)))
    changes.push_back({manifest_key(name), std::nullopt});
  if (auto refusal = refuse_unchecked_original(leader, *found->resource, resource))
    return call.answer(*refusal);
  if (wanted == Ensure::absent) {
    if (auto refusal = review_deletion(call, leader, *found, *accepted.mutable_changes(0), changes))
      return call.answer(*refusal);
  }
  const std::string what = wanted == Ensure::stopped   ? "stopped"
                           : wanted == Ensure::running ? "started"
                                                       : "deleted";
  const BuiltInAttribute& ensure = *find_built_in("ensure");
  std::vector<std::string> details;
  if (found->resource->ensure != wanted)
    details.push_back("ensure: " + ensure.print(*found->resource) + " -> " +
                      ensure.print(resource));
  add_revision(call.cluster.committed(),
               {0, wall_clock(), call.request.user, what, details, std::move(resource)}, changes);
  write_changes(call, std::move(changes), accepted);
}

// Decides a request to scale, in a child process.
struct Scaling {
  ScaleRequest request;
  DesiredResource stored;
  ClusterState cluster;
  std::vector<election::CatalogChange> settlement;
  std::string user, time;
  bool measures_cost;
  Identity client;
  std::int64_t now;  // Seconds since 1970.
  JobRecords jobs;

  Verdict operator()(const election::Catalog& catalog) const {
    const Resource& before = *stored.resource;
    const ResourceName& name = before.name;
    Resource resource = before;
    const auto& roles = request.roles();
    std::vector<std::string> errors =
        cierzo::scale(resource, *stored.type, {roles.begin(), roles.end()}, loads_of(cluster, name),
                      cloud_instances(cluster, name));
    if (before.ensure == Ensure::absent) errors = {name.value + " is being deleted"};
    const bool has_unknown_role = std::ranges::any_of(
        roles, [&](const auto& role) { return !before.roles.contains(RoleName{role.first}); });
    if (!errors.empty())
      return failure(has_unknown_role ? 404 : 409, "nothing was changed", {}, errors);
    const DesiredResource after = expand_changed(stored, resource);
    const auto grows = [&](const auto& role) {
      return wanted_count(resource, role.first) > wanted_count(before, role.first);
    };
    if (measures_cost && std::ranges::any_of(before.roles, grows)) {
      const std::string cost = find_excessive_cost(cluster, {after});
      if (!cost.empty()) return refused("nothing was changed", {cost});
    }
    const bool same = resource == before;
    ApplyAnswer accepted =
        accepted_answer(resource.name.value, same ? ChangeKind::unchanged : ChangeKind::changed);
    accepted.mutable_changes(0)->set_ensure(desired_state(before.ensure));
    for (const auto& [role, spec] : before.roles) {
      if (!spec.autoscale || roles.count(role.value) == 0) continue;
      const AutoscalePolicy& policy = *spec.autoscale;
      accepted.add_warnings(name.value + "." + role.value +
                            " is autoscaled, so this number is temporary: the policy can scale out "
                            "at once, and scale in after " +
                            format_duration(policy.scale_in_delay) +
                            ". To keep a number, set min and max to it in the manifest");
    }
    ChangeRow& row = *accepted.mutable_changes(0);
    if (request.dry_run()) add_preview(stored, after, cluster, row);
    const BackupRecords backups = read_backup_records(catalog);
    auto refusal = DataReview(cluster, backups, now).review(stored, &after, client, row);
    const bool is_confirmed = request.dry_run() || (request.confirm() && !request.unconfirmed());
    if (!refusal && !is_confirmed) refusal = refuse_unconfirmed({row});
    if (refusal) return *refusal;
    const JobMeeting met = meet_open_jobs(intents_of_change(stored, after, cluster, false), jobs);
    if (!met) return met.error();
    append(*accepted.mutable_warnings(), *met);
    if (row.has_undo()) {
      row.set_undo("agentctl scale " + name.value);
      for (const auto& [role, spec] : before.roles) {
        if (wanted_count(resource, role) < wanted_count(before, role))
          *row.mutable_undo() +=
              " " + role.value + "=" + std::to_string(wanted_count(before, role));
      }
    }
    Verdict verdict(ApiResponse{200, to_json(accepted)});
    if (same || request.dry_run()) return verdict;
    verdict.changes = settlement;
    verdict.also_read = {job_key({})};
    std::ranges::move(adopt_recovered_snapshots(stored, cluster, now),
                      std::back_inserter(verdict.changes));
    add_revision(catalog,
                 {0, time, user, "scaled", difference(&stored, after).details, std::move(resource)},
                 verdict.changes);
    return verdict;
  }
};

}  // namespace

void stop_alone(const Call& call, Leader& leader, const DesiredResource& desired,
                const InstanceName& name, std::vector<election::CatalogChange>& changes) {
  if (!find_lone_vm(desired)) {
    // A restore lifts the stop of an earlier one, but not that of a user.
    const std::string by = value_or(leader.desired().stopped_instances(), name, call.request.user);
    changes.push_back(
        {instance_stop_key(name), is_stopped_without_data(by) ? call.request.user : by});
    return;
  }
  changes.append_range(withdraw_starts(desired.resource->name.value, leader.jobs().records()));
  Resource stopped = *desired.resource;
  std::vector<std::string> details;
  if (std::exchange(stopped.ensure, Ensure::stopped) == Ensure::running) {
    details.push_back("ensure: running -> stopped");
  } else if (std::ranges::count(leader.desired().stopped_by_shutdown(), stopped.name) == 0) {
    return;  // After a cluster shutdown, only a new revision keeps the resource stopped.
  }
  add_revision(call.cluster.committed(),
               {0, wall_clock(), call.request.user, "stopped", details, std::move(stopped)},
               changes);
}

std::optional<ApiResponse> start_alone(const Call& call, Leader& leader,
                                       const DesiredResource& desired, const InstanceName& name,
                                       std::vector<election::CatalogChange>& changes) {
  changes.push_back({instance_stop_key(name), std::nullopt});
  if (desired.resource->ensure == Ensure::running) return std::nullopt;
  // The new revision would keep the other VMs stopped when the cluster is back.
  if (leader.desired().maintenance().cluster_shutdown)
    return refused("the cluster is shut down", {}, "first run: agentctl cluster shutdown --cancel");
  Resource started = *desired.resource;
  started.ensure = Ensure::running;
  if (auto refusal = refuse_expired(leader, started)) return refusal;
  if (auto refusal = refuse_unchecked_original(leader, *desired.resource, started)) return refusal;
  for (const Instance& other : desired.instances) {
    if (other.name != name && !leader.desired().stopped_instances().contains(other.name))
      changes.push_back({instance_stop_key(other.name), call.request.user});
  }
  add_revision(call.cluster.committed(),
               {0,
                wall_clock(),
                call.request.user,
                "started for " + name.value,
                {"ensure: stopped -> running"},
                std::move(started)},
               changes);
  return std::nullopt;
}

// The response is an ApplyRequest that changes nothing.
void get_resource(const Call& call, Leader& leader) {
  const DesiredResource* found = find_resource(call, leader);
  if (found == nullptr) return;
  answer_computed(call, Lane::status, [resource = found->resource, type = found->type] {
    Declarations stored;
    stored.resources.push_back(hide_secrets(*resource));
    stored.types[resource->type_digest] = type->files;
    return ApiResponse{200, to_json(to_request(stored))};
  });
}

void stop_resource(const Call& call, Leader& leader) { set_ensure(call, leader, Ensure::stopped); }
void start_resource(const Call& call, Leader& leader) { set_ensure(call, leader, Ensure::running); }
void delete_resource(const Call& call, Leader& leader) { set_ensure(call, leader, Ensure::absent); }

void plan_deletion(const Call& call, Leader&) {
  const auto prepare = [call](Leader& leader) -> Decide {
    const ResourceName name{call.target.name};
    if (!leader.desired().find_declared(name) &&
        std::ranges::count(leader.kept_after_recovery(), name, &Kept::resource) > 0) {
      PlanView view;
      ChangeRow& row = *view.add_changes() = change_row(name.value, ChangeKind::removed);
      row.add_effects("The VMs from before the recovery will be removed, and their disks retained");
      call.reply(view);
      return nullptr;
    }
    const DesiredResource* found = find_resource(call, leader);
    if (found == nullptr) return nullptr;
    ChangeRow reviewed;
    std::vector<election::CatalogChange> unused;
    if (auto refusal = review_deletion(call, leader, *found, reviewed, unused)) {
      call.answer(*refusal);
      return nullptr;
    }
    return [stored = *found, cluster = leader.cluster(), purge = call.target.purge, reviewed,
            warnings = warn_of_jobs(leader, *found, Ensure::absent)](const election::Catalog&) {
      Resource resource = *stored.resource;
      resource.ensure = Ensure::absent;
      resource.purge = purge;
      PlanView view;
      ChangeRow& row = *view.add_changes() = change_row(resource.name.value, ChangeKind::removed);
      const DesiredResource deleted =
          stored.is_outline
              ? make_quarantine_outline(std::make_shared<const Resource>(resource), stored.type,
                                        stored.outputs, cluster.disk_records)
              : expand_changed(stored, resource);
      add_preview(stored, deleted, cluster, row);
      row.MergeFrom(reviewed);
      append(*view.mutable_warnings(), warnings);
      return ApiResponse{200, to_json(view)};
    };
  };
  decide_in_child(call, {Lane::preview, call.executor.now() + planning_limit, prepare});
}

void scale_resource(const Call& call, Leader&, const ScaleRequest& request) {
  const auto prepare = [call, request](Leader& leader) -> Decide {
    const DesiredResource* found = find_resource(call, leader);
    if (found == nullptr) return nullptr;
    return Scaling{request,
                   *found,
                   leader.cluster(),
                   leader.desired().settlement_changes(found->resource->name),
                   call.request.user,
                   wall_clock(),
                   call.may_fork,
                   call.request.identity,
                   leader.wall_seconds(),
                   leader.jobs().records()};
  };
  decide_in_child(call, {Lane::change, call.executor.now() + planning_limit, prepare});
}

// Resets the circuit breakers, and ends a quarantine. The request is stored and the planner acts on
// it, so that it survives a change of leader.
void retry_resource(const Call& call, Leader& leader, const RetryRequest& request) {
  const ResourceName name{call.target.name};
  const InstanceName only{request.instance()};
  const DesiredResource* found = find_resource(call, leader);
  if (found == nullptr) return;
  const auto& instances = found->instances;
  if (!only.value.empty() && std::ranges::count(instances, only, &Instance::name) == 0) {
    const std::string names = manifests::join(
        instances, ", ", [](const Instance& candidate) { return candidate.name.value; });
    return call.answer(
        not_found(name.value + " has no instance " + only.value, "its instances are: " + names));
  }
  ApplyAnswer accepted = accepted_answer();
  std::vector<election::CatalogChange> changes;
  if (leader.desired().quarantined().contains(name)) {
    *accepted.add_changes() = change_row(name.value, ChangeKind::reset);
    changes.push_back({quarantine_key(name), std::nullopt});
  }
  for (const CircuitBreaker& breaker : breakers_to_reset(leader.cluster(), name, only)) {
    *accepted.add_changes() =
        change_row(breaker.instance.value + " " + breaker.role.value, ChangeKind::reset);
    changes.push_back({breaker_key({breaker.instance, breaker.role}), encode_record(breaker)});
  }
  for (const Instance& instance : instances) {
    if (!request.freeze() || (!only.value.empty() && instance.name != only) ||
        !leader.desired().stayed_frozen().contains(instance.name))
      continue;
    const auto is_still_frozen = [&](const Observed& vm) {
      return vm.name == instance.name && vm.left_frozen && vm.presence == Presence::present;
    };
    if (std::ranges::any_of(leader.cluster().observed, is_still_frozen)) {
      return call.answer(refused("the guest of " + instance.name.value + " is still frozen", {},
                                 "first run: agentctl reset " + instance.name.value));
    }
    *accepted.add_changes() = change_row(instance.name.value + " freeze", ChangeKind::reset);
    changes.push_back({stayed_frozen_key(instance.name), std::nullopt});
  }
  if (changes.empty()) {
    *accepted.add_changes() =
        change_row(only.value.empty() ? name.value : only.value, ChangeKind::unchanged);
  }
  write_changes(call, std::move(changes), accepted);
}

// The values of secret outputs are left out.
void get_outputs(const Call& call, Leader& leader) {
  const DesiredResource* found = find_resource(call, leader);
  if (found == nullptr) return;
  OutputsView view;
  for (const auto& [key, outputs] : found->outputs) {
    const RoleType* role = found->type->role(key.second);
    for (const auto& [output, value] : outputs) {
      // An output that the type no longer declares may have been a secret.
      const bool shown = role && !value_or(role->outputs, output, true);
      OutputRow& row = *view.add_outputs();
      row.set_instance(key.first.value);
      row.set_role(key.second.value);
      row.set_key(output);
      row.set_value(shown ? value : "");
      row.set_secret(!shown);
    }
  }
  call.reply(view);
}

void get_history(const Call& call) {
  answer_computed(call, Lane::status,
                  [name = call.target.name, catalog = call.cluster.committed(),
                   may_read_scripts = call.request.identity.role >= Role::operating] {
                    const std::vector<Revision> revisions = history_of(catalog, {name});
                    if (revisions.empty()) {
                      return not_found("there is no history for " + name,
                                       "list the resources with: agentctl status");
                    }
                    HistoryView view;
                    for (const Revision& revision : revisions) {
                      RevisionRow& row = *view.add_revisions();
                      row.set_revision(revision.number);
                      row.set_created_at(revision.time);
                      row.set_user(revision.who);
                      row.set_change(revision.what);
                      append(*row.mutable_details(), revision.details);
                      if (may_read_scripts) append(*row.mutable_diff(), revision.diff);
                    }
                    return ApiResponse{200, to_json(view)};
                  });
}

}  // namespace cierzo::api
