// The requests about one resource that the catalog has: stop, start, delete, scale, reset, outputs.
#include <algorithm>
#include <utility>

#include "agent/api/handlers/hosts_view.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/api/router.hpp"
#include "agent/proto/codec.hpp"
#include "agent/proto/json.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/reconciler/diff.hpp"

namespace cierzo {
namespace {

api::ApiResponse ok(const api::ApplyAnswer& accepted) { return {200, api::to_json(accepted)}; }

api::ApiResponse no_resource(const Desired& desired, const ResourceName& name) {
  std::string known;
  for (const auto& [other, resource] : desired.resources())
    known += (known.empty() ? "" : ", ") + other.value;
  return api::not_found(
      "there is no resource " + name.value,
      known.empty() ? "nothing was applied yet: agentctl apply FILE" : "the catalog has: " + known);
}

// Not declared, but there is something of it that the site's recovery has left alone. (rule 22)
bool is_kept(const Leader& leader, const ResourceName& name) {
  const auto& kept = leader.kept();
  return std::any_of(kept.begin(), kept.end(),
                     [&](const Kept& one) { return one.resource == name; });
}

}  // namespace

// stop, start and delete: one word of the resource changes.
void Requests::ensure(Leader& leader, const api::ApiRequest& request, const api::Target& target,
                      const api::Answer& answer) {
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(target.name);
  std::vector<election::CatalogChange> changes;
  if (target.route == api::Route::remove) changes = leader.desired().settling(target.name);
  if (found == resources.end()) {
    if (changes.empty() || !is_kept(leader, target.name)) {
      return answer(no_resource(leader.desired(), target.name));
    }
    return write(std::move(changes), accepted_answer(target.name.value, "removed"), answer);
  }
  Resource resource = *found->second.resource;
  Ensure wanted = Ensure::running;
  if (target.route == api::Route::stop) wanted = Ensure::stopped;
  if (target.route == api::Route::remove) wanted = Ensure::absent;
  if (resource.ensure == Ensure::absent && wanted != Ensure::absent) {
    return answer(api::refused(resource.name.value + " is being deleted", {},
                               "wait until it is gone, then apply its manifest"));
  }
  api::ApplyAnswer accepted = accepted_answer();
  if (resource.ensure == wanted) {
    *accepted.add_changes() = change_row(resource.name.value, "unchanged");
    return answer(ok(accepted));
  }
  if (wanted == Ensure::running && !leader.desired().upkeep().drained.empty()) {
    const auto left = left_on_drained(leader.cluster(), resource.name);
    if (!left.empty()) return answer(would_lose_disks(left));
  }
  resource.ensure = wanted;
  *accepted.add_changes() =
      change_row(resource.name.value, wanted == Ensure::absent ? "removed" : "changed");
  const std::string what = wanted == Ensure::stopped   ? "stopped"
                           : wanted == Ensure::running ? "started"
                                                       : "deleted";
  write_changed(found->second, std::move(resource), request.user, what, std::move(changes),
                std::move(accepted), answer);
}

void Requests::scale(Leader& leader, const api::ApiRequest& request, const api::Target& target,
                     const api::Answer& answer) {
  auto parsed = api::from_json<api::ScaleRequest>(request.body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(target.name);
  if (found == resources.end()) return answer(no_resource(leader.desired(), target.name));
  const Resource& before = *found->second.resource;
  Resource resource = before;
  const auto& roles = std::get<api::ScaleRequest>(parsed).roles();
  std::vector<std::string> mistakes =
      cierzo::scale(resource, *found->second.type, {roles.begin(), roles.end()},
                    loads_of(leader.cluster(), target.name));
  if (before.ensure == Ensure::absent) mistakes = {before.name.value + " is being deleted"};
  if (!mistakes.empty()) return answer(api::refused("nothing was changed", std::move(mistakes)));
  const DesiredResource scaled =
      make_desired(std::make_shared<const Resource>(resource), found->second.type);
  if (auto renamed = find_renamed_stateful(found->second, scaled, leader.cluster());
      !renamed.empty()) {
    return answer(
        api::refused("nothing was changed", std::move(renamed),
                     "to do it anyway, set count in the manifest: agentctl apply --new-disks"));
  }
  api::ApplyAnswer accepted = accepted_answer();
  const bool same = resource == before;
  *accepted.add_changes() = change_row(resource.name.value, same ? "unchanged" : "changed");
  if (same) return answer(ok(accepted));
  write_changed(found->second, std::move(resource), request.user, "scaled",
                leader.desired().settling(target.name), std::move(accepted), answer);
}

// What was counted against its roles is forgotten, so that each is tried again at once. The plan
// does it: what is written here outlives this leader.
void Requests::reset(Leader& leader, const api::Target& target, const std::string& body,
                     const api::Answer& answer) {
  auto parsed = api::from_json<api::ResetRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const InstanceName only{std::get<api::ResetRequest>(parsed).instance()};
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(target.name);
  if (found == resources.end()) return answer(no_resource(leader.desired(), target.name));
  const auto& instances = found->second.instances;
  const bool known =
      only.value.empty() || std::any_of(instances.begin(), instances.end(),
                                        [&](const Instance& one) { return one.name == only; });
  if (!known) {
    std::string names;
    for (const Instance& one : instances) names += (names.empty() ? "" : ", ") + one.name.value;
    return answer(
        api::not_found(target.name.value + " has no instance " + only.value, "it has: " + names));
  }
  api::ApplyAnswer accepted = accepted_answer();
  std::vector<election::CatalogChange> changes;
  for (const CircuitBreaker& breaker : breakers_to_reset(leader.cluster(), target.name, only)) {
    *accepted.add_changes() =
        change_row(breaker.instance.value + " " + breaker.role.value, "reset");
    changes.push_back({breaker_key({breaker.instance, breaker.role}), encode_breaker(breaker)});
  }
  if (changes.empty()) {
    *accepted.add_changes() =
        change_row(only.value.empty() ? target.name.value : only.value, "unchanged");
  }
  write(std::move(changes), std::move(accepted), answer);
}

// What its roles have said about themselves; of secrets, that there is one.
void Requests::outputs(Leader& leader, const api::Target& target, const api::Answer& answer) {
  const auto& resources = leader.desired().resources();
  const auto found = resources.find(target.name);
  if (found == resources.end()) return answer(no_resource(leader.desired(), target.name));
  api::OutputsView view;
  for (const auto& [key, outputs] : found->second.outputs) {
    const RoleType* role = found->second.type->role(key.second);
    for (const auto& [name, value] : outputs) {
      // What the type does not name any more may have been a secret.
      const auto declared =
          role ? role->outputs.find(name) : std::map<std::string, bool>::const_iterator{};
      const bool shown = role && declared != role->outputs.end() && !declared->second;
      api::OutputRow& row = *view.add_outputs();
      row.set_instance(key.first.value);
      row.set_role(key.second.value);
      row.set_key(name);
      row.set_value(shown ? value : "");
      row.set_secret(!shown);
    }
  }
  answer({200, api::to_json(view)});
}

}  // namespace cierzo
