// agentctl images: shows which host has which image.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_images(Context& context) {
  const auto answer = api_get<api::ImagesView>(context, "/v1/images");
  return print_answer(context, answer, show_images);
}

const Registration images_subcommand({60, "images",
                                      "show which host has which image, and what is copied",
                                      "agentctl images"},
                                     run_images);

}  // namespace
}  // namespace cierzo::ctl
