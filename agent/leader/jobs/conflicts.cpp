#include "agent/leader/jobs/conflicts.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

// What two operations must have in common to collide.
enum class Shared : std::uint8_t { cluster, resource, instance, object, fetched_disk };

// The open jobs that count.
enum class Among : std::uint8_t {
  begun,
  earlier,
  all
};  // `earlier` includes those that have begun.

struct ConflictRule {
  std::uint32_t newcomer;  // The operation does one of these things,
  std::uint32_t open;      // and the open job does one of these.
  Shared shared;
  Among among;
  CollisionAnswer answer;
};

// A pair without a row does not collide, so both go ahead.
// clang-format off
constexpr auto conflict_table = [] {
  using enum Use::Bits;
  using Is = CollisionAnswer;
  return std::to_array<ConflictRule>({
      // A job meets a job.
      {works_on_disks, works_on_disks | drills, Shared::resource, Among::begun, Is::waits},
      {changes_snapshots, changes_snapshots, Shared::resource, Among::earlier, Is::waits},
      // Both would count on the same free memory.
      {boots_test_vms, boots_test_vms, Shared::cluster, Among::begun, Is::waits},
      // Pruning locks the repository, and could remove the backup that a restore is about to read.
      {prunes, uses_repository, Shared::object, Among::begun, Is::waits},
      {prunes, restores, Shared::object, Among::all, Is::waits},
      {uses_repository, prunes, Shared::object, Among::begun, Is::waits},
      // A test must not delay a job that replaces the data which the test is about.
      {replaces_disks, rehearses, Shared::resource, Among::all, Is::ends},
      {changes_image, changes_image, Shared::object, Among::earlier, Is::waits},
      {deletes_image, changes_image, Shared::object, Among::all, Is::refused},
      {selftests, selftests, Shared::cluster, Among::earlier, Is::waits},
      {selftests | upgrades, upgrades, Shared::cluster, Among::all, Is::refused},
      {drills, moves_vms, Shared::cluster, Among::all, Is::refused},
      {drills, names_resource, Shared::resource, Among::all, Is::refused},
      // An ordinary scrub can take days, so it gives way.
      {scrubs, scrubs | settles_saved_blocks, Shared::instance, Among::all, Is::refused},
      {settles_saved_blocks, settles_saved_blocks, Shared::instance, Among::all, Is::refused},
      {settles_saved_blocks, scrubs, Shared::instance, Among::all, Is::ends},

      // A command, or the job for one VM, meets a job.
      {starts, replaces_disks, Shared::instance, Among::all, Is::waits},
      {rescues, replaces_disks, Shared::instance, Among::all, Is::refused},
      {starts | interrupts, reads_vms, Shared::instance, Among::begun, Is::interrupts},
      {redeclares_disks | swaps_disk, replaces_disks, Shared::instance, Among::all, Is::refused},
      {swaps_disk, works_on_disks, Shared::instance, Among::begun, Is::refused},
      {purges_disk, replaces_disks, Shared::fetched_disk, Among::all, Is::refused},
      {deletes, needs_resource | controls_vm, Shared::resource, Among::all, Is::ends},
      {renames, names_resource, Shared::resource, Among::all, Is::refused},
      {removes_repository, uses_repository, Shared::object, Among::begun, Is::refused},
      {removes_repository, uses_repository, Shared::object, Among::all, Is::ends},
      {recovers, any_job, Shared::cluster, Among::all, Is::ends},
  });
}();
// clang-format on

// Returns what a job does. The framework derives the job's life cycle from it.
std::uint32_t uses_of(const jobs::Job& job) {
  using enum Use::Bits;
  constexpr std::uint32_t on_disks = needs_resource | works_on_disks;
  switch (job.kind()) {
    case jobs::BACKUP:
      return on_disks | reads_vms | uses_repository;
    case jobs::RESTORE:
      return on_disks | replaces_disks | uses_repository | restores;
    case jobs::VERIFY:
      return uses_repository | boots_test_vms;
    case jobs::EXTRACT:
      return uses_repository;
    case jobs::PRUNE:
      return uses_repository | prunes;
    case jobs::SNAPSHOT:
      return on_disks | reads_vms | changes_snapshots;
    case jobs::SNAPSHOT_ROLLBACK:
      return on_disks | replaces_disks | changes_snapshots;
    case jobs::SNAPSHOT_DELETE:
      return on_disks | changes_snapshots;
    case jobs::CLONE:
      return on_disks | replaces_disks;
    case jobs::REHEARSAL:  // It may be about a resource that does not exist yet.
      return (job.rehearsal().revision() == 0 ? works_on_disks : on_disks) | reads_vms |
             boots_test_vms | rehearses;
    case jobs::DRILL:
      return needs_resource | drills | moves_vms;
    case jobs::REBALANCE:
      return moves_vms;
    case jobs::UPGRADE:
      return upgrades | moves_vms;
    case jobs::SELFTEST:
      return selftests;
    case jobs::IMPORT:
    case jobs::BUILD:
      return changes_image;
    case jobs::IMAGE_DELETE:
      return changes_image | deletes_image;
    case jobs::SCRUB:
      return job.scrub().saved() == jobs::Scrub::SAVED_UNSPECIFIED ? scrubs : settles_saved_blocks;
    case jobs::START:
      return controls_vm | starts;
    case jobs::RESTART:
      return controls_vm | interrupts | (job.request().rescue_cd().empty() ? 0U : rescues);
    case jobs::STOP:
    case jobs::RESET:
    case jobs::MIGRATE:
      return controls_vm | interrupts;
    default:  // The others are tasks without a job.
      return 0;
  }
}

bool have_in_common(Shared shared, const Intent& newcomer, const Intent& open,
                    const jobs::Job& open_job) {
  const bool same_resource = !open.resource.empty() && open.resource == newcomer.resource;
  switch (shared) {
    case Shared::cluster:
      return true;
    case Shared::resource:
      return same_resource;
    case Shared::instance:
      return open.instance.empty() || newcomer.instance.empty()
                 ? same_resource
                 : open.instance == newcomer.instance;
    case Shared::object:
      return open.object == newcomer.object;
    case Shared::fetched_disk:
      return std::ranges::contains(open_job.parts(), newcomer.object, &backup::Part::disk_id);
  }
  std::unreachable();
}

// `self` is null for a command, which comes after all jobs.
bool is_among(Among among, const jobs::Job& open, const jobs::Job* self) {
  if (among == Among::all || has_begun(open)) return true;
  return among == Among::earlier && (self == nullptr || std::pair(open.number(), open.id()) <
                                                            std::pair(self->number(), self->id()));
}

// An upgrade moves no VM while it waits for its self-test, whose steps must not collide with it.
bool is_step_of(const Intent& newcomer, const jobs::Job& upgrade, const JobRecords& records) {
  const jobs::Job* test = find_value(records, upgrade.upgrade().selftest_job());
  return test != nullptr && !newcomer.resource.empty() &&
         uses_temporary_resource(*test, std::string(newcomer.resource));
}

// Calls `visit` with the answer of each row that applies to the newcomer and the open job.
void visit_answers(std::span<const Intent> newcomer, const jobs::Job* self, const jobs::Job& open,
                   const auto& visit) {
  if (has_ended(open.state()) || (self != nullptr && self->id() == open.id())) return;
  const std::array<Intent, 2> theirs = intents_of(open);
  for (const Intent& mine : newcomer) {
    for (const ConflictRule& rule : conflict_table) {
      if ((rule.newcomer & mine.uses) == 0) continue;
      for (const Intent& other : theirs) {
        if ((rule.open & other.uses) != 0 && have_in_common(rule.shared, mine, other, open) &&
            is_among(rule.among, open, self))
          visit(rule.answer, mine);
      }
    }
  }
}

bool has_answer(const jobs::Job& newcomer, const jobs::Job& open, CollisionAnswer wanted) {
  bool found = false;
  visit_answers(intents_of(newcomer), &newcomer, open,
                [&](CollisionAnswer answer, const Intent&) { found = found || answer == wanted; });
  return found;
}

std::vector<Collision> collect_collisions(std::span<const Intent> newcomer, const jobs::Job* self,
                                          const JobRecords& records) {
  std::vector<Collision> found;
  for (const auto& [id, open] : records) {
    std::optional<CollisionAnswer> strongest;
    visit_answers(newcomer, self, open, [&](CollisionAnswer answer, const Intent& mine) {
      if (!is_step_of(mine, open, records)) strongest = std::max(strongest, std::optional(answer));
    });
    if (strongest) found.push_back({.answer = *strongest, .job = &open});
  }
  return found;
}

}  // namespace

std::array<Intent, 2> intents_of(const jobs::Job& job) {
  Intent own{.uses = Use::any_job | uses_of(job),
             .resource = job.resource(),
             .instance = job.only_instance(),
             .object = job.has_image() ? job.image().name() : job.backup().repository()};
  if (!job.resource().empty()) own.uses |= Use::names_resource;
  if (job.has_scrub()) own.instance = job.scrub().instance();
  if (job.has_request()) {
    own.resource = job.request().resource();
    own.instance = job.request().instance();
  }
  if (job.state() == jobs::DELETING)  // Its result is known, and it only cleans up.
    own.uses &= ~(Use::needs_resource | Use::replaces_disks | Use::reads_vms | Use::rehearses);
  if (!job.has_clone()) return {own, Intent{}};
  Intent source{.uses = Use::names_resource | Use::works_on_disks,
                .resource = job.clone().source()};
  if (job.state() == jobs::WAITING || job.state() == jobs::RUNNING)
    source.uses |= Use::needs_resource | Use::reads_vms;
  return {own, source};
}

// A self-test is WAITING until its first task runs, but has its hosts before.
bool has_begun(const jobs::Job& job) {
  return job.state() != jobs::WAITING || (job.has_selftest() && !job.parts().empty());
}

std::vector<Collision> find_collisions(std::span<const Intent> command, const JobRecords& records) {
  return collect_collisions(command, nullptr, records);
}

std::vector<Collision> find_collisions(const jobs::Job& job, const JobRecords& records) {
  return collect_collisions(intents_of(job), &job, records);
}

const jobs::Job* find_awaited_job(const jobs::Job& job, const JobRecords& records) {
  for (const auto& [id, open] : records) {
    if (has_answer(job, open, CollisionAnswer::waits)) return &open;
  }
  return nullptr;
}

const jobs::Job* find_superseding_job(const jobs::Job& job, const JobRecords& records) {
  for (const auto& [id, other] : records) {
    if (!has_ended(other.state()) && has_answer(other, job, CollisionAnswer::ends)) return &other;
  }
  return nullptr;
}

std::string name_job(const jobs::Job& job) {
  return "the " + kind_name(job.kind()) + " job " + job.id();
}

}  // namespace cierzo
