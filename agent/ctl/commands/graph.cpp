// agentctl graph NAME: draws the roles and instances of a resource, as text or for Graphviz.
#include "agent/ctl/output/graph.hpp"
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_graph(Context& context, const std::string& name) {
  const auto view =
      api_get<api::DescribeView>(context, "/v1/describe/" + encode_path_segment(name));
  if (view.kind() != "resource") {
    throw Refusal{
        exit_failed,
        name + " is no resource but " + (view.kind() == "host" ? "a " : "an ") + view.kind(),
        "see: agentctl describe " + quote_argument(name)};
  }
  print(context, view,
        context.output == Output::dot ? to_dot(view)
                                      : draw(view, {context.color, context.columns, true}));
  return exit_done;
}

std::vector<Option> declare_graph(std::string& name) { return {resource_argument(name).require()}; }

const Registration graph_subcommand(
    {.position = 270,
     .name = "graph",
     .help = "draw a resource: its roles in order, its instances and how they are",
     .example = "agentctl graph myweb --output dot | dot -Tsvg >myweb.svg",
     .accepts_dot = true},
    declare_graph, run_graph);

}  // namespace
}  // namespace cierzo::ctl
