// Generates and serves the descriptions of the API and of manifests.
#include <algorithm>
#include <map>
#include <utility>

#include "agent/api/route_table.hpp"
#include "agent/proto/json_schema.hpp"
#include "manifests/ascii.hpp"
#include "resources/common/json_value.hpp"
#include "resources/common/stability.hpp"
#include "resources/schema/export/json_schema.hpp"
#include "resources/schema/type_loader.hpp"

namespace cierzo::api {
namespace {
namespace openapi {

using manifests::Value;

Value content(std::string_view body, MessageSchemas& schemas) {
  if (body.contains('/')) return json_object({{body, json_object({})}});
  return json_object(
      {{"application/json", json_object({{"schema", add_message_schema(body, schemas)}})}});
}

Value parameters(const Route& route) {
  manifests::Array all;
  for (std::size_t open = route.path.find('{'); open != route.path.npos;
       open = route.path.find('{', open + 1)) {
    all.push_back(
        json_object({{"name", route.path.substr(open + 1, route.path.find('}', open) - open - 1)},
                     {"in", "path"},
                     {"required", true},
                     {"schema", json_object({{"type", "string"}})}}));
  }
  for (const QueryParameter& parameter : query_parameters(route.query)) {
    all.push_back(json_object({{"name", parameter.name},
                               {"in", "query"},
                               {"description", parameter.summary},
                               {"schema", json_object({{"type", parameter.type}})}}));
  }
  return {std::move(all)};
}

// "POST /v1/resources/{resource}/stop" becomes "post_v1_resources_resource_stop".
std::string operation_id(const std::string& method, std::string_view path) {
  std::string id = method;
  for (const char c : path) {
    if (c != '{' && c != '}') id += manifests::is_lower(c) || manifests::is_digit(c) ? c : '_';
  }
  return id;
}

Value operation(const Route& route, const std::string& method, MessageSchemas& schemas) {
  const std::string_view request = route.handler.request.name();
  const auto response = [&](const char* description, std::string_view body) {
    return json_object({{"description", description}, {"content", content(body, schemas)}});
  };
  Value made = json_object(
      {{"operationId", operation_id(method, route.path)},
       {"summary", route.summary},
       {"description", route.role == Role::none
                           ? "Requires no role."
                           : "Requires the role " + role_name(route.role) + "."},
       {"x-stability", stability_name(stability_of(InterfaceKind::route, route.name()))},
       {"parameters", parameters(route)},
       {"responses", json_object({{"200", response("Success.", route.handler.response.name())},
                                  {"default", response("An error.", "ErrorView")}})}});
  if (request.empty() || route.has_request_in_target()) return made;
  Value accepted = content(request, schemas);
  if (request == "ManifestRequest")
    set_member(accepted, "text/plain",
               json_object({{"schema", json_object({{"type", "string"}})}}));
  set_member(made, "requestBody", json_object({{"content", std::move(accepted)}}));
  return made;
}

manifests::Hash to_members(std::map<std::string, Value> values) {
  manifests::Hash members;
  for (auto& [name, value] : values) members.push_back({name, std::move(value)});
  return members;
}

}  // namespace openapi

std::string openapi_document() {
  MessageSchemas schemas;
  std::map<std::string, manifests::Value> paths;
  for (const Route& route : route_table) {
    std::string method(route.method);
    const std::string path(route.path);
    for (char& c : method) c = static_cast<char>(c - 'A' + 'a');
    set_member(paths.try_emplace(path, json_object({})).first->second, method,
               openapi::operation(route, method, schemas));
  }
  const auto bearer = json_object({{"type", "http"}, {"scheme", "bearer"}});
  return print_json(json_object(
      {{"openapi", "3.1.0"},
       {"info", json_object({{"title", "Cierzo"},
                             {"version", CIERZO_VERSION},
                             {"description",
                              "A request with an unknown field is refused. Later versions may add "
                              "fields and values to a response."}})},
       {"security", json_array({json_object({{"token", manifests::Array{}}}), json_object({})})},
       {"paths", openapi::to_members(std::move(paths))},
       {"components", json_object({{"schemas", openapi::to_members(std::move(schemas))},
                                   {"securitySchemes", json_object({{"token", bearer}})}})}}));
}

}  // namespace

void get_openapi(const Call& call) {
  answer_computed(call, Lane::preview, [] { return ApiResponse{200, openapi_document()}; });
}

void get_manifest_schema(const Call& call) {
  answer_from_files(call, [roots = call.host.config().types] {
    return print_json(manifest_schema(load_types(roots).types));
  });
}

}  // namespace cierzo::api
