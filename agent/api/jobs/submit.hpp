// What the handlers that create jobs have in common. Main loop only.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "agent/api/call.hpp"
#include "agent/leader/jobs/coordinator.hpp"

namespace cierzo::api {

class JobRow;

// Returns the job as the list shows it, without its output.
[[nodiscard]] JobRow job_row(const Leader& leader, const jobs::Job& job);

// Returns a job of the call's user that waits to begin, with a new ID.
[[nodiscard]] jobs::Job make_user_job(const Call& call, const Leader& leader, jobs::Kind kind);

// Stores the job unless one has its ID, and then answers the call. `make_body` is called at once,
// and turns the job's row into the response. The call is refused if too many jobs are open, or if
// the table of conflicts says so. `changes` are stored in the same write as a new job.
void submit_job(const Call& call, const Leader& leader, const jobs::Job& job,
                const std::function<std::string(const JobRow&)>& make_body,
                std::vector<election::CatalogChange> changes = {});

}  // namespace cierzo::api
