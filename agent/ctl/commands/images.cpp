// agentctl images: which host has which image.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

int images(const Options& options, Terminal& terminal) {
  auto answer = ask_view<api::ImagesView>(options, "GET", "/v1/images");
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::ImagesView>(answer);
  print(options, terminal, view, show_images(view));
  return exit_done;
}

}  // namespace cierzo::ctl
