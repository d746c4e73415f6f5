// Creates the jobs that start, stop, restart, reset or migrate one instance.
#include <algorithm>

#include "agent/api/deletion/review.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/leader/jobs/instance.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "resources/common/digest.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/instances/requests.hpp"
#include "resources/storage/image_users.hpp"

namespace cierzo::api {
namespace {

// Returns the resource of the instance that the path names. Otherwise it answers the call.
const DesiredResource* find_owning_resource(const Call& call, const Leader& leader) {
  const InstanceName name{call.target.name};
  for (const auto& [resource, entry] : leader.desired().quarantined()) {
    if (!find_instance_or_surplus(entry.desired, name)) continue;
    call.answer(refused(resource.value + " is quarantined", {}, quarantine_advice(resource.value)));
    return nullptr;
  }
  std::vector<std::string> known;
  for (const auto& [resource, desired] : leader.desired().resources()) {
    if (find_by(desired.instances, &Instance::name, name)) return &desired;
    if (desired.surplus.contains(name)) {
      call.answer(refused(name.value + " is scaled in or was removed from its manifest", {},
                          "see: agentctl status " + resource.value));
      return nullptr;
    }
    for (const Instance& instance : desired.instances) known.push_back(instance.name.value);
  }
  call.answer(not_found(
      "there is no instance " + name.value,
      manifests::did_you_mean(name.value, known, "list the instances with: agentctl status")));
  return nullptr;
}

// An operator may boot from the images that an operator may name in a manifest.
std::optional<ApiResponse> refuse_rescue_cd(const Call& call, const ClusterState& cluster,
                                            jobs::Kind kind, const std::string& iso) {
  if (kind != jobs::RESTART) return usage("only a restart takes `rescue_cd`");
  if (!is_iso_name(iso)) {
    return failure(400, "a rescue CD is the name of an image that ends in .iso, and no path",
                   "see: agentctl image list; to add a file, run: agentctl image import FILE");
  }
  const auto is_it = [&](const std::string& path) { return denotes_image(path, iso); };
  if (call.request.identity.role == Role::admin ||
      (!is_imported_image(iso) && std::ranges::none_of(list_disk_paths(cluster), is_it)))
    return std::nullopt;
  return failure(403, "only an admin may use " + iso + ", which has the data of a VM", {});
}

// Returns the job, or answers the call.
std::optional<jobs::Job> make_request_job(const Call& call, const Leader& leader,
                                          const ClusterState& cluster, jobs::Kind kind,
                                          const InstanceJobRequest& body) {
  const bool takes_host = kind != jobs::STOP && kind != jobs::RESET;
  if ((!body.host().empty() && !takes_host) ||
      (body.force() && kind != jobs::STOP && kind != jobs::RESTART))
    return call.finish(
        usage("only a stop and a restart take `force`, and neither a stop nor a reset `host`"));
  if (!body.rescue_cd().empty()) {
    if (const auto refusal = refuse_rescue_cd(call, cluster, kind, body.rescue_cd()))
      return call.finish(*refusal);
  }
  if (body.ignore_missing_disk() && kind != jobs::STOP)
    return call.finish(usage("only a stop takes `ignore_missing_disk`"));
  jobs::Job job = make_user_job(call, leader, kind);
  if (!body.request_id().empty()) {
    job.set_id(sha256_of({call.request.user, call.target.name, kind_name(kind), body.request_id()})
                   .substr(0, 8));
  }
  job.set_state(jobs::RUNNING);
  job.set_started_at(job.created_at());
  job.mutable_request()->set_instance(call.target.name);
  job.mutable_request()->set_force(body.force());
  job.mutable_request()->set_rescue_cd(body.rescue_cd());
  if (body.host().empty()) return job;
  const HostView* host = find_by(cluster.hosts, &HostView::name, body.host());
  if (host == nullptr) {
    const std::vector<HostFacts> members = call.cluster.hosts();
    return call.finish(
        find_by(members, &HostFacts::name, body.host())
            ? refused(body.host() + " is a witness and runs no VMs", {})
            : not_found("there is no host " + body.host(), suggest_host(body.host(), members)));
  }
  job.mutable_request()->set_to(host->id.value);
  return job;
}

// Returns the stored job that does what the new one asks for, or null. A restart or a reset that
// has taken effect is another one, because the guest may hang again.
const jobs::Job* find_equal_job(const JobRecords& records, const jobs::Job& job) {
  if (const jobs::Job* repeated = find_value(records, job.id())) return repeated;
  const jobs::Job* open = find_open_request(records, job.request().instance());
  const bool is_equal = open != nullptr && open->kind() == job.kind() && open->canceled().empty() &&
                        !open->request().has_taken_effect() &&
                        open->request().to() == job.request().to() &&
                        open->request().rescue_cd() == job.request().rescue_cd() &&
                        open->request().force() == job.request().force();
  return is_equal ? open : nullptr;
}

// Returns the refusal of a request that would cost data.
std::optional<ApiResponse> refuse_loss(const ClusterState& cluster, const DesiredResource& desired,
                                       const InstanceName& name, const InstanceRequest& request,
                                       const InstanceJobRequest& body) {
  if (request.kind == InstanceRequest::Kind::start &&
      cluster.desired_state_of(desired, name) == Ensure::stopped) {
    const auto left = disks_on_drained_hosts(cluster, desired.resource->name, {name});
    if (!left.empty()) return would_lose_disks(left);
  }
  if (request.kind != InstanceRequest::Kind::start && !body.ignore_missing_disk()) {
    if (auto refusal = refuse_end_of_only_copy(cluster, desired, name)) return refusal;
  }
  if (request.from == HostId{} || body.leave_snapshots()) return std::nullopt;
  const auto left = find_snapshots_left_behind(cluster, {name, {}, request.from, request.to});
  if (left.empty()) return std::nullopt;
  return refused(name.value + " would leave these snapshots behind, on a retained disk: " +
                     manifests::join(left, ", "),
                 {}, "to accept that, add --leave-snapshots");
}

// The planner's verdict on a request.
struct CheckedRequest {
  ClusterState cluster;
  InstanceRequest request;
  Time give_up;
  RequestProblem problem{};

  // Each plan checks the capacity again, so only the instance itself must be unchanged.
  [[nodiscard]] bool applies_to(const ClusterState& now, const DesiredResource& desired,
                                const InstanceName& name) const {
    const auto state_in = [&](const ClusterState& snapshot) {
      const Observed* vm = StateIndex(snapshot).may_run(name);
      return std::tuple(
          snapshot.stopped_by(name) != nullptr, value_or(snapshot.jobs.requests, name).id,
          vm ? vm->incarnation : Incarnation{}, vm ? vm->outgoing_migration.failure.count : 0);
    };
    const DesiredResource* before = cluster.find_desired(desired.resource->name);
    return before && before->resource == desired.resource && state_in(cluster) == state_in(now);
  }
};

// The function calls itself again with `checked`, which is computed on another thread.
void begin_request(const Call& call, Leader& leader, jobs::Kind kind,
                   const InstanceJobRequest& body, const CheckedRequest* checked = nullptr) {
  const InstanceName name{call.target.name};
  const DesiredResource* desired = find_owning_resource(call, leader);
  if (desired == nullptr) return;
  ClusterState cluster = leader.cluster();
  std::optional<jobs::Job> job = make_request_job(call, leader, cluster, kind, body);
  if (!job) return;
  job->mutable_request()->set_resource(desired->resource->name.value);
  if (const jobs::Job* equal = find_equal_job(leader.jobs().records(), *job))
    return call.reply(job_row(leader, *equal));
  // A new leader would refuse for lack of reports, which are about to arrive.
  if (std::ranges::any_of(cluster.hosts, [](const HostView& host) {
        return host.state == cierzo::HostState::online && !host.inventory_known &&
               host.hypervisor_error.empty();
      })) {
    return call.answer(failure(429, "not all hosts have reported to the leader yet", "try again"));
  }
  if (!checked || !checked->applies_to(cluster, *desired, name)) {
    const Time give_up = checked ? checked->give_up : call.executor.now() + planning_limit;
    const auto next = std::make_shared<CheckedRequest>(
        CheckedRequest{std::move(cluster), request_of(*job), give_up});
    return compute_required(
        call, Lane::change,
        [next, name] { next->problem = check_request(next->cluster, name, next->request); },
        on_same_leader(call, give_up, [call, kind, body, next](Leader& still) {
          begin_request(call, still, kind, body, next.get());
        }));
  }
  const InstanceRequest& request = checked->request;
  if (const RequestProblem& problem = checked->problem; !problem.text.empty()) {
    return call.answer(refused("cannot " + kind_name(kind) + " " + name.value + ": " + problem.text,
                               {}, problem.hint));
  }
  if (const auto refusal = refuse_loss(cluster, *desired, name, request, body))
    return call.answer(*refusal);
  job->mutable_request()->set_from(request.from.value);
  job->mutable_request()->set_failures(request.failures);
  std::vector<election::CatalogChange> changes;
  const bool rescues_stopped_vm =
      !body.rescue_cd().empty() && cluster.desired_state_of(*desired, name) == Ensure::stopped;
  if (rescues_stopped_vm) job->mutable_request()->set_was_stopped(true);
  if (kind == jobs::START || rescues_stopped_vm) {
    if (const auto refusal = start_alone(call, leader, *desired, name, changes))
      return call.answer(*refusal);
  }
  if (kind == jobs::STOP) stop_alone(call, leader, *desired, name, changes);
  submit_job(
      call, leader, *job, [](const JobRow& row) { return to_json(row); }, std::move(changes));
}

}  // namespace

void start_instance(const Call& call, Leader& leader, const InstanceJobRequest& body) {
  begin_request(call, leader, jobs::START, body);
}

void stop_instance(const Call& call, Leader& leader, const InstanceJobRequest& body) {
  begin_request(call, leader, jobs::STOP, body);
}

void restart_instance(const Call& call, Leader& leader, const InstanceJobRequest& body) {
  begin_request(call, leader, jobs::RESTART, body);
}

void reset_instance(const Call& call, Leader& leader, const InstanceJobRequest& body) {
  begin_request(call, leader, jobs::RESET, body);
}

void migrate_instance(const Call& call, Leader& leader, const InstanceJobRequest& body) {
  begin_request(call, leader, jobs::MIGRATE, body);
}

}  // namespace cierzo::api
