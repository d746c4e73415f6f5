// agentctl history NAME: shows the revisions of a resource.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

std::string show_history(const api::HistoryView& view) {
  std::vector<Row> rows;
  for (const api::RevisionRow& one : view.revisions()) {
    rows.push_back({{std::to_string(one.revision())}, {one.time()}, {one.user()}, {one.change()}});
    for (const std::string& detail : one.details()) rows.push_back({{detail}});
    for (const std::string& line : one.diff()) rows.push_back({{"  " + line}});
  }
  return table({{"REVISION"}, {"TIME"}, {"USER"}, {"CHANGE"}}, rows);
}

int run_history(Context& context, const std::string& name) {
  const auto answer = api_get<api::HistoryView>(
      context, resource_path(look_up_name(context, name).resource) + "/history");
  return print_answer(context, answer, show_history);
}

const Registration history_subcommand({.name = "history",
                                       .summary = "List the revisions of a resource",
                                       .description = R"(
Shows the time, user and changes of the last ten revisions.
)",
                                       .examples = {"agentctl history myweb"}},
                                      declare_resource_name, run_history);

}  // namespace
}  // namespace cierzo::ctl
