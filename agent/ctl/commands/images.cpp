// agentctl image list: shows which host has which image.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_images(Context& context) {
  const auto answer = api_get<api::ImagesView>(context, "/v1/images");
  return print_answer(context, answer, show_images);
}

const Registration images_subcommand({.name = "image list",
                                      .summary = "List the guest images on each host",
                                      .description = R"(
Shows sizes, checksums and copies in progress. Cierzo copies an image to other
hosts when they need it.
)",
                                      .examples = {"agentctl image list"}},
                                     run_images);

}  // namespace
}  // namespace cierzo::ctl
