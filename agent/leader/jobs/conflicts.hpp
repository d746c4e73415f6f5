// What each kind of job holds and needs, and the one table that says what happens when a job or a
// command meets an open job. Pure. (docs/design/JOBS.md, "Conflicts")
#pragma once
#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/jobs/records.hpp"

namespace cierzo {

// What a job or a command does, as a bit mask.
struct Use {
  enum Bits : std::uint32_t {
    any_job = 1U << 0U,
    names_resource = 1U << 1U,  // The job's record has the name of the resource.
    needs_resource = 1U << 2U,  // The job ends when its resource is deleted.
    works_on_disks = 1U << 3U,  // Only one such job runs for a resource at a time.
    reads_vms = 1U << 4U,       // It copies the disks of VMs, which may be running.
    replaces_disks = 1U << 5U,  // A stopped VM does not start before the job has ended.
    changes_snapshots = 1U << 6U,
    boots_test_vms = 1U << 7U,
    rehearses = 1U << 8U,
    uses_repository = 1U << 9U,
    restores = 1U << 10U,
    prunes = 1U << 11U,
    changes_image = 1U << 12U,
    deletes_image = 1U << 13U,
    moves_vms = 1U << 14U,
    drills = 1U << 15U,
    upgrades = 1U << 16U,
    selftests = 1U << 17U,
    scrubs = 1U << 18U,
    settles_saved_blocks = 1U << 19U,
    controls_vm = 1U << 20U,  // The job starts, stops, resets or moves one VM.
    starts = 1U << 21U,
    interrupts = 1U << 22U,  // It stops, restarts or moves a VM.
    rescues = 1U << 23U,
    // Only commands do the following.
    deletes = 1U << 24U,
    renames = 1U << 25U,
    redeclares_disks = 1U << 26U,  // It removes an instance, or changes its image, mode or volumes.
    swaps_disk = 1U << 27U,        // It gives an instance a retained disk or an empty one.
    purges_disk = 1U << 28U,
    removes_repository = 1U << 29U,
    recovers = 1U << 30U,
  };
};

// What an operation does, and to which objects. The texts must outlive it.
struct Intent {
  std::uint32_t uses = 0;
  std::string_view resource{};
  std::string_view instance{};  // Empty stands for all instances of the resource.
  std::string_view object{};    // The repository, the image or the retained disk.
};

// The second intent is for the source of a clone, and uses nothing for any other job.
[[nodiscard]] std::array<Intent, 2> intents_of(const jobs::Job& job);

// True if the job does one of these things to its own resource or object.
[[nodiscard]] inline bool job_does(const jobs::Job& job, std::uint32_t uses) {
  return (intents_of(job)[0].uses & uses) != 0;
}

// True once the job may have tasks or effects.
[[nodiscard]] bool has_begun(const jobs::Job& job);

// The answer to an operation that meets an open job. A later one has precedence.
enum class CollisionAnswer : std::uint8_t {
  interrupts,  // The operation goes ahead, and the job fails unless it finishes first.
  waits,       // The operation takes effect once the job has ended.
  ends,        // The operation goes ahead, and ends the job.
  refused,
};

struct Collision {
  CollisionAnswer answer;
  const jobs::Job* job;  // The open job. It points into the records.
};

// Returns the open jobs that a command with these intents meets, each with its answer.
[[nodiscard]] std::vector<Collision> find_collisions(std::span<const Intent> command,
                                                     const JobRecords& records);
// The same for a job, which may be among the records itself.
[[nodiscard]] std::vector<Collision> find_collisions(const jobs::Job& job,
                                                     const JobRecords& records);

// Returns a job for which `job` must wait before it begins, or null.
[[nodiscard]] const jobs::Job* find_awaited_job(const jobs::Job& job, const JobRecords& records);
// Returns an open job that ends `job`, or null.
[[nodiscard]] const jobs::Job* find_superseding_job(const jobs::Job& job,
                                                    const JobRecords& records);

// Returns "the restore job 3fa9c1d2".
[[nodiscard]] std::string name_job(const jobs::Job& job);

}  // namespace cierzo
