// agentctl disk scrub: compares the copies of replicated disks now, and waits for the results.
#include "agent/ctl/job_follower.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {
namespace {

struct ScrubOptions : WaitOptions {
  ScrubOptions() { timeout = {}; }
  std::string name, keep, saved;
};

std::vector<std::string> find_scrubbed_instances(const Context& context,
                                                 const ScrubOptions& options) {
  const auto status = api_get<api::StatusView>(context, "/v1/status");
  const api::ResourceRow* resource = find_named(status.resources(), options.name);
  if (!resource || status.local_view()) return {options.name};
  std::vector<std::string> names;
  for (const api::InstanceRow& instance : resource->instances()) {
    if (instance.has_replication()) names.push_back(instance.name());
  }
  if (names.empty())
    throw Refusal{exit_failed, options.name + " has no replicated disk", "see: agentctl disk list"};
  if (names.size() > 1 && (!options.keep.empty() || !options.saved.empty())) {
    const std::string option = options.keep.empty() ? "--saved" : "--keep";
    throw Refusal{exit_usage, option + " needs an instance, and " + options.name + " has several",
                  "see: agentctl disk list"};
  }
  return names;
}

int run_disk_scrub(Context& context, const ScrubOptions& options) {
  api::JobsView view;
  std::vector<Refusal> refusals;
  for (const std::string& name : find_scrubbed_instances(context, options)) {
    api::ScrubRequest request;
    request.set_instance(name);
    request.set_keep(options.keep);
    request.set_saved(options.saved);
    try {
      const auto job = api_post<api::JobRow>(context, "/v1/disks/scrub", request);
      *view.add_jobs() = job;
    } catch (const Refusal& refusal) {
      refusals.push_back(refusal);
    }
  }
  if (view.jobs().empty()) throw refusals.front();
  for (const Refusal& refusal : refusals) context.err << "warning: " << refusal.message << "\n";
  bool has_failed = !refusals.empty();
  std::string text;
  for (api::JobRow& job : *view.mutable_jobs()) {
    if (options.no_wait) {
      text += job.subject() + ": the scrub is job " + job.id() + "\n";
      continue;
    }
    job = JobFollower(context, job, options.timeout).await_end();
    print_warnings(context, job.warnings());
    has_failed = has_failed || job.state() == api::JobState::failed ||
                 job.state() == api::JobState::canceled;
    text += job.subject() + (job.has_scrub() ? ": " : ": the scrub did not finish: ") +
            job.message() + prefixed("\n  ", job.hint()) + "\n";
  }
  const int printed = print_answer(context, view, text);
  return has_failed ? exit_failed : printed;
}

std::vector<Option> declare_disk_scrub(ScrubOptions& options) {
  return {Option("NAME", &options.name, "Instance or resource").require(),
          Option("--keep HOST", &options.keep,
                 "Use this host's data where the copies differ and no majority decides"),
          Option("--saved ACTION", &options.saved,
                 "Only handle the blocks that a resync has saved: restore, restore-all or dismiss")
              .accept({"restore", "restore-all", "dismiss"})
              .exclude({"--keep"}),
          no_wait_option(options), timeout_option(options).show_default("off")};
}

const Registration disk_scrub_subcommand(
    {.name = "disk scrub",
     .summary = "Compare the copies of replicated disks, and repair them",
     .description = R"(
The VM keeps running. A block is repaired if it is known which copy is right,
and its former content is saved. The command fails if a difference remains.
)",
     .examples = {"agentctl disk scrub myweb",
                  "agentctl disk scrub myweb-database-1 --keep node1"}},
    declare_disk_scrub, run_disk_scrub);

}  // namespace
}  // namespace cierzo::ctl
