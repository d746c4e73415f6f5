#include "agent/ctl/backup/rehearsals.hpp"

#include "agent/ctl/job_follower.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

std::vector<Option> with_rehearsal_options(RehearsalOptions& options, std::vector<Option> others) {
  others.emplace_back(
      "--rehearse", &options.is_wanted,
      "Try the change on an isolated copy of the data, and fail unless that is healthy");
  others
      .emplace_back("--check COMMAND", &options.check,
                    "Shell command that must also succeed in the copy")
      .need("--rehearse");
  others
      .emplace_back("--check-on NAME", &options.check_on,
                    "Role or instance that runs it (default: the role that starts last)")
      .need("--check");
  return others;
}

void rehearse_changes(Context& context, const RehearsalOptions& options,
                      const Declarations& request, const api::PlanView& plan) {
  api::RehearsalRequest rehearsal;
  *rehearsal.mutable_declared() = to_request(request);
  rehearsal.set_check(options.check);
  rehearsal.set_check_on(options.check_on);
  for (const api::ChangeRow& row : plan.changes()) {
    if (row.change() == api::ChangeKind::unchanged && !changes_nothing(plan.changes())) continue;
    auto job = api_post<api::JobRow>(context, resource_path(row.name()) + "/rehearse", rehearsal);
    try {
      job = JobFollower(context, job).await_success();
    } catch (Refusal& refusal) {
      refusal.message = "nothing was changed: " + refusal.message;
      throw;
    }
    context.messages() << job.message() << "\n" << std::flush;
  }
}

}  // namespace cierzo::ctl
