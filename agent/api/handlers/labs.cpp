// The requests of `agentctl lab`, and the part of plan and apply that concerns labs.
#include "agent/api/handlers/labs.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "agent/api/access/login.hpp"
#include "agent/api/access/scope.hpp"
#include "agent/api/child.hpp"
#include "agent/api/deletion/review.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/route_table.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/login/urls.hpp"
#include "agent/runtime/clock.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "resources/lab/expiry.hpp"
#include "resources/lab/seats.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/scheduler/seat_capacity.hpp"

namespace cierzo::api {
namespace {

// Returns the lab that the path names. If there is none, it answers the call and returns null.
const DesiredResource* find_lab(const Call& call, const Leader& leader) {
  std::vector<std::string> labs;
  for (const auto& [name, desired] : leader.desired().resources()) {
    if (!is_lab(*desired.resource) || desired.resource->ensure == Ensure::absent) continue;
    if (name.value == call.target.name) return &desired;
    if (is_in_scope(call.request.identity, name.value)) labs.push_back(name.value);
  }
  call.answer(not_found("there is no lab " + call.target.name,
                        labs.empty() ? "no labs exist yet; create one with: agentctl apply FILE"
                                     : "existing labs: " + manifests::join(labs, ", ")));
  return nullptr;
}

ApiResponse no_seat(const Resource& lab, const std::string& seat) {
  std::vector<std::string> users;
  for (const Seat& lab_seat : seats_of(lab)) users.push_back(lab_seat.user);
  return not_found(
      lab.name.value + " has no seat " + seat,
      manifests::did_you_mean(seat, users, "its seats are: " + manifests::join(users, ", ")));
}

std::vector<SeatCapacity> capacity_of(const ClusterState& cluster,
                                      const std::vector<DesiredResource>& requested) {
  std::set<ResourceName> names;
  for (const DesiredResource& desired : requested) {
    if (is_lab(*desired.resource)) names.insert(desired.resource->name);
  }
  if (names.empty()) return {};
  std::vector<SeatCapacity> labs = find_seat_capacity(cluster);
  std::erase_if(labs, [&](const SeatCapacity& capacity) { return !names.contains(capacity.lab); });
  return labs;
}

Verdict decide_reset(const ClusterState& cluster, const DesiredResource& lab,
                     const std::set<std::string>& seats, const DataReview& data,
                     const JobRecords& jobs, bool dry_run) {
  if (seats.empty()) return usage("no seat was given");
  if (auto refusal = refuse_if_protected(*lab.resource)) return *refusal;
  for (const std::string& seat : seats) {
    if (std::ranges::count(lab.instances, seat, &Instance::seat) > 0) continue;
    return no_seat(*lab.resource, seat);
  }
  ApplyAnswer accepted = accepted_answer();
  Verdict verdict;
  for (const Instance& instance : lab.instances) {
    if (!seats.contains(instance.seat)) continue;
    const Intent intent{Use::swaps_disk, instance.resource.value, instance.name.value};
    if (const JobMeeting met = meet_open_jobs({intent}, jobs); !met) return met.error();
    const DiskDecision decision = request_reset(cluster, instance);
    if (decision.outcome != DiskDecision::Outcome::changed) {
      return refused(decision.text, {}, decision.next);
    }
    ChangeRow& row = *accepted.add_changes() = change_row(instance.name.value, ChangeKind::reset);
    row.add_effects(decision.text);
    if (dry_run) row.add_effects(data.describe(instance));
    if (!dry_run) verdict.changes.push_back(store_disk_record(decision.record));
  }
  verdict.response.body = to_json(accepted);
  verdict.also_read = {job_key({})};
  return verdict;
}

}  // namespace

void admit_labs(Declarations& request, const Desired& desired, std::int64_t now,
                std::vector<std::string>& errors, std::vector<std::string>& warnings) {
  for (Resource& lab : request.resources) {
    if (!is_lab(lab)) continue;
    const std::string subject = lab.type + "." + lab.name.value;
    const std::string expired = describe_expiry(lab, now);
    if (lab.ensure == Ensure::running && !expired.empty()) {
      lab.ensure = Ensure::stopped;
      warnings.push_back(subject + ": " + expired +
                         ", so it is stopped; to run it, change expires");
    }
    const DesiredResource* stored = desired.find(lab.name);
    if (stored == nullptr) continue;
    const std::string title = value_or(request.places, lab.name.value).title;
    const std::string place = title.empty() ? "" : title + ": ";
    const std::string renaming = describe_loss_of_all_seat_disks(*stored->resource, lab);
    if (!renaming.empty() && !request.new_disks) {
      errors.push_back(place + subject + ": " + renaming +
                       ". Keep the old names, give a renamed role its `renamed_from`, or add "
                       "--new-disks to start with empty disks");
    }
    const std::string error = keep_seat_addresses(*stored->resource, lab);
    if (!error.empty()) errors.push_back(place + subject + ".ips: " + error);
  }
}

void add_seat_warnings(const ClusterState& cluster, const std::vector<DesiredResource>& requested,
                       std::vector<std::string>& warnings) {
  for (const SeatCapacity& lab : capacity_of(cluster, requested)) {
    if (lab.problem.empty()) continue;
    const std::string missing =
        fmt::format("{} of {} seats cannot start; ", lab.seats - lab.fitting, lab.seats);
    warnings.push_back(lab.lab.value + ": " + (lab.fitting < lab.seats ? missing : "") +
                       lab.problem);
  }
}

void add_lab_capacity(const ClusterState& cluster, const std::vector<DesiredResource>& requested,
                      PlanView& view) {
  for (const SeatCapacity& lab :
       capacity_of(cluster, requested.empty() ? cluster.desired : requested)) {
    LabCapacityRow& row = *view.add_labs();
    row.set_lab(lab.lab.value);
    row.set_seat_count(static_cast<std::uint32_t>(lab.seats));
    row.set_fitting(static_cast<std::uint32_t>(lab.fitting));
    row.set_problem(lab.problem);
    const std::vector<Instance>& vms = cluster.find_desired(lab.lab)->instances;
    row.set_has_blocked_vms(std::ranges::any_of(view.blocked(), [&](const BlockedRow& blocked) {
      return !blocked.waiting() && find_by(vms, &Instance::name, InstanceName{blocked.instance()});
    }));
  }
}

std::vector<SeatVm> seat_vms(const DesiredResource& lab, const std::string& user) {
  std::vector<SeatVm> vms;
  for (const Instance& instance : lab.instances) {
    if (instance.seat != user) continue;
    SeatVm& vm = vms.emplace_back();
    vm.set_instance(instance.name.value);
    vm.set_role(instance.roles.front().value);
    vm.set_address(instance.address);
    vm.set_has_display(instance.display != Display::none);
  }
  return vms;
}

void list_seats(const Call& call, Leader& leader) {
  const DesiredResource* lab = find_lab(call, leader);
  if (lab == nullptr) return;
  SeatsView view;
  view.set_lab(lab->resource->name.value);
  view.set_expiry_text(lab_attribute(*lab->resource, "expires"));
  if (const auto end = parse_expiry(view.expiry_text()))
    view.set_expires_at(format_wall_time(*end));
  if (const HttpConfig& http = call.host.config().http;
      !http.address.empty() && !http.is_loopback())
    view.set_url(login::seat_url(own_console_url(call)));
  answer_computed(call, Lane::status, [view, desired = *lab]() mutable {
    for (const Seat& seat : seats_of(*desired.resource)) {
      SeatRow& row = *view.add_seats();
      row.set_user(seat.user);
      row.set_full_name(seat.full_name);
      row.set_password(seat_password(*desired.resource, seat.user));
      append(*row.mutable_vms(), seat_vms(desired, seat.user));
    }
    return ApiResponse{200, to_json(view)};
  });
}

// The request is stored in the disk records, so that the next leader continues it.
void reimage_seats(const Call& call, Leader&, const ReimageRequest& request) {
  const std::set<std::string> seats(request.seats().begin(), request.seats().end());
  const auto prepare = [call, seats, dry_run = request.dry_run()](Leader& leader) -> Decide {
    const DesiredResource* found = find_lab(call, leader);
    if (found == nullptr) return nullptr;
    return [lab = *found, cluster = leader.cluster(), seats, dry_run,
            client = call.request.identity, now = leader.wall_seconds(),
            jobs = leader.jobs().records()](const election::Catalog& catalog) -> Verdict {
      const BackupRecords backups = read_backup_records(catalog);
      const DataReview data(cluster, backups, now);
      if (auto refusal = data.check_token_quota(lab, client)) return *refusal;
      return decide_reset(cluster, lab, seats, data, jobs, dry_run);
    };
  };
  const std::string message =
      call.target.name + ": resetting the seats of " + manifests::join(seats, ", ");
  decide_in_child(request.dry_run() ? call : with_disk_event(call, call.target.name, message),
                  {Lane::change, call.executor.now() + planning_limit, prepare});
}

}  // namespace cierzo::api
