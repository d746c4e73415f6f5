// The requests that take and return manifest text. (docs/design/API.md)
#include <memory>
#include <utility>

#include "agent/api/access/scope.hpp"
#include "agent/api/child.hpp"
#include "agent/api/manifests/parser.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/status_view.hpp"
#include "manifests/number.hpp"

namespace cierzo::api {
namespace {

// Splits "FILE:LINE:COLUMN: TEXT". Any other error is about the manifest as a whole.
DiagnosticRow diagnostic_row(const std::string& error) {
  DiagnosticRow row;
  row.set_file(manifest_file_name);
  row.set_message(error);
  const std::size_t end = error.find(": ");
  if (end == error.npos) return row;
  const std::size_t second = end == 0 ? error.npos : error.rfind(':', end - 1);
  if (second == error.npos || second == 0) return row;
  const std::size_t first = error.rfind(':', second - 1);
  if (first == error.npos) return row;
  const auto number = [&](std::size_t after, std::size_t before) {
    return manifests::parse_number<std::uint32_t>(error.substr(after + 1, before - after - 1));
  };
  const auto line = number(first, second), column = number(second, end);
  if (!line || !column) return row;
  row.set_file(error.substr(0, first));
  row.set_line(*line);
  row.set_column(*column);
  row.set_message(error.substr(end + 2));
  return row;
}

// Returns an Answer that turns each ErrorView into a ManifestErrorView.
Answer with_diagnostics(Answer answer) {
  return [answer = std::move(answer)](ApiResponse response) {
    ManifestErrorView view;
    if (response.status == 200 || parse_json(response.body, view))
      return answer(std::move(response));
    for (const std::string& error : view.errors()) *view.add_diagnostics() = diagnostic_row(error);
    if (response.status == 409 && view.hint().empty()) {
      view.set_hint(
          "where an error names --new-disks or --allow-restart, add the query parameter "
          "new_disks=true or allow_restart=true");
    }
    answer({response.status, to_json(view)});
  };
}

std::string author_of(const ApiRequest& request) {
  return request.identity.token.empty() ? request.user : request.identity.token;
}

void submit_manifest(Call call, bool dry_run) {
  call.answer = with_diagnostics(std::move(call.answer));
  if (call.target.keep_disks && call.target.new_disks)
    return call.answer(usage("the parameters keep_disks and new_disks exclude each other"));
  const Time give_up = call.executor.now() + planning_limit;
  const auto parsed = std::make_shared<std::variant<ParsedManifest, ApiResponse>>();
  std::function<void()> parse = [parsed, body = std::exchange(call.request.body, {}),
                                 name = call.target.name, roots = call.host.config().types] {
    *parsed = parse_manifest_request(body, name, roots);
  };
  const auto admit = [call, parsed, dry_run, give_up](Leader&) {
    if (const auto* refusal = std::get_if<ApiResponse>(parsed.get())) return call.answer(*refusal);
    auto& [declarations, source] = std::get<ParsedManifest>(*parsed);
    const Target& target = call.target;
    declarations.new_disks = target.new_disks;
    declarations.allow_restart = target.allow_restart;
    if (target.planned)
      declarations.planned[declarations.resources.front().name.value] = *target.planned;
    source.keep_disks = target.keep_disks;
    source.manifest.author = author_of(call.request);
    admit_manifest(call, std::move(declarations), std::move(source), dry_run, give_up);
  };
  call.executor.offload(
      child_strand(dry_run ? Lane::preview : Lane::change), planning_limit, std::move(parse),
      call.guard([call, admit, give_up, term = call.cluster.leader_term()](CallEnd end) {
        if (end == CallEnd::returned) return resume_on_leader(call, term, give_up, admit);
        call.answer(end == CallEnd::threw ? report_bug(call.target.route, "an exception")
                                          : too_busy());
      }));
}

// A resource that is being deleted has none, and neither has the VM of an image build.
bool has_manifest(const Resource& resource) {
  return resource.ensure != Ensure::absent && !resource.temporary;
}

ApiResponse no_manifest(const std::string& name) {
  return not_found("there is no manifest " + name, "list them with: GET /v1/manifests");
}

ManifestView manifest_view(const Resource& resource, const Type& type, const std::string& record,
                           const Identity& identity, const std::string& author) {
  ManifestView view;
  view.set_name(resource.name.value);
  view.set_type(resource.type);
  view.set_revision(resource.revision);
  const auto stored = decode_manifest(record);
  if (!stored || stored->digest != declaration_digest(resource, type)) {
    view.set_origin(ManifestOrigin::generated);
  } else if (stored->may_have_secrets && identity.role != Role::admin && stored->author != author) {
    view.set_origin(ManifestOrigin::redacted);
  } else {
    view.set_origin(ManifestOrigin::stored);
    view.set_manifest(stored->text);
    view.mutable_files()->insert(stored->files.begin(), stored->files.end());
    return view;
  }
  view.set_manifest(generate_manifest(resource, type));
  return view;
}

}  // namespace

void plan_manifest(const Call& call, Leader*) { submit_manifest(call, true); }
void put_manifest(const Call& call, Leader*) { submit_manifest(call, false); }

void list_manifests(const Call& call, Leader& leader) {
  ManifestsView view;
  for (const auto& [name, desired] : leader.desired().declared()) {
    const Resource& resource = *desired.resource;
    if (!has_manifest(resource) || !is_in_scope(call.request.identity, name.value)) continue;
    ManifestRow& row = *view.add_manifests();
    row.set_name(name.value);
    row.set_type(resource.type);
    row.set_revision(resource.revision);
    row.set_ensure(desired_state(resource.ensure));
  }
  call.reply(view);
}

void get_manifest(const Call& call, Leader& leader) {
  const ResourceName name{call.target.name};
  const DesiredResource* found = leader.desired().find_declared(name);
  if (found == nullptr || !has_manifest(*found->resource))
    return call.answer(no_manifest(name.value));
  std::string record = value_or(call.cluster.committed().entries, manifest_key(name));
  reply_aside(call, leader, Lane::status, call.executor.now() + planning_limit,
              [resource = found->resource, type = found->type, record = std::move(record),
               identity = call.request.identity, author = author_of(call.request)] {
                return to_json(manifest_view(*resource, *type, record, identity, author));
              });
}

void delete_manifest(const Call& call, Leader& leader) {
  const std::string& name = call.target.name;
  const DesiredResource* found = leader.desired().find_declared({name});
  // The undeclared VMs that a recovery has kept are deleted only by `agentctl delete`. (rule 22)
  if (found == nullptr || !has_manifest(*found->resource)) return call.answer(no_manifest(name));
  if (call.target.planned && *call.target.planned != std::to_string(found->resource->revision)) {
    return call.answer(refused(name + " has changed since it was read; nothing was changed", {},
                               "see: agentctl history " + name));
  }
  delete_resource(call, leader);
}

}  // namespace cierzo::api
