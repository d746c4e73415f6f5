#include "agent/api/type_list.hpp"

#include "agent/proto/api.pb.h"
#include "resources/schema/type_loader.hpp"

namespace cierzo {
namespace {

std::string count_of(const RoleType& role) {
  const std::string least = std::to_string(role.least);
  if (!role.most) return least + "..";
  return *role.most == role.least ? least : least + ".." + std::to_string(*role.most);
}

}  // namespace

api::TypesView types_view(const std::vector<std::string>& directories) {
  const TypesRead read = load_types(directories);
  api::TypesView view;
  for (const auto& [name, type] : read.types) {
    api::TypeRow& row = *view.add_types();
    row.set_name(name);
    row.set_summary(type.summary);
    row.set_digest(type.digest);
    for (const RoleType& role : type.roles) {
      api::RoleRow& made = *row.add_roles();
      made.set_name(role.name.value);
      made.set_count(count_of(role));
      for (const RoleName& after : role.after) made.add_after(after.value);
    }
    if (type.roles_in_manifest) {
      api::RoleRow& any = *row.add_roles();
      any.set_name("(defined in the manifest)");
      any.set_count("0..");
    }
    for (const auto& [attribute, kind] : type.attributes) {
      row.add_attributes(attribute + (kind.required ? "*" : ""));
    }
  }
  for (const manifests::Diagnostic& problem : read.diagnostics) {
    api::TypeRow& row = *view.add_types();
    row.set_name(problem.at.file);
    row.set_summary("invalid type: " + to_string(problem));
  }
  return view;
}

}  // namespace cierzo
