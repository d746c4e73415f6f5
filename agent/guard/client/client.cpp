#include "agent/guard/client/client.hpp"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace cierzo {
namespace {

using namespace std::chrono_literals;
using guard::SharedMemory;
using guard::SlotState;

// The guard beats 50 times a second. After this much silence the host sends no stamps, long before
// an unenforced lease could expire.
constexpr Duration guard_timeout = 250ms;
// A guard that is silent for this long is killed, so that a new one can start.
constexpr Duration guard_hangs_after = 2s;
constexpr Duration start_guard_again = 1s;
constexpr Duration answer_limit = 1s;
constexpr const char* start_hint = "run: systemctl start cierzo-guard";

// Waits for `done`, at most for answer_limit.
template <class Done>
bool await_answer(SharedMemory& shm, Done done) {
  const auto give_up = std::chrono::steady_clock::now() + answer_limit;
  for (;;) {
    const std::uint32_t seen = shm.answers;
    if (done()) return true;
    const auto left = give_up - std::chrono::steady_clock::now();
    if (left <= Duration::zero()) return false;
    guard::futex_wait(shm.answers, seen, left);
  }
}

Outcome no_answer() {
  return {FailureKind::unreachable, std::string("the guard does not respond; ") + start_hint};
}

Outcome not_managed(const InstanceName& name) {
  return {FailureKind::not_found,
          "cannot resume " + name.value + ": the guard does not manage its process"};
}

Outcome refused(const InstanceName& name) {
  return {FailureKind::other, "the guard refused to resume " + name.value +
                                  ": the host lease has expired since the command was sent"};
}

}  // namespace

GuardClient::GuardClient(GuardClientConfig config) : config_(std::move(config)) { open(); }

// The shared memory keeps the state for the next agent. An agent that exits without disarming
// leaves its PID there, so the guard sees that it has died.
GuardClient::~GuardClient() = default;

void GuardClient::open() {
  auto mapped = std::make_shared<guard::MappedMemory>(config_.version);
  guard::OlderGuard older;
  std::string why = mapped->open(config_.shared_memory, config_.boot, older);
  if (older.pid != 0) replace_older(older);
  const std::lock_guard lock(mutex_);
  slots_.clear();
  why_not_open_ = std::move(why);
  // If the file is missing or corrupt, keep the old mapping: its deadline must still be enforced.
  if (mapped->seen() != nullptr) seen_ = mapped;
  mapped_ = why_not_open_.empty() ? std::move(mapped) : nullptr;
  ++mapping_id_;
  if (shm() == nullptr) return;
  shm()->agent_beat = 0;
  shm()->agent.started = guard::read_process_stat(getpid()).started;
  shm()->agent.pid = getpid();
  read_slots();
}

// Indexes the processes that an earlier agent registered.
void GuardClient::read_slots() {
  for (std::size_t i = 0; i < guard::slots_max; ++i) {
    const guard::Slot& slot = shm()->slots[i];
    const SlotState state = slot.state;
    if (state != SlotState::held && state != SlotState::offered) continue;
    const InstanceName name{
        std::string(slot.name.data(), strnlen(slot.name.data(), guard::name_max))};
    const auto [found, is_new] = slots_.emplace(name, i);
    if (!is_new && shm()->slots[found->second].serial < slot.serial) found->second = i;
  }
}

// ---- Main loop

void GuardClient::beat(Time now) {
  const Duration passed = std::min(now - std::exchange(beat_at_, now), 2 * beat_every);
  if (child_ && waitpid(*child_, nullptr, WNOHANG) != 0) child_.reset();
  if (shm() != nullptr) {
    shm()->agent_beat = now.count();
    const std::int64_t seen = shm()->guard_beat, who = shm()->guard.pid;
    const bool silent = seen == std::exchange(guard_beat_, seen);
    guard_silent_ = silent ? guard_silent_ + passed : Duration::zero();
    // A guard that has just started does not hang, however long there was no guard before it.
    const bool same = who == std::exchange(guard_pid_, who);
    guard_hangs_ = silent && same ? guard_hangs_ + passed : Duration::zero();
    if (guard_silent_ < guard_timeout) return;
  }
  // The guard is missing, dead or hung. A new guard may have created a new file.
  if (shm() == nullptr || !mapped_->is_at(config_.shared_memory)) open();
  replace_guard(now);
  pause_unguarded(now);
}

// Pauses the VMs in place of a missing guard, because the leader may be starting them elsewhere.
// The next guard finds them stopped and treats them as paused; only a guard resumes them. This also
// covers an outdated mapping or one of another version, whose deadline is never extended.
void GuardClient::pause_unguarded(Time now) {
  const guard::SharedMemory* const shm = seen();
  if (shm == nullptr) return;
  const Time deadline{shm->deadline.load()};
  if (deadline == guard::disarmed || deadline > now) return;
  // A zero deadline means that there never was a lease, so destroy_after has no start.
  // (rule 14: lost and stopped hosts)
  const bool releases_disks =
      deadline > Time{} && now >= deadline + Duration{shm->destroy_after.load()};
  for (std::size_t i = 0; i < shm->slot_count; ++i) {
    const guard::Slot& slot = guard::slot_of(*shm, i);
    const SlotState state = slot.state;
    if (state != SlotState::held && state != SlotState::offered) continue;
    const std::uint32_t flags = slot.flags;
    if ((flags & (guard::flag_ignore | guard::flag_released)) != 0) continue;
    const int pidfd = guard::open_process(slot.process.pid, slot.process.started);
    if (pidfd < 0) continue;
    const bool kill =
        (flags & guard::flag_dma) != 0 || (releases_disks && (flags & guard::flag_shared) != 0);
    guard::send_signal(pidfd, kill ? SIGKILL : SIGSTOP);
    close(pidfd);
  }
}

void GuardClient::replace_guard(Time now) {
  if (shm() != nullptr) {
    const int pidfd = guard::open_process(shm()->guard.pid, shm()->guard.started);
    if (pidfd >= 0) {
      if (guard_hangs_ >= guard_hangs_after) guard::send_signal(pidfd, SIGKILL);
      close(pidfd);
      return;
    }
  }
  if (config_.program.empty() || child_ || now < start_guard_at_) return;
  start_guard_at_ = now + start_guard_again;
  start_guard();
}

// Kills a guard that uses an older layout of the shared memory. Its unit, or this agent, then
// starts the installed guard, which takes the shared memory over. SIGTERM would make it kill paused
// VMs. This is done only once: if the old guard comes back, an administrator has to look.
void GuardClient::replace_older(const guard::OlderGuard& older) {
  if (replaced_older_) return;
  const int pidfd = guard::open_process(older.pid, older.started);
  if (pidfd < 0) return;
  replaced_older_ = guard::send_signal(pidfd, SIGKILL);
  close(pidfd);
}

// Starts the guard in its own session with only the standard streams, so it outlives the agent.
void GuardClient::start_guard() {
  std::string program = config_.program, option = "--shared-memory", file = config_.shared_memory;
  char* words[] = {program.data(), option.data(), file.data(), nullptr};
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_addclosefrom_np(&actions, 3);
  pid_t child = 0;
  if (posix_spawn(&child, program.c_str(), &actions, &attributes, words, environ) == 0) {
    child_ = child;
  }
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
}

bool GuardClient::alive(Time now) const {
  if (shm() == nullptr) return false;
  const Time beat{shm()->guard_beat.load()};
  return beat != Time{} && now - beat < guard_timeout && beat - now < guard_timeout;
}

std::string GuardClient::error(Time now) const {
  if (shm() == nullptr) return why_not_open_;
  if (!alive(now)) return std::string("the guard is not running or hangs; ") + start_hint;
  if (!knows_all_vms()) return "the guard is waiting for libvirtd to list the running VMs";
  return {};
}

Time GuardClient::deadline() const {
  if (seen() == nullptr) return Time{};
  const Time deadline{seen()->deadline.load()};
  return deadline == guard::disarmed ? Time{} : deadline;
}

void GuardClient::set_deadline(Time deadline, Time now) {
  guard::SharedMemory* const shared = shm();
  if (shared == nullptr) return;
  // Count a late extension before overwriting the deadline, which the guard may not have seen pass.
  // If the two clocks differ slightly, either the guard saw it pass or the extension was in time.
  const Time previous{shared->deadline.load()};
  if (previous <= now) ++shared->late_extensions;
  shared->deadline = deadline.count();
  // A timely extension needs no wakeup, because the guard reads the deadline again before it acts.
  if (previous <= now || deadline < previous) guard::futex_wake(shared->doorbell);
}

void GuardClient::set_durations(Duration host_lease, Duration destroy_after) {
  if (shm() == nullptr) return;
  shm()->host_lease = host_lease.count();
  shm()->destroy_after = destroy_after.count();
}

void GuardClient::set_ordinary_lease(Duration length) {
  if (shm() == nullptr) return;
  shm()->ordinary_lease_ms = static_cast<std::uint32_t>(length / std::chrono::milliseconds(1));
}

void GuardClient::disarm() {
  if (shm() == nullptr) return;
  shm()->deadline = guard::disarmed.count();
  shm()->agent.pid = 0;
  guard::futex_wake(shm()->doorbell);
}

bool GuardClient::knows_all_vms() const { return shm() != nullptr && shm()->complete != 0; }

void GuardClient::set_complete(std::uint64_t mapping_id) {
  const std::lock_guard lock(mutex_);
  if (shm() != nullptr && mapping_id == mapping_id_) shm()->complete = 1;
}

std::uint64_t GuardClient::mapping_id() const {
  const std::lock_guard lock(mutex_);
  return mapping_id_;
}

// The change needs no answer, because the guard reads the flags in every pass.
void GuardClient::set_released(const InstanceName& name, bool released) {
  const std::lock_guard lock(mutex_);
  guard::Slot* const slot = shm() == nullptr ? nullptr : find(name);
  if (slot == nullptr) return;
  const std::uint32_t flag = guard::flag_released;
  slot->flags = released ? slot->flags | flag : slot->flags & ~flag;
  guard::futex_wake(shm()->doorbell);
}

Guarding GuardClient::guarding(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  const guard::Slot* const slot = shm() == nullptr ? nullptr : find(name);
  if (slot == nullptr) return Guarding::none;
  return (slot->flags & guard::flag_released) != 0 ? Guarding::released : Guarding::guarded;
}

std::uint64_t GuardClient::changes() const { return shm() == nullptr ? 0 : shm()->changes.load(); }

// ---- Any thread

guard::Slot* GuardClient::find(const InstanceName& name) const {
  const auto found = slots_.find(name);
  if (found == slots_.end()) return nullptr;
  guard::Slot& slot = shm()->slots[found->second];
  return slot.state == SlotState::held || slot.state == SlotState::offered ? &slot : nullptr;
}

guard::Generation GuardClient::pause_number(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  if (shm() == nullptr) return 0;
  const guard::Slot* const slot = find(name);
  return slot == nullptr ? 0 : slot->pause_number.load();
}

guard::Slot* GuardClient::free_slot() const {
  for (guard::Slot& slot : shm()->slots) {
    const SlotState state = slot.state;
    if (state == SlotState::empty || state == SlotState::ended) return &slot;
  }
  return nullptr;
}

void GuardClient::put(const ManagedVm& vm, guard::Slot& slot) {
  SharedMemory& shared = *mapped_->get();  // `slot` lies in it, so it is mapped.
  const auto index = static_cast<std::size_t>(&slot - shared.slots.data());
  // Forget the slot's previous instance, or its name would refer to the new process.
  std::erase_if(slots_, [index](const auto& entry) { return entry.second == index; });
  slot.state = SlotState::empty;
  slot.flags = (vm.ignore ? guard::flag_ignore : 0U) | (vm.shared ? guard::flag_shared : 0U) |
               (vm.process.dma ? guard::flag_dma : 0U);
  slot.process.pid = vm.process.pid;
  slot.process.started = vm.process.started;
  slot.serial = ++shared.serials;
  slot.name.fill('\0');
  vm.name.value.copy(slot.name.data(), guard::name_max);
  slots_[vm.name] = index;
  slot.state = SlotState::offered;
}

Outcome GuardClient::manage(const ManagedVm& vm) {
  std::unique_lock lock(mutex_);
  if (shm() == nullptr) return {FailureKind::unreachable, why_not_open_};
  guard::Slot* slot = find(vm.name);
  const bool same = slot != nullptr && slot->process.pid == vm.process.pid &&
                    slot->process.started == vm.process.started;
  if (same && slot->state == SlotState::held) return {};
  if (!same) {
    slot = free_slot();
    if (slot == nullptr) {
      return {FailureKind::no_capacity,
              "the guard cannot manage more than " + std::to_string(guard::slots_max) + " VMs"};
    }
    put(vm, *slot);
  }
  const auto mapped = mapped_;
  const std::uint64_t serial = slot->serial;
  lock.unlock();
  SharedMemory& shared = *mapped->get();
  guard::futex_wake(shared.doorbell);
  const auto decided = [&] { return slot->state != SlotState::offered || slot->serial != serial; };
  if (!await_answer(shared, decided)) return no_answer();
  if (slot->state == SlotState::held && slot->serial == serial) return {};
  return {FailureKind::not_found, "the process of " + vm.name.value + " has exited"};
}

Outcome GuardClient::resume(const InstanceName& name, guard::Generation generation) {
  std::unique_lock lock(mutex_);
  if (shm() == nullptr) return {FailureKind::unreachable, why_not_open_};
  guard::Slot* const slot = find(name);
  if (slot == nullptr || slot->state != SlotState::held) return not_managed(name);
  if (slot->pause_number == 0) return {};
  if (generation == 0) return refused(name);
  const auto mapped = mapped_;
  // Write the request under the mutex, while the slot still belongs to this instance. VMs that were
  // paused together share a generation.
  const std::uint64_t serial = slot->serial;
  slot->pause_to_end = generation;
  lock.unlock();
  guard::futex_wake(mapped->get()->doorbell);
  const auto answered = [&] { return slot->pause_to_end == 0 || slot->serial != serial; };
  if (!await_answer(*mapped->get(), answered)) {
    // Withdraw the request, so that it is not granted after it was reported as failed.
    guard::Generation asked = generation;
    if (slot->pause_to_end.compare_exchange_strong(asked, 0)) return no_answer();
  }
  if (slot->serial != serial || slot->state != SlotState::held) return not_managed(name);
  return slot->pause_number == 0 ? Outcome{} : refused(name);
}

}  // namespace cierzo
