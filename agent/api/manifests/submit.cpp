#include "agent/api/manifests/submit.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "agent/api/child.hpp"
#include "agent/api/manifests/parser.hpp"
#include "agent/api/route_table.hpp"
#include "agent/proto/diagnostic.hpp"
#include "manifests/parse.hpp"

namespace cierzo::api {
namespace {

// An error without a position is about the manifest as a whole.
DiagnosticRow diagnostic_row(const std::string& error) {
  DiagnosticRow row = parse_diagnostic(error);
  if (row.file().empty()) row.set_file(manifest_file_name);
  return row;
}

// Adds the positions in a value. `field` is that of the nearest path above it that has one.
void add_field_places(const manifests::Entry& entry, const std::string& prefix, std::string field,
                      const FieldsByPath& fields, std::map<std::string, std::string>& places) {
  const std::string path = prefix + entry.key;
  field = value_or(fields, path, field);
  if (!field.empty()) places[to_string(entry.at)] = places[to_string(entry.value.at)] = field;
  if (const auto* hash = entry.value.get<manifests::Hash>()) {
    for (const manifests::Entry& inner : *hash)
      add_field_places(inner, path + ".", field, fields, places);
  } else if (const auto* array = entry.value.get<manifests::Array>()) {
    std::size_t index = 0;
    for (const manifests::Value& element : *array)
      add_field_places({std::to_string(index++), element, element.at}, path + ".", field, fields,
                       places);
  }
}

// The path comes first, because a missing value has only the position of the mapping around it.
FieldError find_error_field(const std::string& error,
                            const std::map<std::string, std::string>& places) {
  const DiagnosticRow row = diagnostic_row(error);
  const std::string &text = row.message(), resource = value_or(places, "");
  const std::string position = std::to_string(row.line()) + ":" + std::to_string(row.column());
  const std::string field = row.file() == manifest_file_name ? value_or(places, position) : "";
  const std::size_t colon = text.find(": ");
  const std::string path = text.substr(0, colon);
  if (colon == text.npos || !(path + ".").starts_with(resource + ".")) return {field, text};
  const std::string rest = text.substr(colon + 2);
  if (const std::string* named = find_value(places, path)) return {*named, rest};
  // The path is needed if there is no field, or if the field is a mapping above it.
  bool needs_path = field.empty();
  for (std::size_t dot = resource.size(); (dot = path.find('.', dot + 1)) != path.npos;)
    needs_path = needs_path || value_or(places, path.substr(0, dot)) == field;
  return {field, needs_path && path != resource ? text.substr(resource.size() + 1) : rest};
}

}  // namespace

std::string author_of(const ApiRequest& request) {
  return request.identity.token.empty() ? request.user : request.identity.token;
}

void submit_manifest(Call call, bool dry_run, const std::optional<GeneratedManifest>& generated) {
  if (call.target.keep_disks && call.target.new_disks)
    return call.answer(usage("the parameters keep_disks and new_disks exclude each other"));
  const Time give_up = generated ? generated->give_up : call.executor.now() + planning_limit;
  const auto parsed = std::make_shared<std::variant<ParsedManifest, ApiResponse>>();
  std::function<void()> parse = [parsed, body = std::exchange(call.request.body, {}),
                                 name = call.target.name, roots = call.host.config().types,
                                 type = generated ? generated->type : nullptr] {
    *parsed = parse_manifest_request(body, name, roots, type.get());
  };
  const auto admit = [call, parsed, dry_run, give_up, generated](Leader&) {
    if (const auto* refusal = std::get_if<ApiResponse>(parsed.get())) return call.answer(*refusal);
    auto& [declarations, source] = std::get<ParsedManifest>(*parsed);
    const Target& target = call.target;
    declarations.unconfirmed = !dry_run && !target.confirm;
    declarations.new_disks = target.new_disks;
    declarations.allow_restart = target.allow_restart;
    declarations.defer_restart = target.defer_restart;
    if (target.planned)
      declarations.planned[declarations.resources.front().name.value] = *target.planned;
    source.keep_disks = target.keep_disks;
    source.manifest.author = author_of(call.request);
    source.is_generated = generated.has_value();
    if (generated) {
      for (std::string& text : source.warnings) {
        text = diagnostic_row(text).message();
        if (constexpr std::string_view label = "warning: "; text.starts_with(label))
          text.erase(0, label.size());
      }
      std::ranges::copy(generated->warnings, std::back_inserter(source.warnings));
    }
    admit_manifest(call, std::move(declarations), std::move(source), dry_run, give_up);
  };
  run_blocking(call, child_strand(dry_run ? Lane::preview : Lane::change), std::move(parse),
               on_same_leader(call, give_up, admit));
}

Answer with_diagnostics(Answer answer) {
  return [answer = std::move(answer)](ApiResponse response) {
    ErrorView view;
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

std::map<std::string, std::string> locate_fields(const std::string& manifest,
                                                 const FieldsByPath& fields) {
  const manifests::Parsed parsed = manifests::parse_yaml(manifest, "");
  if (parsed.declarations.empty()) return {};
  const manifests::Declaration& declaration = parsed.declarations.front();
  const std::string resource = declaration.type + "." + declaration.title;
  std::map<std::string, std::string> places;
  for (const auto& [path, field] : fields)
    places[resource + (path.empty() ? "" : ".") + path] = field;
  for (const manifests::Entry& entry : declaration.attributes)
    add_field_places(entry, "", "", fields, places);
  places[""] = resource;
  return places;
}

Answer with_field_errors(Answer answer, std::map<std::string, std::string> places) {
  return [answer = std::move(answer), places = std::move(places)](ApiResponse response) {
    ErrorView view;
    if (response.status == 200 || parse_json(response.body, view) || view.errors().empty() ||
        !view.diagnostics().empty()) {
      return answer(std::move(response));
    }
    std::vector<FieldError> errors;
    for (const std::string& error : view.errors())
      errors.push_back(find_error_field(error, places));
    answer(invalid_fields(errors, view.hint(), response.status));
  };
}

}  // namespace cierzo::api
