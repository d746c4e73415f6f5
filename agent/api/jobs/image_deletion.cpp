// Creates the job that deletes an image, unless something needs it. The decision is repeated if a
// declaration changes before the job is stored.
#include "agent/api/child.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "manifests/join.hpp"
#include "resources/storage/image_users.hpp"

namespace cierzo::api {
namespace {

Verdict decide_image_deletion(const ImageDeletionRequest& request, const ClusterState& cluster,
                              jobs::Job job, const JobRow& row, const election::Catalog& catalog) {
  const std::string& image = request.image();
  std::vector<std::string> hosts, revisions;
  for (const HostView& host : cluster.hosts) {
    if (!host.images.contains(image) && !host.contents.contains(image)) continue;
    hosts.push_back(host.name);
    job.add_parts()->set_host(host.id.value);
  }
  if (hosts.empty() || image.starts_with('/') || image == blank_image)
    return not_found("there is no image " + image, "see: agentctl image list");
  if (const auto users = find_image_users(cluster, image); !users.empty()) {
    return refused(image + " cannot be deleted", abridge_warnings({users.begin(), users.end()}),
                   "change or delete what needs it; for retained disks, see: agentctl disk list");
  }
  for (const CatalogEntry& entry : entries_under(catalog, history_prefix)) {
    std::string error;
    const auto revision = decode_record<Revision>(entry.value, error);
    if (!revision || !names_image(revision->resource, image)) continue;
    job.mutable_image()->add_revisions(entry.key);
    revisions.push_back(
        "revision " + std::to_string(revision->number) + " of " + revision->resource.name.value +
        (request.forget_revisions() ? " will be removed from the history" : " names it"));
  }
  if (!revisions.empty() && !request.forget_revisions()) {
    return refused(image + " cannot be deleted, because a rollback would need it",
                   abridge_warnings(revisions),
                   "to give up those revisions, add --forget-revisions");
  }
  ImageDeletionAnswer answer;
  answer.set_message(image + " will be deleted permanently from " + manifests::join(hosts, ", "));
  append(*answer.mutable_warnings(), abridge_warnings(revisions));
  if (request.dry_run()) return ApiResponse{200, to_json(answer)};
  *answer.mutable_job() = row;
  Verdict verdict(ApiResponse{200, to_json(answer)});
  verdict.changes.push_back({job_key(job.id()), job.SerializeAsString()});
  verdict.also_read.push_back(job_key({}));
  return verdict;
}

}  // namespace

void delete_image(const Call& call, Leader& /*leader*/, const ImageDeletionRequest& request) {
  const auto prepare = [call, request](Leader& leader) -> Decide {
    jobs::Job job = make_user_job(call, leader, jobs::IMAGE_DELETE);
    job.mutable_image()->set_name(request.image());
    if (const JobMeeting met = meet_open_jobs(find_collisions(job, leader.jobs().records()),
                                              request.image() + " was not deleted");
        !met) {
      call.answer(met.error());
      return nullptr;
    }
    return std::bind_front(decide_image_deletion, request, leader.cluster(), job,
                           job_row(leader, job));
  };
  decide_in_child(call, {Lane::change, call.executor.now() + planning_limit, prepare});
}

}  // namespace cierzo::api
