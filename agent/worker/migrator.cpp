#include "agent/worker/migrator.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration migration_call_deadline = 20s;
constexpr Duration expect_deadline = 60s;  // For creating the destination disk.
constexpr Duration answer_deadline = expect_deadline + 10s;
constexpr Duration ask_every = 1s;
// The copy of the snapshots has no limit of its own. It ends when the source stops asking.
constexpr Duration snapshot_copy_deadline = std::chrono::days(30), unasked_copy_limit = 10s;
// Short, because the VM stays paused until the end is noticed.
constexpr Duration progress_interval = 100ms;
// How long a migration may hold up the VM. Each failure adds as much, because the switchover waits
// for a flush on both hosts, and slow disks must not make every attempt fail.
constexpr Duration hold_timeout = 10s, hold_timeout_max = 30s;
// How long a migration may make no progress, such as while the destination starts its QEMU. It
// grows in the same way, for large VMs.
constexpr Duration stall_timeout = 30s, stall_timeout_max = 2min;
constexpr Duration supervise_interval = 1s;

// Migration calls have their own strand. libvirt blocks indefinitely on a process that the guard
// has paused, and the command that resumes it must not queue behind such a call.
Strand migration_strand(const InstanceName& name, const ResourceName& resource) {
  return action_strand(Pool::migration, "leaving " + name.value, resource);
}

Outcome migration_canceled() { return {FailureKind::other, "it was canceled"}; }

}  // namespace

template <class Callback>
auto Migrator::while_current(const InstanceName& name, Callback callback) {
  return lifetime_.bind(
      [this, name, id = outgoing_.at(name).id, then = std::move(callback)](const auto&... results) {
        const auto move = outgoing_.find(name);
        if (move != outgoing_.end() && move->second.id == id) then(results...);
      });
}

template <class Result>
void Migrator::call_driver(const InstanceName& name, std::function<Result()> work,
                           std::function<void(std::optional<Result>)> then) {
  offload<Result>(executor_, migration_strand(name, outgoing_.at(name).order.instance.resource),
                  migration_call_deadline, std::move(work), while_current(name, std::move(then)));
}

void Migrator::run_after(const InstanceName& name, Duration delay, std::function<void()> then) {
  executor_.after(delay, while_current(name, std::move(then)));
}

void Migrator::abort_in_hypervisor(const InstanceName& name) {
  const Outgoing* move = find_value(outgoing_, name);
  executor_.offload(
      migration_strand(name, move ? move->order.instance.resource : ResourceName{}),
      migration_call_deadline, [driver = driver_, name] { driver->abort(name); }, [](CallEnd) {});
}

// ---- Source

void Migrator::begin_outgoing(Stamp id, const MigrateVm& migrate,
                              std::function<bool()> is_command_valid,
                              std::function<bool()> is_canceled, Done done) {
  const InstanceName& name = migrate.instance.name;
  if (!is_supported())
    return done({FailureKind::other, "the source host does not support live migration"});
  OutgoingMigration& reported = reported_[name];
  reported = {OutgoingMigration::State::in_progress,
              migrate.to,
              migrate.incarnation,
              0,
              0,
              reported.failure,
              migrate.replica};
  outgoing_[name] = {
      id, migrate,        std::move(is_command_valid), std::move(is_canceled), std::move(done),
      {}, executor_.now()};
  auto bytes = std::make_shared<std::uint64_t>(0);
  call_driver<Outcome>(
      name, [driver = driver_, name, bytes] { return driver->disk_size(name, *bytes); },
      [this, name, bytes](std::optional<Outcome> outcome) {
        if (!outcome)
          return finish_outgoing(name, {FailureKind::timeout, "reading the disk size timed out"});
        if (!outcome->ok()) return finish_outgoing(name, *outcome);
        outgoing_.at(name).asked = executor_.now();
        request_admission(name, *bytes);
      });
}

// Repeats the request, because it or its answer is lost if the two hosts reconnect.
void Migrator::request_admission(const InstanceName& name, std::uint64_t disk_bytes) {
  const Outgoing& move = outgoing_.at(name);
  if (!move.asked) return;
  if (move.is_canceled()) return finish_outgoing(name, migration_canceled());
  if (executor_.now() - *move.asked >= answer_deadline) {
    return finish_outgoing(name, {FailureKind::timeout, move.order.to_name + " did not respond"});
  }
  StartVm like;
  like.instance = move.order.instance;
  like.incarnation = move.order.incarnation;
  peers_.send(move.order.to, ExpectVm{move.id, std::move(like), disk_bytes, move.order.replica,
                                      move.order.snapshots});
  run_after(name, ask_every, [this, name, disk_bytes] { request_admission(name, disk_bytes); });
}

void Migrator::received(HostId from, const VmExpected& answer) {
  const auto found = outgoing_.find(answer.instance);
  if (found == outgoing_.end()) return;
  Outgoing& move = found->second;
  if (!move.asked || move.id != answer.id || move.order.to != from) return;
  if (answer.snapshot_bytes != 0) {
    move.asked = executor_.now();
    reported_[answer.instance].bytes = answer.snapshot_bytes;
    reported_[answer.instance].done = answer.copied_bytes;
    return owner_.report_soon();
  }
  move.asked.reset();
  if (!answer.error.empty()) {
    return finish_outgoing(
        answer.instance,
        {FailureKind::other, move.order.to_name + " rejected the migration: " + answer.error});
  }
  open_tunnel(answer.instance, answer.ticket, answer.there);
}

void Migrator::open_tunnel(const InstanceName& name, const TunnelTicket& ticket,
                           const std::string& there) {
  tunnel_->open(outgoing_.at(name).order.to, name, ticket,
                while_current(name, [this, name, there](const Outcome& outcome,
                                                        const MigrationSockets& sockets) {
                  if (!outcome.ok()) return finish_outgoing(name, outcome);
                  migrate(name, sockets, there);
                }));
}

void Migrator::migrate(const InstanceName& name, const MigrationSockets& sockets,
                       const std::string& there) {
  const Outgoing& move = outgoing_.at(name);
  if (move.is_canceled()) return finish_outgoing(name, migration_canceled());
  if (!move.is_command_valid()) {
    return finish_outgoing(
        name, {FailureKind::other, "the host lease ended before the migration could begin"});
  }
  call_driver<Outcome>(
      name,
      [driver = driver_, name, incarnation = move.order.incarnation, sockets, there] {
        return driver->migrate(name, incarnation, sockets, there);
      },
      [this, name, sockets, there](std::optional<Outcome> outcome) {
        // A slow freeze must not use up the attempts, after which the VM would be restarted.
        if (outcome && outcome->kind == FailureKind::frozen)
          return run_after(name, ask_every, [=, this] { migrate(name, sockets, there); });
        // After a timeout the migration may have begun, so its progress is polled.
        if (outcome && !outcome->ok()) return finish_outgoing(name, *outcome);
        Outgoing& begun = outgoing_.at(name);
        begun.progressed_at = begun.vm_worked_at = executor_.now();
        enforce_timeouts(name);
        poll_progress(name);
      });
}

// Has a timer of its own, because the calls for the progress hang when QEMU does. For the same
// reason an abort alone is not enough.
void Migrator::enforce_timeouts(const InstanceName& name) {
  Outgoing& move = outgoing_.at(name);
  const Time now = executor_.now();
  const int attempt = 1 + reported_[name].failure.count;
  const Duration hold_limit = std::min<Duration>(hold_timeout * attempt, hold_timeout_max);
  const Duration stall_limit = std::min<Duration>(stall_timeout * attempt, stall_timeout_max);
  if (now - move.vm_worked_at >= hold_limit) {
    move.given_up = "the VM waited " + format_duration(hold_limit) + " for " + move.order.to_name;
  } else if (now - move.progressed_at >= stall_limit) {
    move.given_up = "it made no progress for " + format_duration(stall_limit);
  } else {
    // The tunnel stays open, so that a switchover in progress completes. An abort that comes before
    // the hypervisor has begun has no effect, so it is repeated.
    if (move.is_canceled()) abort_in_hypervisor(name);
    return run_after(name, supervise_interval, [this, name] { enforce_timeouts(name); });
  }
  tunnel_->close(name);
  abort_in_hypervisor(name);
}

void Migrator::poll_progress(const InstanceName& name) {
  run_after(name, progress_interval, [this, name] {
    call_driver<MigrationProgress>(
        name, [driver = driver_, name] { return driver->progress(name); },
        [this, name](std::optional<MigrationProgress> progress) {
          // A timeout leaves the migration's state unknown. (rule 18: unknown is not down)
          if (!progress || progress->outcome.kind == FailureKind::timeout)
            return poll_progress(name);
          take_progress(name, *progress);
        });
  });
}

void Migrator::take_progress(const InstanceName& name, const MigrationProgress& progress) {
  Outgoing& move = outgoing_.at(name);
  if (!progress.outcome.ok() && !move.given_up.empty()) {
    return finish_outgoing(name, {FailureKind::timeout, move.given_up});
  }
  if (progress.departed && on_departure) on_departure(move.order.to, name, progress.departed);
  if (progress.finished || !progress.outcome.ok()) return finish_outgoing(name, progress.outcome);
  OutgoingMigration& reported = reported_[name];
  const auto percent = [](std::uint64_t done, std::uint64_t bytes) {
    return bytes == 0 ? 0 : done / std::max<std::uint64_t>(bytes / 100, 1);
  };
  const Time now = executor_.now();
  if (progress.done != reported.done || progress.bytes != reported.bytes) move.progressed_at = now;
  if (!progress.holds_vm) move.vm_worked_at = now;
  const bool same_percent =
      percent(progress.done, progress.bytes) == percent(reported.done, reported.bytes);
  reported.bytes = progress.bytes;
  reported.done = progress.done;
  if (!same_percent) owner_.report_soon();
  poll_progress(name);
}

void Migrator::finish_outgoing(const InstanceName& name, const Outcome& outcome) {
  const Outgoing move = std::move(outgoing_.extract(name).mapped());
  tunnel_->close(name);
  OutgoingMigration& reported = reported_[name];
  reported.state = outcome.ok() ? OutgoingMigration::State::left : OutgoingMigration::State::none;
  reported.bytes = reported.done = 0;
  if (!outcome.ok() && move.is_canceled()) return move.done(migration_canceled());
  reported.failure =
      outcome.ok() ? Failure{} : Failure{reported.failure.count + 1, executor_.now(), outcome.text};
  move.done(outcome);
}

// Does not wait for the hypervisor, because the migration fails anyway without its tunnel.
void Migrator::abandon_outgoing(const InstanceName& name) {
  if (outgoing_.contains(name)) {
    run_after(name, Duration::zero(), [this, name] {
      finish_outgoing(name,
                      {FailureKind::other, "the VM was paused, because its host's lease expired"});
    });
  }
  if (driver_ != nullptr) abort_in_hypervisor(name);
}

void Migrator::cancel_for_shutdown() {
  for (const auto& [name, move] : outgoing_) abort_in_hypervisor(name);
}

const OutgoingMigration* Migrator::find_outgoing(const InstanceName& name) const {
  return find_value(reported_, name);
}

void Migrator::forget_outgoing(const InstanceName& name) {
  if (!outgoing_.contains(name)) reported_.erase(name);
}

// ---- Destination

Migrator::~Migrator() {
  for (const auto& [source, order] : announced_) {
    if (order.copy) order.copy->cancel("the agent is stopping");
  }
}

void Migrator::expect_incoming(const Command& order) {
  Announced& known = announced_[order.action.on];
  // A duplicate or late command must not admit the source a second time.
  if (known.id >= order.id) return;
  if (known.copy) known.copy->cancel("another migration has begun");
  known = {order.id, order.action.instance};
}

void Migrator::answer_source(HostId to, const VmExpected& answer) {
  const auto order = announced_.find(to);
  if (order != announced_.end() && order->second.id == answer.id && order->second.asked) {
    order->second.answer = answer;
  }
  peers_.send(to, answer);
}

// An admitted host can reach this host's hypervisor, so the leader must have announced it.
void Migrator::received(HostId from, const ExpectVm& wanted) {
  const InstanceName name = wanted.like.instance.name;
  const auto order = announced_.find(from);
  const bool ordered =
      order != announced_.end() && order->second.id == wanted.id && order->second.name == name;
  if (ordered) order->second.asked_at = executor_.now();
  if (ordered && std::exchange(order->second.asked, true)) {
    if (order->second.answer) {
      peers_.send(from, *order->second.answer);
    } else if (order->second.copy) {
      const TaskControl::Progress copied = order->second.copy->progress();
      peers_.send(from, VmExpected{wanted.id, name, {}, {}, {}, copied.bytes + 1, copied.done});
    }
    return;
  }
  const std::string why = !is_supported() ? "the host does not support live migration"
                          : !ordered      ? "the leader has not announced the migration"
                                          : owner_.arrival_problem(name);
  if (!why.empty()) return answer_source(from, {wanted.id, name, why, {}});
  auto there = std::make_shared<std::string>();
  const auto admit =
      lifetime_.bind([this, from, id = wanted.id, name, there](const Outcome& outcome) {
        if (!outcome.ok()) return answer_source(from, {id, name, outcome.text, {}});
        admitted_[name] = false;
        TunnelTicket ticket;
        const Outcome admission = tunnel_->admit(from, name, ticket);
        owner_.arrival_expected(name);
        answer_source(from, {id, name, admission.text, *there, ticket});
      });
  offload_call(
      executor_, action_strand(Pool::disk, name.value, wanted.like.instance.resource),
      expect_deadline, "creating the destination disk timed out",
      [driver = driver_, wanted, there] {
        return driver->prepare_incoming_migration(wanted.like, wanted.disk_bytes, wanted.replica,
                                                  *there);
      },
      lifetime_.bind([this, from, wanted, admit](const Outcome& outcome) {
        if (!outcome.ok() || wanted.snapshots.empty()) return admit(outcome);
        copy_snapshots(from, wanted, admit);
      }));
}

// The instance's strand keeps the removal of the disk and the next migration from its files.
void Migrator::copy_snapshots(HostId from, const ExpectVm& wanted,
                              std::function<void(Outcome)> done) {
  Announced& order = announced_.at(from);
  if (order.id != wanted.id) return done(migration_canceled());
  order.copy = std::make_shared<TaskControl>();
  offload_call(
      executor_, action_strand(Pool::migration, order.name.value, wanted.like.instance.resource),
      snapshot_copy_deadline, "copying the snapshots timed out",
      [driver = driver_, name = order.name, from, ids = wanted.snapshots, copy = order.copy] {
        return driver->copy_snapshots(name, from, ids, *copy);
      },
      std::move(done));
  cancel_copy_unless_wanted(from, wanted.id, order.copy);
}

void Migrator::cancel_copy_unless_wanted(HostId from, Stamp id,
                                         const std::shared_ptr<TaskControl>& copy) {
  const Announced& order = announced_.at(from);
  if (order.id != id || order.answer) return;
  if (executor_.now() >= order.asked_at + unasked_copy_limit)
    return copy->cancel("the source has given up the migration");
  executor_.after(ask_every,
                  lifetime_.bind([=, this] { cancel_copy_unless_wanted(from, id, copy); }));
}

void Migrator::reject_arrival(const InstanceName& name) {
  if (admitted_.erase(name) > 0) tunnel_->close(name);
}

void Migrator::close_finished_tunnels(const HostPoll& poll) {
  if (admitted_.empty()) return;
  std::set<InstanceName> coming(poll.unarrived.begin(), poll.unarrived.end());
  for (const PolledVm& vm : poll.vms) {
    if (vm.arrival != Arrival::no) coming.insert(vm.metadata.instance);
  }
  for (auto at = admitted_.begin(); at != admitted_.end();) {
    const bool comes = coming.contains(at->first);
    const bool is_over = at->second && !comes;  // A poll may predate the admission.
    at->second = at->second || comes;
    if (is_over) tunnel_->close(at->first);
    at = is_over ? admitted_.erase(at) : std::next(at);
  }
}

}  // namespace cierzo
