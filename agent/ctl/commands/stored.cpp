#include "agent/ctl/commands/stored.hpp"

#include <algorithm>
#include <iterator>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "resources/desired/stateful_changes.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo::ctl {
namespace {

Type sent_type(const Declarations& request, const Resource& resource) {
  for (const auto& [name, files] : request.types) {
    TypeRead read = read_type(files, name);
    if (read.type && read.type->digest == resource.type_digest) return std::move(*read.type);
  }
  throw Refusal{exit_failed, "cannot read the type of " + resource.name.value,
                "compare the versions with: agentctl version"};
}

}  // namespace

StoredResource fetch_resource(const Context& context, const std::string& name) {
  std::string error;
  const auto read =
      read_declarations(api_get<api::ApplyRequest>(context, resource_path(name)), error);
  if (!read || read->resources.size() != 1) {
    throw Refusal{exit_failed, "cannot read the declaration of " + name + ": " + error,
                  "compare the versions with: agentctl version"};
  }
  return {read->resources.front(), sent_type(*read, read->resources.front())};
}

Option keep_disks_option(bool& keep_disks) {
  return Option("--keep-disks", &keep_disks,
                "Refuse to delete a resource, or to discard a disk of a stateful VM")
      .exclude({"--new-disks"});
}

std::map<std::string, std::string> require_disks_kept(const Context& context,
                                                      const Declarations& request) {
  const auto status = get_leader_status(context);
  std::vector<std::string> errors;
  std::map<std::string, std::string> revisions;
  for (const Resource& declared : request.resources) {
    revisions[declared.name.value] = "";
    const std::string name = stored_name(status, declared);
    if (name.empty()) {
      // A recovered cluster can have disks of a resource that its catalog lacks.
      // (rule 22: bootstrap and recovery)
      if (declared.ensure != Ensure::absent) continue;
      errors.push_back(declared.type + "." + declared.name.value +
                       ": `ensure: absent` deletes disks; remove the declaration");
      continue;
    }
    const StoredResource stored = fetch_resource(context, name);
    revisions[declared.name.value] = std::to_string(stored.resource.revision);
    std::ranges::move(
        find_discarded_disks(stored.resource, stored.type, declared, sent_type(request, declared)),
        std::back_inserter(errors));
  }
  if (errors.empty()) return revisions;
  throw Refusal{
      exit_failed, "the change would delete disks; nothing was changed",
      "check the roles and addresses for a typo. To confirm the change, set delete_disks => "
      "true in Puppet, or omit agentctl's --keep-disks",
      errors};
}

}  // namespace cierzo::ctl
