// The jobs of `agentctl image import` and `image build`. One task does the work (agent/images). The
// leader follows it, and deletes the VM of a build however the task ends.
// `image delete` has a task on each host with the image.
#include <algorithm>

#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/codec.hpp"
#include "resources/model/state_index.hpp"
#include "resources/storage/image_users.hpp"

namespace cierzo {
namespace {

// The job ends after this time, or at once if its host is lost. The VM is then deleted later.
constexpr Duration build_vm_deletion_limit = std::chrono::minutes(2);
constexpr Duration image_report_limit = std::chrono::minutes(1);

void finish_once_vm_is_deleted(JobRound& round, jobs::Job job) {
  const DesiredResource* vm = round.deps.desired.find({job.resource()});
  if (vm ? vm->resource->temporary : round.deps.desired.unreadable().contains({job.resource()})) {
    const bool is_lost = std::ranges::any_of(round.cluster().hosts, [&](const HostView& host) {
      return host.id.value == job.parts(0).host() && host.state == HostState::lost;
    });
    const bool is_late = round.coordinator.record_wait(job, {}, build_vm_deletion_limit) || is_lost;
    round.coordinator.transient_state(job).note =
        "deleting the build VM; a guest that does not shut down delays this by 30 s";
    if (job.state() != jobs::DELETING) {
      job.set_state(jobs::DELETING);
      round.save_task_output(job);
      return round.put(job);
    }
    if (!is_late) return;
    job.add_warnings(job.resource() + " still exists; the cluster will delete it" +
                     (is_lost ? " when its host is back" : ""));
  }
  round.finish(job, job.image().task_failed() ? jobs::FAILED : jobs::SUCCEEDED, job.message());
}

// While the job is WAITING, its tasks only check, so one host's refusal keeps all copies. While it
// is RUNNING, they delete. It then waits for the reports.
void advance_image_deletion(JobRound& round, jobs::Job job) {
  JobCoordinator& coordinator = round.coordinator;
  const std::string image = job.image().name();
  const auto fail = [&](const std::string& error) { round.finish(job, jobs::FAILED, error); };
  if (const std::string canceled = coordinator.cancel_reason(job); !canceled.empty())
    return fail(canceled);
  if (job.state() == jobs::DELETING) {
    for (const HostView& host : round.cluster().hosts) {
      if (!host.images.contains(image) && !host.contents.contains(image)) continue;
      const std::string text = host.name + " still lists " + image;
      if (coordinator.record_wait(job, text, image_report_limit)) fail(text);
      return;
    }
    return round.finish(job, jobs::SUCCEEDED, image + " was deleted");
  }
  const bool checks = job.state() == jobs::WAITING;
  bool is_done = true;
  for (int i = 0; i < job.parts_size(); ++i) {
    const std::string id = task_id(job, i) + (checks ? "-check" : "");
    const HostId host{job.parts(i).host()};
    const jobs::Status& status = coordinator.start_or_poll_task(id, host, [&] {
      jobs::Task task;
      task.set_id(id);
      task.set_kind(job.kind());
      task.set_image(image);
      task.set_dry_run(checks);
      for (const std::string& path : list_disk_paths(round.cluster()))
        task.mutable_part()->add_images(path);
      return task;
    });
    if (status.state() == jobs::FAILED)
      return fail("on " + StateIndex(round.cluster()).host_name(host) + ": " + status.message());
    is_done = is_done && status.state() == jobs::SUCCEEDED;
  }
  if (!is_done) return;
  if (const auto users = find_image_users(round.cluster(), image); checks && !users.empty())
    return fail(image + " cannot be deleted: " + *users.begin());
  for (const std::string& key : job.image().revisions()) round.changes[key] = std::nullopt;
  job.mutable_image()->clear_revisions();
  job.set_state(checks ? jobs::RUNNING : jobs::DELETING);
  round.put(job);
}

class ImageJobs final : public JobKind {
 public:
  using JobKind::JobKind;

  void fill_cluster_state(ClusterState& cluster) const override;
  void advance(JobRound& round, jobs::Job job) override;
  void end_round(JobRound& round) override;
  void announce_end(const jobs::Job& job) const override;
  void describe(const jobs::Job& job, api::JobRow& row) const override;
};

// An image counts as deleted as soon as its job is stored, so no new disk is based on it.
void ImageJobs::fill_cluster_state(ClusterState& cluster) const {
  for (const auto& [id, job] : jobs_.records()) {
    if (job.kind() != jobs::IMAGE_DELETE ||
        (job.state() != jobs::WAITING && job.state() != jobs::RUNNING))
      continue;
    const std::string& image = job.image().name();
    for (HostView& host : cluster.hosts) {
      host.contents.erase(image);
      std::erase_if(host.images,
                    [&](const auto& entry) { return denotes_image(entry.first, image); });
    }
  }
}

void ImageJobs::advance(JobRound& round, jobs::Job job) {
  if (job.kind() == jobs::IMAGE_DELETE) return advance_image_deletion(round, std::move(job));
  if (job.state() == jobs::DELETING) return finish_once_vm_is_deleted(round, std::move(job));
  const std::string canceled = jobs_.cancel_reason(job), id = task_id(job, 0);
  // The task has the job's only input, so it is never started again once it was seen to run.
  const bool may_start = job.state() == jobs::WAITING && canceled.empty();
  jobs_.transient_state(job).note.clear();
  // A canceled task is followed to its end, because it may have installed the image.
  if (!canceled.empty()) jobs_.cancel_tasks(job);
  const std::function<jobs::Task()> make_task = [&] {
    jobs::Task task;
    task.set_id(id);
    task.set_kind(job.kind());
    task.set_image(job.image().name());
    task.set_resource(job.resource());
    return task;
  };
  jobs::Status status =
      jobs_.start_or_poll_task(id, {job.parts(0).host()}, may_start ? make_task : nullptr);
  if (!may_start && jobs_.is_unknown_to_host(id)) {
    status.set_state(jobs::FAILED);
    status.set_message("the agent was restarted");
  }
  if (status.state() == jobs::RUNNING && job.state() == jobs::WAITING) {
    job.set_state(jobs::RUNNING);
    job.set_started_at(round.deps.wall_seconds());
    round.put(job);
  }
  if (!has_ended(status.state())) return;
  job.mutable_image()->set_task_failed(status.state() == jobs::FAILED);
  // The task's host may only have been silent.
  if (job.image().task_failed()) jobs_.cancel_tasks(job);
  job.set_message(job.image().task_failed() && !canceled.empty() ? canceled : status.message());
  job.set_hint(status.hint());
  *job.mutable_errors() = status.errors();
  job.mutable_image()->set_result(status.result());
  finish_once_vm_is_deleted(round, std::move(job));
}

// Deletes each temporary resource that no running build or self-test uses.
void ImageJobs::end_round(JobRound& round) {
  for (const auto& [name, desired] : round.deps.desired.resources()) {
    const Resource& resource = *desired.resource;
    const auto uses_it = [&resource](const auto& entry) {
      return uses_temporary_resource(entry.second, resource.name.value);
    };
    if (!resource.temporary || resource.ensure == Ensure::absent ||
        std::ranges::any_of(round.jobs, uses_it))
      continue;
    Resource deleted = resource;
    deleted.ensure = Ensure::absent;
    round.changes[resource_key(name)] = encode_record(deleted);
  }
}

void ImageJobs::announce_end(const jobs::Job& job) const {
  const std::string kind = kind_name(job.kind());
  const char* outcome = job.state() == jobs::FAILED && !was_canceled(job) ? " failed: " : ": ";
  deps_.events.add("job", kind, kind + " of " + job.image().name() + outcome + job.message());
}

void ImageJobs::describe(const jobs::Job& job, api::JobRow& row) const {
  row.set_subject(job.image().name());
}

}  // namespace

std::unique_ptr<JobKind> make_image_jobs(JobCoordinator& coordinator, const JobDependencies& deps) {
  return std::make_unique<ImageJobs>(coordinator, deps);
}

}  // namespace cierzo
