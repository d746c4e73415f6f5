// agentctl graph NAME: draws the roles and instances of a resource, as text or for Graphviz.
#include "agent/ctl/output/graph.hpp"
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_graph(Context& context, const std::string& name) {
  const auto view = api_get<api::DescribeView>(
      context, "/v1/describe/" + encode_path_segment(look_up_name(context, name).resource));
  if (view.kind() != "resource") {
    throw Refusal{
        exit_failed,
        name + (view.kind() == "host" ? " is a host" : " is an instance") + ", not a resource",
        "see: agentctl describe " + quote_argument(name)};
  }
  return print_answer(context, view,
                      context.output == Output::dot
                          ? to_dot(view)
                          : draw(view, {context.color, context.columns, true}));
}

const Registration graph_subcommand(
    {.name = "graph",
     .summary = "Draw the roles of a resource in start order",
     .description = R"(
`--output dot` prints the graph for Graphviz.
)",
     .examples = {"agentctl graph myweb --output dot | dot -Tsvg >myweb.svg"},
     .accepts_dot = true},
    declare_resource_name, run_graph);

}  // namespace
}  // namespace cierzo::ctl
