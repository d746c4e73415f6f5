// agentctl retry NAME[/INSTANCE]: retries failed services now, from the first step of the restart
// policy.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_reset(Context& context, const std::string& name) {
  const std::size_t slash = name.find('/');
  api::RetryRequest request;
  if (slash != std::string::npos) request.set_instance(name.substr(slash + 1));
  const std::string path = resource_path(name.substr(0, slash)) + "/retry";
  const auto answer = api_post(context, path, request);
  return print_answer(context, answer, show_changes);
}

std::vector<Option> declare_reset(std::string& name) {
  return {resource_argument(name, "of the resource; /INSTANCE behind it: of one instance alone")
              .require()};
}

const Registration reset_subcommand(
    {180, "retry", "try again what has failed: closes its breakers, ends its waiting",
     "agentctl retry myweb/myweb-server-1"},
    declare_reset, run_reset);

}  // namespace
}  // namespace cierzo::ctl
