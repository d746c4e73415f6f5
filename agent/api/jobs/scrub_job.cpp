// Creates the job of `agentctl disk scrub`.
#include <algorithm>

#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/leader/jobs/scrubs.hpp"

namespace cierzo::api {
namespace {

bool has_instance_named(const Desired& all, const InstanceName& name) {
  for (const auto& [resource, desired] : all.resources()) {
    if (find_instance_or_surplus(desired, name)) return true;
  }
  for (const auto& [resource, entry] : all.quarantined()) {
    if (find_instance_or_surplus(entry.desired, name)) return true;
  }
  return false;
}

}  // namespace

void begin_scrub(const Call& call, Leader& leader, const ScrubRequest& request) {
  const std::string& name = request.instance();
  static const std::map<std::string, jobs::Scrub::Saved> choices{
      {"", jobs::Scrub::SAVED_UNSPECIFIED},
      {"restore", jobs::Scrub::RESTORE_SUSPECT},
      {"restore-all", jobs::Scrub::RESTORE_ALL},
      {"dismiss", jobs::Scrub::DISMISS}};
  if (!choices.contains(request.saved()) || (!request.saved().empty() && !request.keep().empty()))
    return call.answer(usage("invalid saved", "use restore, restore-all or dismiss, without keep"));
  if (!has_instance_named(leader.desired(), InstanceName{name}))
    return call.answer(not_found("there is no instance " + name, "see: agentctl status"));
  if (const std::string& keep = request.keep();
      !keep.empty() && std::ranges::count(call.cluster.hosts(), keep, &HostFacts::name) == 0)
    return call.answer(not_found("there is no host " + keep, "see: agentctl host list"));
  jobs::Scrub scrub;
  scrub.set_instance(name);
  scrub.set_keep(request.keep());
  scrub.set_saved(choices.at(request.saved()));
  for (const auto& [id, open] : leader.jobs().records()) {
    if (open.kind() != jobs::SCRUB || has_ended(open.state()) || open.scrub().instance() != name)
      continue;
    if (open.scrub().keep() == scrub.keep() && open.scrub().saved() == scrub.saved())
      return call.reply(job_row(leader, open));
  }
  if (const auto why = leader.jobs().scrubs().obstacle(scrub); !why.empty())
    return call.answer(refused("cannot scrub " + name + ": " + why, {}, "see: agentctl disk list"));
  jobs::Job job = make_user_job(call, leader, jobs::SCRUB);
  *job.mutable_scrub() = scrub;
  submit_job(call, leader, job, [](const JobRow& row) { return to_json(row); });
}

}  // namespace cierzo::api
