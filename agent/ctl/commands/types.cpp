// agentctl type list: lists the types that the agent knows. Without an agent it lists the types on
// this host, which validate and apply use.
#include "agent/api/type_list.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/subcommand.hpp"

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {
namespace {

std::string show_types(const api::TypesView& view) {
  std::vector<Row> rows;
  for (const api::TypeRow& type : view.types()) {
    std::vector<std::string> roles;
    for (const api::RoleRow& role : type.roles()) roles.push_back(role.name() + " " + role.count());
    rows.push_back({{type.name()}, {type.summary()}});
    rows.push_back({{"roles: " + join(roles, ", ")}});
    if (!type.attributes().empty()) {
      rows.push_back({{"attributes: " + join(type.attributes(), ", ")}});
    }
  }
  return table({{"TYPE"}, {"SUMMARY"}}, rows);
}

int run_types(Context& context) {
  auto answer = ask_view<api::TypesView>(context, "GET", "/v1/types");
  if (const auto* refusal = std::get_if<Refusal>(&answer)) {
    if (refusal->exit != exit_unreachable) throw *refusal;
    context.err << refusal->message << "; showing the types installed on this host\n";
    answer = types_view(type_roots(context));
  }
  return print_answer(context, value_or_throw(answer), show_types);
}

const Registration type_group({.name = "type", .summary = "Show the resource types"});

const Registration types_subcommand({.name = "type list",
                                     .summary = "List the resource types",
                                     .description = R"(
Shows the roles and attributes of each type. Without an agent it lists the types
installed on this host.
)",
                                     .examples = {"agentctl type list"}},
                                    run_types);

}  // namespace
}  // namespace cierzo::ctl
