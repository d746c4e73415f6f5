#include "agent/cluster/election_driver.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {

ElectionDriver::ElectionDriver(Executor& executor, Store& store, Guard& guard, PeerSender& peers,
                               ElectionListener& listener, const election::Config& config)
    : executor_(executor),
      store_(store),
      guard_(guard),
      peers_(peers),
      listener_(listener),
      node_(config, store.loaded().durable, executor.now()),
      outbox_(node_, config.mutations) {}

void ElectionDriver::tick() { perform(node_.tick(now())); }

void ElectionDriver::receive(HostId from, const election::Message& message) {
  listener_.before_election_step();
  // Each message needs its own clock reading, taken after it arrived.
  perform(node_.step(now(), from, message));
}

void ElectionDriver::connection_broken(HostId peer) {
  perform(node_.connection_broken(now(), peer));
}

void ElectionDriver::propose(election::WriteId write,
                             std::vector<election::CatalogChange> changes) noexcept {
  perform(node_.propose(now(), write, std::move(changes)));
}

void ElectionDriver::change_members(election::WriteId write,
                                    std::vector<election::Member> members) noexcept {
  perform(node_.change_members(now(), write, std::move(members)));
}

void ElectionDriver::hand_over(HostId successor) noexcept {
  perform(node_.hand_over(now(), successor));
}

void ElectionDriver::recover(const election::Recovery& recovery) noexcept {
  perform(node_.recover(now(), recovery));
}

void ElectionDriver::release(bool keep_vms_running) {
  perform(node_.release(now()));
  if (keep_vms_running) guard_.disarm();
  guard_disarmed_ = keep_vms_running;
}

// An exception leaves the election in an unknown state, so no caller may catch it.
void ElectionDriver::perform(election::Output output) noexcept {
  write_deadline(true);
  Batch batch;
  batch.persist = outbox_.push(std::move(output), now());
  if (!batch.persist.empty()) {
    store_.commit(std::move(batch), [this] {
      outbox_.record_sync();
      drain();
    });
  }
  drain();
  arm_timer();
  listener_.after_election_step();
}

// Outputs that the listener causes are queued behind the one that is being delivered.
void ElectionDriver::drain() {
  if (draining_) return;
  draining_ = true;
  for (;;) {
    const std::optional<election::Output> output = outbox_.pop();
    // An acknowledgment tells the leader that the guard is armed, so the deadline comes first.
    if (output || outbox_.may_renew(now())) write_deadline(false);
    if (!output) break;
    for (const election::Send& send : output->messages) peers_.send(send.to, send.message);
    for (const election::Fact& fact : output->facts) listener_.on_fact(fact);
  }
  draining_ = false;
}

// The deadline falls before any other effect, and rises only when the state that it depends on is
// on disk. (rule 13: self-fencing)
void ElectionDriver::write_deadline(bool lower_only) {
  const Time deadline = node_.deadline(), written = guard_.deadline();
  if (guard_disarmed_ || deadline == written || (lower_only && deadline > written)) return;
  // An extension or the rest of an earlier, longer lease must fit, with a margin, or the guard
  // would take the deadline for invalid. (rule 12: host lease; rule 34: long leases)
  const Duration ordinary = node_.timing().host_lease;
  const Duration longest =
      std::max(node_.record().longest.host_lease, election::network_maintenance_max);
  const Duration left = std::min(std::max(deadline, written) - now(), longest);
  const Duration lease = left > ordinary ? left + ordinary : ordinary;
  guard_.set_ordinary_lease(ordinary);
  guard_.set_durations(lease, node_.timing().destroy_after);
  guard_.set_deadline(deadline, now());
}

// Only the timer for `armed_` counts. One that fires too early arms the next, so that most messages
// need no new timer.
void ElectionDriver::arm_timer() {
  const Time next = node_.next_tick();
  if (next >= armed_) return;
  armed_ = next;
  executor_.after(std::max<Duration>(next - now(), Duration::zero()),
                  [this, next] { on_timer(next); });
}

void ElectionDriver::on_timer(Time armed) {
  if (armed != armed_) return;
  armed_ = Time::max();
  if (now() < node_.next_tick()) return arm_timer();
  listener_.before_election_step();
  tick();
}

}  // namespace cierzo
