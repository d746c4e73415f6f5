// agentctl retry NAME[/INSTANCE]: retries failed services now, from the first step of the restart
// policy.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_retry(Context& context, const std::string& name) {
  const std::size_t slash = name.find('/');
  api::RetryRequest request;
  if (slash != std::string::npos) request.set_instance(name.substr(slash + 1));
  const std::string path = resource_path(name.substr(0, slash)) + "/retry";
  const auto answer = api_post(context, path, request);
  return print_answer(context, answer, show_changes);
}

std::vector<Option> declare_retry(std::string& name) {
  return {
      resource_argument(name, "Resource name, or RESOURCE/INSTANCE for one instance").require()};
}

const Registration retry_subcommand({.name = "retry",
                                     .summary = "Retry failed services now",
                                     .description = R"(
Closes their circuit breakers and resets the backoff. The restart policy begins
again at its first step.
)",
                                     .examples = {"agentctl retry myweb/myweb-server-1"}},
                                    declare_retry, run_retry);

}  // namespace
}  // namespace cierzo::ctl
