// Plans and applies declarations, and exports them.
#include <algorithm>
#include <map>
#include <utility>

#include "agent/api/handlers/admission.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/labs.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/backups_view.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/clock.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/desired/expand.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/reconciler/rebalance.hpp"

namespace cierzo::api {
namespace {

// Returns the resource's backup history without its lineage if the change empties backed-up disks.
// Their backups must not displace the earlier ones.
std::optional<backup::History> end_lineage(Leader& leader, const DesiredResource& after,
                                           bool new_disks) {
  const auto& histories = leader.backups().records().histories;
  const auto found = histories.find(after.resource->name.value);
  if (found == histories.end()) return std::nullopt;
  const auto before = leader.desired().resources().find(after.resource->name);
  if (before != leader.desired().resources().end() &&
      !replaces_backed_up_disks(leader.cluster(), before->second, after, new_disks))
    return std::nullopt;
  backup::History history = found->second;
  history.clear_lineage();
  return history;
}

// Returns whether one of its VMs needs an SSH key that the resource does not have.
bool lacks_ssh_key(const Resource& resource, const Type& type) {
  const auto all = expand(resource, type);
  return std::any_of(all.begin(), all.end(), [](const Instance& one) {
    return !one.ssh.user.empty() && one.ssh.key.empty() && one.network != NetworkBy::cloud_init;
  });
}

// Adds the requested revisions to the declared resources, with the current secrets. Returns an
// error for each revision that cannot be restored.
std::vector<std::string> add_rollbacks(Declarations& request, const election::Catalog& catalog,
                                       const Desired& desired) {
  std::vector<std::string> errors;
  for (auto& [name, number] : request.rollback) {
    const auto now = desired.resources().find(ResourceName{name});
    const bool known = now != desired.resources().end();
    const std::vector<Revision> all = history_of(catalog, ResourceName{name});
    const std::uint32_t current = known         ? now->second.resource->revision
                                  : all.empty() ? 0
                                                : all.front().number;
    const auto found = std::find_if(all.begin(), all.end(), [&](const Revision& one) {
      if (number != 0) return one.number == number;
      // A deletion is skipped, because restoring it would delete the resource and its disks again.
      return one.number < current && one.resource.ensure != Ensure::absent;
    });
    if (found == all.end()) {
      errors.push_back(name + ": " +
                       (number == 0
                            ? "there is no earlier revision"
                            : "revision " + std::to_string(number) + " is not in the history") +
                       "; see: agentctl history " + name);
      continue;
    }
    number = found->number;
    Resource resource = found->resource;
    if (known) copy_secrets(*now->second.resource, resource);
    const auto type = desired.type(resource.type_digest);
    if (type && lacks_ssh_key(resource, *type)) {
      errors.push_back(name +
                       ": the history does not store the ssh_key; apply the manifest instead");
      continue;
    }
    request.resources.push_back(std::move(resource));
  }
  return errors;
}

std::string revision_change(const Declarations& request, const ChangeRow& row) {
  const auto back = request.rollback.find(row.name());
  if (back == request.rollback.end()) return word(row.change());
  return "rolled back to " + std::to_string(back->second);
}

// Warns of placement rules and failover capacity in the cluster as it will be after the change.
void add_cluster_warnings(const Leader& leader, Declared& made) {
  ClusterState cluster = leader.cluster(made.resources);
  for (const std::string& broken : affinity_violations(cluster)) {
    made.warnings.push_back(broken + "; to fix it, run: agentctl rebalance");
  }
  for (const DesiredResource& desired : made.resources) {
    std::string missing = missing_repository(leader, *desired.resource);
    if (!missing.empty()) made.warnings.push_back(std::move(missing));
  }
  add_seat_warnings(cluster, made.resources, made.warnings);
  std::string lacking = missing_failover_capacity(std::move(cluster)).text;
  if (!lacking.empty()) made.warnings.push_back(std::move(lacking));
}

// Adds the rollbacks to `requested`, and checks the whole against the cluster.
Declared admit(const Call& call, const Leader& leader, Declarations& requested) {
  auto errors = add_rollbacks(requested, call.cluster.committed(), leader.desired());
  std::vector<std::string> warnings;
  admit_labs(requested, leader.desired(), leader.wall_seconds(), errors, warnings);
  Declared made = declared(requested, leader.desired(), call.cluster.addresses(), leader.cluster(),
                           [&call] { return call.host.random_secret(); });
  made.errors.insert(made.errors.begin(), errors.begin(), errors.end());
  made.warnings.insert(made.warnings.begin(), warnings.begin(), warnings.end());
  return made;
}

}  // namespace

// Only the hosts' reports reveal that two names denote one disk, so plan and apply wait for them.
bool probe_external_disks(const Call& call, Leader& leader) {
  if (call.request.body.empty()) return false;
  const auto parsed = read_declarations(call.request.body);
  const auto* request = std::get_if<Declarations>(&parsed);
  return request != nullptr && leader.probe_storage(storage_to_probe(*request, leader.desired()));
}

void plan_changes(const Call& call, Leader& leader, const Declarations& declarations) {
  Declared request;
  if (!call.request.body.empty()) {
    Declarations requested = declarations;
    request = admit(call, leader, requested);
  }
  if (!request.errors.empty()) {
    return call.answer(refused("the manifest was rejected", std::move(request.errors)));
  }
  const ClusterState cluster = leader.cluster(request.resources);
  PlanView view = plan_view(cierzo::plan(cluster), call.cluster.hosts());
  add_lab_capacity(cluster, request.resources, view);
  add_cluster_warnings(leader, request);
  append(*view.mutable_warnings(), request.warnings);
  append(*view.mutable_changes(), request.changes);
  call.reply(view);
}

void apply_changes(const Call& call, Leader& leader, const Declarations& declarations) {
  Declarations requested = declarations;
  Declared made = admit(call, leader, requested);
  if (!made.errors.empty()) {
    return call.answer(refused("nothing was changed", std::move(made.errors)));
  }
  std::map<std::string, std::optional<std::string>> values;
  std::vector<Revision> changed;
  for (std::size_t i = 0; i < made.resources.size(); ++i) {
    const Resource& resource = *made.resources[i].resource;
    const ChangeRow& row = made.changes[i];
    for (auto& change : leader.desired().settlement_changes(resource.name)) {
      values[change.key] = std::move(change.value);
    }
    if (row.change() == ChangeKind::unchanged) continue;
    if (resource.ensure == Ensure::running && !leader.desired().maintenance().drained.empty()) {
      const auto left = disks_on_drained_hosts(leader.cluster(), resource.name);
      if (!left.empty()) return call.answer(would_lose_disks(left));
    }
    if (const auto history = end_lineage(leader, made.resources[i], requested.new_disks))
      values[backup_history_key(resource.name.value)] = history->SerializeAsString();
    changed.push_back({0,
                       wall_clock(),
                       call.request.user,
                       revision_change(requested, row),
                       {row.details().begin(), row.details().end()},
                       resource});
    if (const auto files = made.type_files.find(resource.type_digest);
        files != made.type_files.end() && !leader.desired().type(resource.type_digest)) {
      values[type_key(resource.type_digest)] = encode_type_files(files->second);
    }
  }
  if (!changed.empty()) {
    for (auto& change : revise(call.cluster.committed(), std::move(changed))) {
      values[change.key] = std::move(change.value);
    }
  }
  std::vector<election::CatalogChange> changes;
  for (auto& [key, value] : values) changes.push_back({key, std::move(value)});
  add_cluster_warnings(leader, made);
  ApplyAnswer accepted = accepted_answer();
  append(*accepted.mutable_warnings(), made.warnings);
  append(*accepted.mutable_changes(), made.changes);
  write_changes(call, std::move(changes), accepted);
}

// The export is complete or refused, because an unreadable entry could not be imported again.
void export_catalog(const Call& call, Leader& leader) {
  if (!leader.desired().errors().empty()) {
    return call.answer(refused(
        "this version of the agent cannot read the whole catalog", leader.desired().errors(),
        "export it with the version that wrote it, or apply these resources again"));
  }
  CatalogExport view;
  view.set_format(catalog_export_format);
  view.set_time(wall_clock());
  view.set_software(CIERZO_VERSION);
  const election::Members members = call.cluster.members();
  for (const election::Member& member : members.all()) {
    HostChange& added = *view.add_hosts();
    added.set_action("add");
    added.set_name(member.name);
    added.set_id(member.id.value);
    added.set_address(manifests::join(member.addresses(), ","));
    added.set_key(member.key);
    added.set_voter(member.voter ? "yes" : "no");
    added.set_witness(member.witness);
  }
  Declarations all;
  for (const auto& [name, desired] : leader.desired().resources()) {
    if (desired.resource->ensure == Ensure::absent) continue;  // It is being deleted.
    Resource resource = *desired.resource;
    resource.leaving.clear();
    all.types[resource.type_digest] = desired.type->files;
    all.resources.push_back(std::move(resource));
  }
  *view.mutable_declared() = to_request(all);
  call.reply(view);
}

}  // namespace cierzo::api
