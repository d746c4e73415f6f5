// The requests that change what is declared, or look at how it was changed: plan, apply, history,
// backup.
#include <algorithm>
#include <map>
#include <utility>

#include "agent/api/handlers/admission.hpp"
#include "agent/api/handlers/hosts_view.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/api/router.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/proto/codec.hpp"
#include "agent/proto/json.hpp"
#include "agent/runtime/clock.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/reconciler/rebalance.hpp"

namespace cierzo {
namespace {

// Nobody could get into some of its VMs.
bool lacks_ssh_key(const Resource& resource, const Type& type) {
  const auto all = expand(resource, type);
  return std::any_of(all.begin(), all.end(), [](const Instance& one) {
    return !one.ssh.user.empty() && one.ssh.key.empty() && one.network != NetworkBy::cloud_init;
  });
}

// Puts the revisions that are asked for among what is declared, with the secrets of today. What
// cannot be gone back to is a mistake.
std::vector<std::string> go_back(Declarations& request, const election::Catalog& catalog,
                                 const Desired& desired) {
  std::vector<std::string> mistakes;
  for (auto& [name, number] : request.rollback) {
    const auto now = desired.resources().find(ResourceName{name});
    const bool known = now != desired.resources().end();
    const std::vector<Revision> all = history_of(catalog, ResourceName{name});
    const std::uint32_t current = known         ? now->second.resource->revision
                                  : all.empty() ? 0
                                                : all.front().number;
    const auto found = std::find_if(all.begin(), all.end(), [&](const Revision& one) {
      if (number != 0) return one.number == number;
      // That it was deleted once is nothing to go back to: it would be again, with its disks.
      return one.number < current && one.resource.ensure != Ensure::absent;
    });
    if (found == all.end()) {
      mistakes.push_back(name + ": " +
                         (number == 0 ? "there is nothing before what it is now"
                                      : "revision " + std::to_string(number) + " is not kept") +
                         "; see: agentctl history " + name);
      continue;
    }
    number = found->number;
    Resource resource = found->resource;
    if (known) copy_secrets(*now->second.resource, resource);
    const auto type = desired.type(resource.type_digest);
    if (type && lacks_ssh_key(resource, *type)) {
      mistakes.push_back(name + ": its ssh_key is not kept: apply its manifest");
      continue;
    }
    request.resources.push_back(std::move(resource));
  }
  return mistakes;
}

std::string what_of(const Declarations& request, const api::ChangeRow& row) {
  const auto back = request.rollback.find(row.name());
  if (back == request.rollback.end()) return row.change();
  return "rolled back to " + std::to_string(back->second);
}

// Warns of placement rules and failover capacity in the cluster as it will be after the change.
void warn_of_cluster(const Leader& leader, Declared& made) {
  ClusterState cluster = leader.cluster(made.resources);
  for (const std::string& broken : broken_rules(cluster)) {
    made.warnings.push_back(broken + "; to mend it: agentctl rebalance");
  }
  std::string lacking = missing_failover_capacity(std::move(cluster)).text;
  if (!lacking.empty()) made.warnings.push_back(std::move(lacking));
}

}  // namespace

void Requests::plan(Leader& leader, const std::string& body, const api::Answer& answer) {
  Declared request;
  if (!body.empty()) {
    auto parsed = read_declarations(body);
    if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
      return answer(api::usage("the request cannot be read: " + error->text));
    }
    auto& asked = std::get<Declarations>(parsed);
    auto mistakes = go_back(asked, hooks_.catalog(), leader.desired());
    request = declared(asked, leader.desired(), hooks_.addresses(), leader.cluster(),
                       hooks_.fresh_secret);
    request.mistakes.insert(request.mistakes.begin(), mistakes.begin(), mistakes.end());
  }
  if (!request.mistakes.empty()) {
    return answer(api::refused("this cannot be planned", std::move(request.mistakes)));
  }
  api::PlanView view =
      plan_view(cierzo::plan(leader.cluster(request.resources)), hooks_.host_facts());
  warn_of_cluster(leader, request);
  api::append(*view.mutable_warnings(), request.warnings);
  api::append(*view.mutable_changes(), request.changes);
  answer({200, api::to_json(view)});
}

void Requests::apply(Leader& leader, const api::ApiRequest& request, const api::Answer& answer) {
  auto parsed = read_declarations(request.body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  auto& asked = std::get<Declarations>(parsed);
  auto mistakes = go_back(asked, hooks_.catalog(), leader.desired());
  Declared made =
      declared(asked, leader.desired(), hooks_.addresses(), leader.cluster(), hooks_.fresh_secret);
  made.mistakes.insert(made.mistakes.begin(), mistakes.begin(), mistakes.end());
  if (!made.mistakes.empty()) {
    return answer(api::refused("nothing was changed", std::move(made.mistakes)));
  }
  std::map<std::string, std::optional<std::string>> values;
  std::vector<Revision> changed;
  for (std::size_t i = 0; i < made.resources.size(); ++i) {
    const Resource& resource = *made.resources[i].resource;
    const api::ChangeRow& row = made.changes[i];
    for (auto& change : leader.desired().settling(resource.name)) {
      values[change.key] = std::move(change.value);
    }
    if (row.change() == "unchanged") continue;
    if (resource.ensure == Ensure::running && !leader.desired().upkeep().drained.empty()) {
      const auto left = left_on_drained(leader.cluster(), resource.name);
      if (!left.empty()) return answer(would_lose_disks(left));
    }
    changed.push_back({0,
                       wall_clock(),
                       request.user,
                       what_of(asked, row),
                       {row.details().begin(), row.details().end()},
                       resource});
    if (const auto files = made.type_files.find(resource.type_digest);
        files != made.type_files.end() && !leader.desired().type(resource.type_digest)) {
      values[type_key(resource.type_digest)] = encode_type_files(files->second);
    }
  }
  if (!changed.empty()) {
    for (auto& change : revise(hooks_.catalog(), std::move(changed))) {
      values[change.key] = std::move(change.value);
    }
  }
  std::vector<election::CatalogChange> changes;
  for (auto& [key, value] : values) changes.push_back({key, std::move(value)});
  warn_of_cluster(leader, made);
  api::ApplyAnswer accepted = accepted_answer();
  api::append(*accepted.mutable_warnings(), made.warnings);
  api::append(*accepted.mutable_changes(), made.changes);
  write(std::move(changes), std::move(accepted), answer);
}

void Requests::write_changed(const DesiredResource& before, Resource changed,
                             const std::string& who, const std::string& what,
                             std::vector<election::CatalogChange> changes,
                             api::ApplyAnswer accepted, const api::Answer& answer) {
  const DesiredResource after =
      make_desired(std::make_shared<const Resource>(changed), before.type, before.outputs);
  auto noted = revise(hooks_.catalog(), {{0, wall_clock(), who, what,
                                          difference(&before, after).details, std::move(changed)}});
  changes.insert(changes.end(), std::make_move_iterator(noted.begin()),
                 std::make_move_iterator(noted.end()));
  write(std::move(changes), std::move(accepted), answer);
}

void Requests::history(const api::Target& target, const api::Answer& answer) {
  const std::vector<Revision> revisions = history_of(hooks_.catalog(), target.name);
  if (revisions.empty()) {
    return answer(api::not_found("nothing is known of how " + target.name.value + " was changed",
                                 "see what there is: agentctl status"));
  }
  answer({200, api::to_json(history_view(revisions))});
}

// All or nothing: what this version cannot read it could not give back.
void Requests::backup(Leader& leader, const api::Answer& answer) {
  if (!leader.desired().mistakes().empty()) {
    return answer(api::refused("not all of the catalog can be read by this version",
                               leader.desired().mistakes(),
                               "ask an agent of the version that wrote it, or apply these anew"));
  }
  api::BackupView view;
  view.set_format(api::backup_format);
  view.set_time(wall_clock());
  view.set_software(software_);
  const election::Members members = hooks_.members();
  for (const election::Member& member : members.all()) {
    api::HostChange& added = *view.add_hosts();
    added.set_action("add");
    added.set_name(member.name);
    added.set_id(member.id.value);
    added.set_address(member.address);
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
  answer({200, api::to_json(view)});
}

}  // namespace cierzo
