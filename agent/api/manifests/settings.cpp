// The requests that read and change single settings of a resource. (docs/design/API.md)
#include "resources/schema/settings/settings.hpp"

#include <utility>

#include "agent/api/child.hpp"
#include "agent/api/manifests/record.hpp"
#include "agent/api/manifests/submit.hpp"
#include "agent/api/route_table.hpp"
#include "manifests/print.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/schema/settings/interface_list.hpp"

namespace cierzo::api {
namespace {

// Answers the call and returns null if the path names no resource with a manifest.
const DesiredResource* find_settable(const Call& call, const Leader& leader) {
  const DesiredResource* found = leader.desired().find_declared({call.target.name});
  if (found && has_manifest(*found->resource)) return found;
  call.answer(not_found("there is no resource " + call.target.name, "see: agentctl list"));
  return nullptr;
}

SettingsView settings_view(const Resource& resource, const Type& type) {
  SettingsView view;
  view.set_revision(resource.revision);
  const SettingTexts common = list_resource_settings(resource);
  view.mutable_values()->insert(common.begin(), common.end());
  const std::vector<Instance> vms = expand(resource, type);
  std::map<const Instance*, RoleSettingsRow*> deciding;  // The last role of a VM takes precedence.
  for (const RoleType& role : type.roles) {
    if (!resource.roles.contains(role.name)) continue;
    RoleSettingsRow& row = *view.add_roles();
    row.set_name(role.name.value);
    const SettingTexts own = list_role_settings(resource, role.name);
    row.mutable_values()->insert(own.begin(), own.end());
    const VmSettings vm = vm_settings_of({role.name}, resource);
    append(*row.mutable_volumes(), attachment_order(vm.volumes));
    append(*row.mutable_cdroms(), vm.cdroms);
    const manifests::Value interfaces = list_interfaces(resource.role(role.name).slots);
    if (const auto* list = interfaces.get<manifests::Array>())
      row.set_interface_count(static_cast<std::uint32_t>(list->size()));
    for (const Instance* instance : vms_of_role(resource, role.name, vms))
      deciding[instance] = &row;
  }
  for (const auto& [vm, row] : deciding) row->add_instances(vm->name.value);
  return view;
}

// Runs in the child process. Verdict::next is a WrittenManifest.
Verdict write_changed_manifest(const Resource& resource, const Type& type,
                               const SettingsRequest& request, const election::Catalog& catalog) {
  const ChangedSettings changed =
      change_settings(resource, type,
                      {{request.role()},
                       {request.values().begin(), request.values().end()},
                       {request.added().begin(), request.added().end()}});
  std::vector<FieldError> errors;
  for (const auto& [key, text] : changed.errors) errors.push_back({key, text});
  if (!errors.empty()) return invalid_fields(errors);
  WrittenManifest written;
  written.set_text(manifests::print_yaml({changed.declaration}));
  const auto places = locate_fields(written.text(), changed.keys);
  written.mutable_places()->insert(places.begin(), places.end());
  append(*written.mutable_warnings(), changed.warnings);
  const auto stored = decode_manifest(value_or(catalog.entries, manifest_key(resource.name)));
  if (changed.differs && stored && stored->text.contains('#') &&
      stored->digest == declaration_digest(resource, type)) {
    written.add_warnings("the stored manifest of " + resource.name.value +
                         " loses its comments; only a change of its text keeps them");
  }
  Verdict verdict(ApiResponse{200, {}});
  verdict.next = written.SerializeAsString();
  return verdict;
}

// The manifest is written from one revision, and is admitted only over that revision.
void submit_settings(Call call, const Leader& leader, const SettingsRequest& request,
                     bool dry_run) {
  const DesiredResource* found = find_settable(call, leader);
  if (found == nullptr) return;
  const std::string &name = call.target.name, revision = std::to_string(found->resource->revision);
  if (call.target.planned.value_or(revision) != revision) {
    return call.answer(invalid_fields(
        {{"planned", name + " has changed since it was read, and now has revision " + revision}},
        "look at the change, and try again; see: agentctl describe --history " + name, 409));
  }
  call.target.planned = revision;
  const Time give_up = call.executor.now() + planning_limit;
  const Decide write = [resource = found->resource, type = found->type,
                        request](const election::Catalog& catalog) {
    return write_changed_manifest(*resource, *type, request, catalog);
  };
  const auto submit = [call, dry_run, give_up, type = found->type](Leader&, Verdict verdict) {
    if (verdict.response.status != 200) return call.answer(std::move(verdict.response));
    WrittenManifest written;
    written.ParseFromString(verdict.next);
    Call next = call;
    next.request.body = written.text();
    next.answer =
        with_field_errors(call.answer, {written.places().begin(), written.places().end()});
    submit_manifest(
        std::move(next), dry_run,
        GeneratedManifest{give_up, type, {written.warnings().begin(), written.warnings().end()}});
  };
  decide_in_child(call, {dry_run ? Lane::preview : Lane::change, give_up,
                         [write](Leader&) { return write; }, submit});
}

}  // namespace

// Only a child process may expand a quarantined resource, so it can be changed but not read here.
void get_settings(const Call& call, Leader& leader) {
  const DesiredResource* found = find_settable(call, leader);
  if (found == nullptr) return;
  if (const std::string& name = call.target.name; leader.desired().quarantined().contains({name}))
    return call.answer(refused(name + " is quarantined", {}, "see: agentctl status " + name));
  answer_computed_as_leader(call, Lane::status, call.executor.now() + planning_limit,
                            [resource = found->resource, type = found->type] {
                              return to_json(settings_view(*resource, *type));
                            });
}

void plan_settings(const Call& call, Leader& leader, const SettingsRequest& request) {
  submit_settings(call, leader, request, true);
}

void apply_settings(const Call& call, Leader& leader, const SettingsRequest& request) {
  submit_settings(call, leader, request, false);
}

}  // namespace cierzo::api
