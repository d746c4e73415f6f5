// Shows and changes the timing of the cluster. The rules are in agent/cluster/timing.hpp.
#include <utility>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/route_table.hpp"
#include "agent/cluster/timing.hpp"
#include "agent/config/keys.hpp"

namespace cierzo::api {
namespace {

// Within one leader lease a candidate must store twice and receive the answers of the voters.
constexpr int writes_per_lease = 3;

}  // namespace

void get_timing(const Call& call) {
  TimingView view;
  append(*view.mutable_settings(), timing_rows(call.cluster.timing()));
  call.reply(view);
}

void set_timing(const Call& call, const TimingView& request) {
  const election::Timing before = call.cluster.timing();
  TimingChange judged = validate_timing(request, before);
  if (!judged.errors.empty()) {
    return call.answer(refused("the cluster's timing was not changed", judged.errors,
                               "show the current values with: agentctl cluster timing"));
  }
  ApplyAnswer accepted = accepted_answer();
  const auto old = timing_rows(before), wanted = timing_rows(judged.timing);
  for (std::size_t i = 0; i < old.size(); ++i) {
    if (old[i].value() == wanted[i].value()) continue;
    ChangeRow& row = *accepted.add_changes() = change_row(old[i].key(), ChangeKind::updated);
    row.add_details(old[i].value() + " => " + wanted[i].value());
  }
  if (judged.timing.host_lease < before.host_lease) {
    accepted.add_warnings(
        "failover may take as long as before until the former leases have expired");
  }
  if (accepted.changes().empty())
    *accepted.add_changes() = change_row("timing", ChangeKind::unchanged);
  if (judged.timing == before) return call.reply(accepted);
  std::vector<election::CatalogChange> change = {{election::timing_key, encode(judged.timing)}};
  if (judged.timing.leader_lease >= before.leader_lease) {
    return write_changes(call, std::move(change), accepted);
  }
  // With a leader lease that is too short for the disks no leader could be elected to undo the
  // change. So the current timing is stored once more, to measure how long a write takes.
  call.catalog.write({{election::timing_key, encode(before)}},
                     [call, asked = call.executor.now(), lease = judged.timing.leader_lease,
                      change = std::move(change), accepted = std::move(accepted)](
                         WriteOutcome outcome, const std::string& why) {
                       constexpr const char* not_changed = "the cluster's timing was not changed";
                       if (outcome != WriteOutcome::committed) {
                         return call.answer(refused(not_changed, {why}, "try again"));
                       }
                       const Duration took = call.executor.now() - asked;
                       if (took * writes_per_lease <= lease)
                         return write_changes(call, change, accepted);
                       call.answer(refused(
                           not_changed,
                           {"leader_lease: this cluster needs " + config::length(took) +
                            " to store a change, and the lease must be at least " +
                            std::to_string(writes_per_lease) + " times as long"},
                           "move the state directories to faster disks, or choose a longer lease"));
                     });
}

}  // namespace cierzo::api
