// The requests of `agentctl disk`.
#include "agent/api/handlers/disks.hpp"

#include <algorithm>

#include "agent/api/handlers/admission.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/api/router.hpp"
#include "agent/proto/json.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/storage/reasons.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

// Reads the body, or answers that it cannot be read.
std::optional<api::DiskRequest> read_request(const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::DiskRequest>(body);
  if (auto* request = std::get_if<api::DiskRequest>(&parsed)) return std::move(*request);
  answer(api::usage("the request cannot be read: " + std::get<api::JsonError>(parsed).text));
  return std::nullopt;
}

api::ApplyAnswer answer_of(const std::string& instance, const std::string& change,
                           const std::string& effect) {
  api::ApplyAnswer accepted = accepted_answer(instance, change);
  accepted.mutable_changes(0)->add_effects(effect);
  return accepted;
}

api::ApiResponse purged(const api::DiskRequest& request) {
  return {200, api::to_json(answer_of(request.instance(), "purged",
                                      "retained disk " + request.id() + " is deleted"))};
}

bool is_restoring(const ClusterState& cluster, const RetainedDisk& disk) {
  const auto record = cluster.disk_records.find(disk.instance);
  return record != cluster.disk_records.end() && record->second.restore == disk.id;
}

}  // namespace

api::DisksView list_retained_disks(const ClusterState& cluster) {
  api::DisksView view;
  for (const HostView& host : cluster.hosts) {
    if (!StateIndex::answers(host)) {
      view.add_warnings(host.name + " is offline, so its retained disks may not be listed");
      view.add_offline_hosts(host.name);
    }
    for (auto disk = host.retained.rbegin(); disk != host.retained.rend(); ++disk) {
      api::DiskRow& row = *view.add_disks();
      row.set_id(disk->id);
      row.set_instance(disk->instance.value);
      row.set_host(host.name);
      row.set_image(disk->image);
      row.set_stateful(disk->stateful);
      row.set_bytes(api::to_number(disk->bytes));
      row.set_retained_at(format_wall_time(disk->retained_at));
      row.set_expires_at(format_wall_time(disk->expires_at));
      row.set_reason(disk->reason);
      if (disk->reason.starts_with(switched_disks)) row.set_reason_code(api::DiskReason::switched);
      row.set_restoring(is_restoring(cluster, *disk));
    }
  }
  std::stable_sort(view.mutable_disks()->begin(), view.mutable_disks()->end(),
                   [](const auto& a, const auto& b) { return a.retained_at() > b.retained_at(); });
  return view;
}

void purge_here(StorageMonitor& storage, const std::string& body, const api::Answer& answer) {
  const auto request = read_request(body, answer);
  if (!request) return;
  storage.purge({request->instance()}, request->id(), [request, answer](const Outcome& outcome) {
    if (outcome.ok()) return answer(purged(*request));
    if (outcome.kind == FailureKind::not_found) return answer(api::not_found(outcome.text));
    if (outcome.kind == FailureKind::timeout) return answer(api::outcome_unknown(outcome.text));
    answer(api::refused("disk " + request->id() + " cannot be deleted: " + outcome.text, {}));
  });
}

void Requests::change_disk(Leader& leader, const api::ApiRequest& request,
                           const api::Target& target, const api::Answer& answer) {
  const auto asked = read_request(request.body, answer);
  if (!asked) return;
  const InstanceName name{asked->instance()};
  const bool abandons = target.route == api::Route::abandon_disk;
  const DiskDecision decision = abandons ? abandon_disk(leader.cluster(), name)
                                         : request_restore(leader.cluster(), name, asked->id());
  switch (decision.outcome) {
    case DiskDecision::Outcome::unknown_name:
      return answer(api::not_found(decision.text, decision.next));
    case DiskDecision::Outcome::refused:
      return answer(api::refused(decision.text, {}, decision.next));
    case DiskDecision::Outcome::unchanged:
      return write({}, answer_of(name.value, "unchanged", decision.text), answer);
    case DiskDecision::Outcome::changed:
      break;
  }
  api::ApplyAnswer accepted =
      answer_of(name.value, abandons ? "abandoned" : "restored", decision.text);
  if (asked->dry_run()) return write({}, std::move(accepted), answer);
  const std::string message = decision.text + " (requested by " + request.user + ")";
  write({store_disk_record(decision.record)}, std::move(accepted),
        [this, name, message, answer](const api::ApiResponse& response) {
          if (response.status == 200) events_.add("disk", name.value, message);
          answer(response);
        });
}

void Requests::purge_disk(Leader& leader, const api::ApiRequest& request, api::Target target,
                          const api::Answer& answer) {
  const auto asked = read_request(request.body, answer);
  if (!asked) return;
  target.instance.value = asked->instance();
  const ClusterState cluster = leader.cluster();
  for (const HostView& host : cluster.hosts) {
    const RetainedDisk* disk = find_retained(&host, asked->id());
    if (disk == nullptr || disk->instance != target.instance) continue;
    if (is_restoring(cluster, *disk)) {
      return answer(api::refused("disk " + disk->id + " is being restored", {}));
    }
    if (asked->dry_run()) return answer(purged(*asked));
    for (const HostFacts& facts : hooks_.host_facts()) {
      if (facts.id == host.id) return ask_host(facts, request, target, answer);
    }
  }
  answer(api::not_found(asked->instance() + " has no retained disk " + asked->id(),
                        "see its disks: agentctl disk list " + asked->instance()));
}

// Two names of one disk show only in what hosts report, so `plan` and `apply` wait for that.
bool Requests::probe_storage(Leader& leader, api::Route route, const std::string& body) {
  if ((route != api::Route::plan && route != api::Route::apply) || body.empty()) return false;
  const auto parsed = read_declarations(body);
  const auto* request = std::get_if<Declarations>(&parsed);
  return request != nullptr && leader.probe_storage(storage_to_probe(*request, leader.desired()));
}

}  // namespace cierzo
