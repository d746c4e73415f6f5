#include "agent/graceful_stop.hpp"

#include <string>
#include <utility>

#include "agent/runtime/log.hpp"

namespace cierzo {
namespace {

constexpr Duration stop_record_timeout = std::chrono::seconds(3);
constexpr Duration stop_record_retry = std::chrono::milliseconds(100);

}  // namespace

void GracefulStop::begin() {
  if (std::exchange(begun_, true)) return;
  worker_.prepare_for_agent_stop();
  // The disk may hold up this process or the next, and a stopped host is never lost.
  // (rule 37.8: agent restart on hung disks)
  if (worker_.has_only_hung_vms() || worker_.cannot_fence_hung_vms()) {
    log::warning(
        "stopping while the disk hangs: the VMs fail over unless the agent returns at once");
    election_.release(false);
    return process_.agent_stopped();
  }
  log::info(
      "stopping: asking the leader to record this host as stopped, so that its VMs keep running");
  request_record(executor_.now() + stop_record_timeout);
}

// Retries until the timeout, because the leader may be changing. A request without a clear answer
// may have been stored. The VMs are not failed over then, but the guard still pauses them.
void GracefulStop::request_record(Time give_up) {
  outcome_unknown_ = true;
  router_.hold_self([this, give_up](api::Router::Hold outcome) {
    if (finished_) return;
    if (outcome == api::Router::Hold::recorded) return finish(true);
    outcome_unknown_ = outcome == api::Router::Hold::unknown;
    if (executor_.now() >= give_up) return finish(false);
    executor_.after(stop_record_retry, [this, give_up] { request_record(give_up); });
  });
  executor_.after(give_up + stop_record_retry - executor_.now(), [this] { finish(false); });
}

// Without the record other hosts take over the VMs, so the guard must stay armed.
// (rule 14: lost and stopped hosts)
void GracefulStop::finish(bool recorded) {
  if (std::exchange(finished_, true)) return;
  if (!recorded) {
    log::warning(
        outcome_unknown_
            ? "the leader did not confirm this host's stop. The guard will pause its VMs "
              "when the host lease expires. Run `agentctl host list` on another host: the VMs "
              "fail over unless this host is listed as stopped."
            : "no leader could record this host's stop. The guard will pause its VMs when "
              "the host lease expires, and they will fail over.");
  }
  election_.release(recorded);
  process_.agent_stopped();
}

}  // namespace cierzo
