// What `agentctl image import` and `image build` share: they create a job on this host, upload its
// input and wait for its result.
#pragma once
#include <string>
#include <vector>

#include "agent/ctl/wait.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::ctl {

// `kind` is "import" or "build". The job gets `input`, and then the content of `files`. Returns the
// job once it has succeeded, or throws Refusal.
[[nodiscard]] api::JobRow run_image_job(Context& context, const std::string& kind,
                                        const api::ImageJobRequest& request,
                                        const google::protobuf::Message& input,
                                        const std::vector<UniqueFd>& files = {});
// Prints the result of such a job, and returns the exit code.
int print_image_job(Context& context, const api::JobRow& ended);

}  // namespace cierzo::ctl
