// Requests about one resource of the catalog.
#include <algorithm>
#include <iterator>
#include <utility>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/hosts_view.hpp"
#include "agent/api/route_table.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/clock.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/reconciler/diff.hpp"

namespace cierzo::api {
namespace {

ApiResponse no_resource(const Desired& desired, const ResourceName& name) {
  std::string known;
  for (const auto& [other, resource] : desired.resources())
    known += (known.empty() ? "" : ", ") + other.value;
  return not_found(
      "there is no resource " + name.value,
      known.empty() ? "nothing was applied yet: agentctl apply FILE" : "the catalog has: " + known);
}

// Returns whether an undeclared resource has VMs or disks from before a recovery. (rule 22)
bool is_kept(const Leader& leader, const ResourceName& name) {
  const auto& kept = leader.kept();
  return std::any_of(kept.begin(), kept.end(),
                     [&](const Kept& one) { return one.resource == name; });
}

// Writes a changed resource and a revision for its history, together with `changes`.
void write_resource(const Call& call, const DesiredResource& before, Resource changed,
                    const std::string& what, std::vector<election::CatalogChange> changes,
                    const ApplyAnswer& accepted) {
  const DesiredResource after =
      make_desired(std::make_shared<const Resource>(changed), before.type, before.outputs);
  auto noted =
      revise(call.cluster.committed(), {{0, wall_clock(), call.request.user, what,
                                         difference(&before, after).details, std::move(changed)}});
  changes.insert(changes.end(), std::make_move_iterator(noted.begin()),
                 std::make_move_iterator(noted.end()));
  write_changes(call, std::move(changes), accepted);
}

void set_ensure(const Call& call, Leader& leader, Ensure wanted) {
  const ResourceName name{call.target.name};
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(name);
  std::vector<election::CatalogChange> changes;
  if (wanted == Ensure::absent) changes = leader.desired().settling(name);
  if (found == resources.end()) {
    if (changes.empty() || !is_kept(leader, name)) {
      return call.answer(no_resource(leader.desired(), name));
    }
    return write_changes(call, std::move(changes),
                         accepted_answer(name.value, ChangeKind::removed));
  }
  Resource resource = *found->second.resource;
  if (resource.ensure == Ensure::absent && wanted != Ensure::absent) {
    return call.answer(refused(resource.name.value + " is being deleted", {},
                               "wait until it is gone, then apply its manifest"));
  }
  ApplyAnswer accepted = accepted_answer();
  if (resource.ensure == wanted) {
    *accepted.add_changes() = change_row(resource.name.value, ChangeKind::unchanged);
    return call.reply(accepted);
  }
  if (wanted == Ensure::running && !leader.desired().upkeep().drained.empty()) {
    const auto left = left_on_drained(leader.cluster(), resource.name);
    if (!left.empty()) return call.answer(would_lose_disks(left));
  }
  resource.ensure = wanted;
  *accepted.add_changes() = change_row(
      resource.name.value, wanted == Ensure::absent ? ChangeKind::removed : ChangeKind::changed);
  const std::string what = wanted == Ensure::stopped   ? "stopped"
                           : wanted == Ensure::running ? "started"
                                                       : "deleted";
  write_resource(call, found->second, std::move(resource), what, std::move(changes), accepted);
}

}  // namespace

void stop_resource(const Call& call, Leader& leader) { set_ensure(call, leader, Ensure::stopped); }
void start_resource(const Call& call, Leader& leader) { set_ensure(call, leader, Ensure::running); }
void delete_resource(const Call& call, Leader& leader) { set_ensure(call, leader, Ensure::absent); }

void scale_resource(const Call& call, Leader& leader, const ScaleRequest& request) {
  const ResourceName name{call.target.name};
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(name);
  if (found == resources.end()) return call.answer(no_resource(leader.desired(), name));
  const Resource& before = *found->second.resource;
  Resource resource = before;
  const auto& roles = request.roles();
  std::vector<std::string> mistakes =
      cierzo::scale(resource, *found->second.type, {roles.begin(), roles.end()},
                    loads_of(leader.cluster(), name));
  if (before.ensure == Ensure::absent) mistakes = {before.name.value + " is being deleted"};
  if (!mistakes.empty()) return call.answer(refused("nothing was changed", std::move(mistakes)));
  const DesiredResource scaled =
      make_desired(std::make_shared<const Resource>(resource), found->second.type);
  if (auto renamed = find_renamed_stateful(found->second, scaled, leader.cluster());
      !renamed.empty()) {
    return call.answer(
        refused("nothing was changed", std::move(renamed),
                "to do it anyway, set count in the manifest: agentctl apply --new-disks"));
  }
  ApplyAnswer accepted = accepted_answer();
  const bool same = resource == before;
  *accepted.add_changes() =
      change_row(resource.name.value, same ? ChangeKind::unchanged : ChangeKind::changed);
  if (same) return call.reply(accepted);
  write_resource(call, found->second, std::move(resource), "scaled",
                 leader.desired().settling(name), accepted);
}

// Resets the circuit breakers. The request is stored and the planner acts on it, so that it
// survives a change of leader.
void reset_resource(const Call& call, Leader& leader, const ResetRequest& request) {
  const ResourceName name{call.target.name};
  const InstanceName only{request.instance()};
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(name);
  if (found == resources.end()) return call.answer(no_resource(leader.desired(), name));
  const auto& instances = found->second.instances;
  const bool known =
      only.value.empty() || std::any_of(instances.begin(), instances.end(),
                                        [&](const Instance& one) { return one.name == only; });
  if (!known) {
    std::string names;
    for (const Instance& one : instances) names += (names.empty() ? "" : ", ") + one.name.value;
    return call.answer(
        not_found(name.value + " has no instance " + only.value, "it has: " + names));
  }
  ApplyAnswer accepted = accepted_answer();
  std::vector<election::CatalogChange> changes;
  for (const CircuitBreaker& breaker : breakers_to_reset(leader.cluster(), name, only)) {
    *accepted.add_changes() =
        change_row(breaker.instance.value + " " + breaker.role.value, ChangeKind::reset);
    changes.push_back({breaker_key({breaker.instance, breaker.role}), encode_breaker(breaker)});
  }
  if (changes.empty()) {
    *accepted.add_changes() =
        change_row(only.value.empty() ? name.value : only.value, ChangeKind::unchanged);
  }
  write_changes(call, std::move(changes), accepted);
}

// The values of secret outputs are left out.
void get_outputs(const Call& call, Leader& leader) {
  const ResourceName name{call.target.name};
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(name);
  if (found == resources.end()) return call.answer(no_resource(leader.desired(), name));
  OutputsView view;
  for (const auto& [key, outputs] : found->second.outputs) {
    const RoleType* role = found->second.type->role(key.second);
    for (const auto& [output, value] : outputs) {
      // An output that the type no longer declares may have been a secret.
      const auto declared =
          role ? role->outputs.find(output) : std::map<std::string, bool>::const_iterator{};
      const bool shown = role && declared != role->outputs.end() && !declared->second;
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
  const ResourceName name{call.target.name};
  const std::vector<Revision> revisions = history_of(call.cluster.committed(), name);
  if (revisions.empty()) {
    return call.answer(not_found("nothing is known of how " + name.value + " was changed",
                                 "see what there is: agentctl status"));
  }
  call.reply(history_view(revisions));
}

}  // namespace cierzo::api
