// agentctl outputs NAME: shows the outputs that the roles of a resource have published.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

std::string show_outputs(const api::OutputsView& view) {
  if (view.outputs().empty()) return "there are no outputs\n";
  std::vector<Row> rows;
  for (const api::OutputRow& output : view.outputs()) {
    rows.push_back({{output.instance()},
                    {output.role()},
                    {output.key()},
                    {output.secret() ? "(secret)" : output.value()}});
  }
  return table({{"INSTANCE"}, {"ROLE"}, {"KEY"}, {"VALUE"}}, rows);
}

int run_outputs(Context& context, const std::string& name) {
  const Named named = look_up_name(context, name);
  auto answer = api_get<api::OutputsView>(context, resource_path(named.resource) + "/outputs");
  erase_rows(*answer.mutable_outputs(), [&](const api::OutputRow& row) {
    return !named.instance.empty() && row.instance() != named.instance;
  });
  return print_answer(context, answer, show_outputs);
}

const Registration outputs_subcommand(
    {.name = "outputs",
     .summary = "Show the values that the roles of a resource publish",
     .description = R"(
Secret values are hidden.
)",
     .examples = {"agentctl outputs myweb"}},
    declare_resource_name, run_outputs);

}  // namespace
}  // namespace cierzo::ctl
