// Creates the job of `agentctl disk scrub`.
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/leader/jobs/scrubs.hpp"

namespace cierzo::api {

void begin_scrub(const Call& call, Leader& leader, const ScrubRequest& request) {
  const std::string& name = request.instance();
  for (const auto& [id, open] : leader.jobs().records()) {
    if (open.kind() != jobs::SCRUB || has_ended(open.state()) || open.scrub().instance() != name)
      continue;
    if (open.scrub().keep() == request.keep()) return call.reply(job_row(leader, open));
    return call.answer(refused("job " + id + " is already scrubbing " + name, {},
                               "wait for it, or run: agentctl job cancel " + id));
  }
  if (const auto why = leader.jobs().scrubs().obstacle({name}, request.keep()); !why.empty())
    return call.answer(refused("cannot scrub " + name + ": " + why, {}, "see: agentctl disk list"));
  jobs::Job job = make_user_job(call, leader, jobs::SCRUB);
  job.mutable_scrub()->set_instance(name);
  job.mutable_scrub()->set_keep(request.keep());
  submit_job(call, leader, job, [](const JobRow& row) { return to_json(row); });
}

}  // namespace cierzo::api
