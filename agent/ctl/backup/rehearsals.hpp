// The option --rehearse of `apply` and `plan`.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/ctl/subcommand.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/declarations.hpp"

namespace cierzo::ctl {

struct RehearsalOptions {
  bool is_wanted = false;
  std::string check{}, check_on{};  // As in api::RehearsalRequest.
};

// Returns `others` with --rehearse, --check and --check-on.
[[nodiscard]] std::vector<Option> with_rehearsal_options(RehearsalOptions& options,
                                                         std::vector<Option> others);

// The checksums that the hosts report, by the name of the image.
using RehearsedImages = std::map<std::string, std::set<std::string>>;

// Rehearses each resource that the plan changes, or all of them if it changes none. Throws Refusal
// unless all pass. `request` must have the revisions of the plan as `planned`.
[[nodiscard]] RehearsedImages rehearse_changes(Context& context, const RehearsalOptions& options,
                                               const Declarations& request,
                                               const api::PlanView& plan);

// Throws Refusal if an image was replaced or deleted since its rehearsal began. It takes seconds,
// unless `images` is empty.
void require_same_images(Context& context, const RehearsedImages& images);

}  // namespace cierzo::ctl
