#include "agent/ctl/guests/requests.hpp"

#include "agent/ctl/guests/targets.hpp"
#include "agent/ctl/job_follower.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration request_retry_limit = std::chrono::seconds(30);  // Longer than an election.

// The ID makes it safe to repeat a request whose outcome is unknown.
api::JobRow submit_request(const Context& context, const std::string& path,
                           const api::InstanceJobRequest& request) {
  for (Waiting waiting(context, request_retry_limit);;) {
    auto answer = waiting.ask<api::JobRow>("POST", path, api::to_request_json(request));
    const auto* refusal = std::get_if<Refusal>(&answer);
    if (!refusal ||
        (refusal->exit != exit_no_leader && !refusal->is_busy && !refusal->is_uncertain))
      return value_or_throw(std::move(answer));
    waiting.report_problem(refusal->message + "; waiting");
    if (!waiting.again()) throw *refusal;
  }
}

}  // namespace

int run_instance_job(Context& context, const InstanceOptions& options, const std::string& verb,
                     const std::string& instance) {
  api::InstanceJobRequest request;
  request.set_host(options.to);
  request.set_force(options.force);
  request.set_leave_snapshots(options.leave_snapshots);
  request.set_request_id(random_id());
  api::JobRow job = submit_request(
      context, "/v1/instances/" + encode_path_segment(instance) + "/" + verb, request);
  if (options.no_wait) {
    return print_answer(context, job,
                        "stored; to wait for it, run: agentctl job wait " + job.id() + "\n");
  }
  job = JobFollower(context, job, options.timeout).await_success();
  return print_answer(context, job, job.message() + "\n");
}

int run_instance_job(Context& context, const InstanceOptions& options, const std::string& verb) {
  // The local view has the names too, and the request then waits for a leader.
  const auto status = api_get<api::StatusView>(context, "/v1/status");
  return run_instance_job(context, options, verb, select_one_target(status, options.name, verb));
}

}  // namespace cierzo::ctl
