#include "tests/simulation/cluster/applied.hpp"

#include <optional>
#include <utility>

#include <fstream>
#include <iterator>

#include "agent/proto/json.hpp"
#include "manifests/parse.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/identity.hpp"
#include "resources/desired/renaming.hpp"
#include "resources/model/instance.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_loader.hpp"
#include "resources/storage/records.hpp"
#include "tests/support/api_messages.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::simulation {
namespace {

// Returns the built-in types and those of the system tests.
const std::map<std::string, Type>& known_types() {
  static const TypesRead read =
      load_types({source_path("resources/types"), source_path("tests/system/types")});
  return read.types;
}

void add_names(const Resource& resource, const Type& type, Applied& to) {
  std::set<InstanceName>& names = to.declared[resource.name.value];
  for (const Instance& instance : expand(resource, type)) {
    names.insert(instance.name);
    if (has_local_data(instance)) to.stateful.insert(instance.name);
  }
  for (const auto& [role, spec] : resource.roles) {
    if (!spec.autoscale && !spec.overflows()) continue;
    for (const Slot& slot : spec.slots)
      to.autoscaled.insert(instance_name(resource.name, role, slot));
  }
}

Applied read(const std::string& manifest) {
  Applied made;
  const auto parsed = manifests::parse(manifest, "simulated.yaml");
  std::vector<manifests::Diagnostic> found = parsed.diagnostics;
  Declarations request;
  for (const manifests::Declaration& declaration : parsed.declarations) {
    const Type& type = known_types().at(declaration.type);
    ResourceRead read =
        read_resource(declaration, type, [](const std::string& path, std::string& error) {
          std::ifstream in(source_path("tests/scenarios/manifests/") + path);
          error = "there is no such file among the scenarios";
          if (!in) return std::optional<std::string>();
          return std::optional(std::string(std::istreambuf_iterator<char>(in), {}));
        });
    found.insert(found.end(), read.diagnostics.begin(), read.diagnostics.end());
    if (!read.resource) continue;
    const Type& own = read.own_type ? *read.own_type : type;
    add_names(*read.resource, own, made);
    made.resources.push_back(make_desired(std::make_shared<const Resource>(*read.resource),
                                          std::make_shared<const Type>(own)));
    request.types[own.digest] = own.files;
    request.resources.push_back(std::move(*read.resource));
  }
  for (const auto& error : found) {
    if (error.severity == manifests::Severity::error) made.errors.push_back(to_string(error));
  }
  made.body = test::json(request);
  return made;
}

}  // namespace

const Applied& applied(const std::string& manifest) {
  static std::map<std::string, Applied> known;
  const auto found = known.find(manifest);
  return found != known.end() ? found->second
                              : known.emplace(manifest, read(manifest)).first->second;
}

Applied with_stored_names(const Applied& asked, const ClusterState& cluster) {
  Applied made{asked.body, {}, {}, {}, asked.errors, {}};
  for (const DesiredResource& desired : asked.resources) {
    Resource resource = *desired.resource;
    const DesiredResource* stored = cluster.find_desired(resource.name);
    if (stored == nullptr) stored = cluster.find_desired(resource.renamed_from);
    ClusterState renamed = cluster;
    std::vector<std::string> ignored;
    for (DesiredResource& other : renamed.desired) {
      if (stored && other.resource == stored->resource)
        other = under_new_names(other, find_rename(*other.resource, resource, ignored));
    }
    IdentityScope scope(renamed);
    ignored = assign_identities(resource, *desired.type, renamed.find_desired(resource.name), scope,
                                false);
    add_names(resource, *desired.type, made);
  }
  return made;
}

}  // namespace cierzo::simulation
