#include "agent/worker/storage_monitor.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration identify_deadline = 5s;  // Storage that takes longer counts as missing.
constexpr Duration purge_deadline = 2min;   // Deleting a large file can be slow.
constexpr Duration purge_retry = 10min;
constexpr Duration period_trusted_for = 20s;  // Several polls.

// A mount that hangs holds up its strand, so sources are grouped by where they are likely to be
// mounted: /mnt/nfs/vm/a.raw by /mnt/nfs, and /srv/a.raw by /srv.
std::string strand_of(const std::string& source) {
  if (source == pool_source) return "storage " + source;
  if (!source.starts_with('/')) return "storage ";
  const std::string directory = source.substr(0, source.rfind('/') + 1);
  const std::size_t first = directory.find('/', 1);
  return "storage " +
         directory.substr(0, first == source.npos ? 1 : directory.find('/', first + 1));
}

}  // namespace

StorageMonitor::StorageMonitor(Executor& executor, const HostDrivers& drivers, HostId host,
                               std::string host_name, RetentionPolicy policy,
                               ReportTrigger& trigger, EventSink& events)
    : executor_(executor),
      storage_(drivers.storage),
      compute_(drivers.compute),
      images_(drivers.images),
      host_(host),
      host_name_(std::move(host_name)),
      policy_(policy),
      trigger_(trigger),
      events_(events) {}

void StorageMonitor::set_questions(const ReportRequest& request) {
  std::map<std::string, Questions> grouped;
  for (const std::string& source : request.storage)
    grouped[strand_of(source)].sources[source] = std::ranges::binary_search(request.marked, source);
  for (const Requirement& requirement : request.requirements)
    grouped[requirement.is_path() ? strand_of(requirement.name) : "storage requirements"]
        .requirements.push_back(requirement);
  for (const std::string& path : request.images) grouped[strand_of(path)].images.push_back(path);
  if (grouped == questions_) return;
  questions_ = std::move(grouped);
  const auto keep_only = [&](auto& answers, const auto& asked) {
    const auto is_old = [&](const auto& entry) {
      return !std::ranges::binary_search(asked, entry.first);
    };
    if (std::erase_if(answers, is_old) > 0) trigger_.report_soon();
  };
  keep_only(answers_.identities, request.storage);
  keep_only(answers_.late_writes, request.storage);
  keep_only(answers_.requirements, request.requirements);
  keep_only(answers_.images, request.images);
  std::erase_if(stalled_strands_,
                [&](const std::string& strand) { return !questions_.contains(strand); });
  refresh_answers();
}

bool StorageMonitor::has_stalled_external_disk(const VmMetadata& vm) const {
  if (!storage_traits(vm.disk).managed) return stalled_strands_.contains(strand_of(vm.spec.image));
  return vm.external_disks && !stalled_strands_.empty();
}

std::vector<std::string> StorageMonitor::late_writes() const {
  std::vector<std::string> sources;
  for (const auto& [source, allows] : answers_.late_writes) {
    if (allows) sources.push_back(source);
  }
  return sources;
}

void StorageMonitor::add_images(HostInventory& report) const {
  for (const auto& [path, problem] : answers_.images) {
    report.images_asked.push_back(path);
    if (report.images.contains(path)) continue;  // The image is in the image directory.
    if (!problem) report.images[path] = path;
    if (problem && !problem->empty()) report.contents[path].problem = *problem;
  }
}

void StorageMonitor::refresh_answers() {
  for (const auto& [strand, questions] : questions_) refresh_answers(strand, questions);
}

void StorageMonitor::refresh_answers(const std::string& strand, const Questions& questions) {
  if (!busy_strands_.insert(strand).second) return;
  offload<Answers>(
      executor_, {Pool::storage, strand}, identify_deadline,
      [&storage = storage_, &compute = compute_, &images = images_, questions, host = host_] {
        Answers found;
        for (const auto& [source, mark] : questions.sources) {
          std::string& identity = found.identities[source] = storage.identify(source, mark);
          if (!identity.empty()) {
            found.late_writes[source] =
                !identity.starts_with(local_identity) && storage.allows_late_writes(source);
          }
          if (identity.starts_with(local_identity) || identity.starts_with(unmarked_identity)) {
            identity.insert(identity.find(':') + 1, std::to_string(host.value) + ":");
          }
        }
        for (const Requirement& requirement : questions.requirements)
          found.requirements[requirement] = compute.check_requirement(requirement);
        for (const std::string& path : questions.images) {
          found.images[path] =
              images.has_path(path) ? std::nullopt : std::optional(images.path_problem(path));
        }
        return found;
      },
      lifetime_.bind([this, strand, questions](std::optional<Answers> found) {
        busy_strands_.erase(strand);
        const auto wanted = questions_.find(strand);
        if (wanted == questions_.end()) return;
        if (wanted->second != questions) return refresh_answers(strand, wanted->second);
        const auto is_marked = [](const auto& source) { return source.second; };
        stalled_strands_.erase(strand);
        if (!found && std::ranges::any_of(questions.sources, is_marked))
          stalled_strands_.insert(strand);
        const Answers before = answers_;
        for (const std::string& path : questions.images) {
          answers_.images[path] =
              found ? found->images[path] : "its storage does not respond. Check its server";
        }
        if (!found) found.emplace();  // After a timeout, each other answer is the empty one.
        for (const auto& [source, mark] : questions.sources)
          answers_.identities[source] = found->identities[source];
        // Late writes are likeliest when the storage has stopped answering, so an answer stays.
        for (const auto& [source, allows] : found->late_writes)
          answers_.late_writes[source] = allows;
        for (const Requirement& requirement : questions.requirements)
          answers_.requirements[requirement] = found->requirements[requirement];
        if (answers_ != before) trigger_.report_soon();
      }));
}

// Returns the retained disks with their `expires_at`.
std::vector<RetainedDisk> StorageMonitor::retained_with_expiry(const DiskInventory& disks) {
  std::vector<RetainedDisk> timed = disks.retained;
  // The disks of an unavailable class stay listed, or a restore of one would count as finished.
  for (const RetainedDisk& disk : retained_) {
    if (!disk.pooled && !value_or(disks.classes, disk.storage_class).problem.empty() &&
        !find_by(timed, &RetainedDisk::id, disk.id))
      timed.push_back(disk);
  }
  const PoolAccess pool = disks.pool.access;
  timers_.update(timed, pool == PoolAccess::none || pool == PoolAccess::usable,
                 disks.retention_ages, disks.wall_time, executor_.now());
  if (const auto ages = timers_.take_ages_to_store(executor_.now())) {
    executor_.offload(
        {Pool::disk, "retention ages"}, purge_deadline,
        [&storage = storage_, ages] { storage.store_retention_ages(*ages); }, [](CallEnd) {});
  }
  return timed;
}

void StorageMonitor::set_retention_period(Duration period) {
  if (std::exchange(policy_.period, period) < period) expired_.clear();
  timers_.set_period(period);
}

void StorageMonitor::confirm_period(std::vector<std::string> expendable) {
  if (!awaits_period_) return;  // The leader lists the disks only when it is asked.
  expendable_ = std::move(expendable);
  // The command that ends the need for a disk does not name it, so it gets a whole period then.
  for (const RetainedDisk& disk : retained_) {
    if (std::ranges::binary_search(expendable_, disk.id)) {
      timers_.release(disk);
    } else if (expired_.contains(disk.id)) {
      timers_.withhold(disk);
    }
  }
  period_trusted_until_ = executor_.now() + period_trusted_for;
  awaits_period_ = false;
  trigger_.poll_soon();
}

void StorageMonitor::update(const DiskInventory& disks) {
  refresh_answers();
  std::set<std::string> known, still_listed;
  for (const RetainedDisk& disk : retained_) known.insert(disk.id);
  std::vector<RetainedDisk> timed = retained_with_expiry(disks);
  retained_.clear();
  for (RetainedDisk& disk : timed) {
    if (deleted_.contains(disk.id)) {
      still_listed.insert(disk.id);
      continue;
    }
    // Every host lists a disk in the pool, and would repeat the event.
    if (has_listed_disks_ && !disk.pooled && !known.contains(disk.id)) {
      events_.add("disk", disk.instance.value,
                  describe(disk) + " is retained until " + format_wall_time(disk.expires_at) +
                      " (" + disk.reason + "); see: agentctl disk list " + disk.instance.value);
    }
    retained_.push_back(std::move(disk));
  }
  has_listed_disks_ = true;
  deleted_ = std::move(still_listed);
  const bool may_expire = period_trusted_until_ && executor_.now() < *period_trusted_until_;
  expired_.clear();
  for (const RetainedDisk& disk : retained_) {
    if (disk.expires_at <= disks.wall_time) expired_.insert(disk.id);
  }
  const bool awaits = !may_expire && !expired_.empty();
  if (std::exchange(awaits_period_, awaits) != awaits) trigger_.report_soon();
  // A poll that lists a deleted disk has also measured the free space before the deletion.
  for (const auto& [name, usage] : disks.classes) {
    if (deleted_.empty() && !is_evicting_ && usage.problem.empty()) evict(disks, name, may_expire);
  }
}

void StorageMonitor::evict(const DiskInventory& disks, const std::string& storage_class,
                           bool may_expire) {
  const DiskSpace& space = disks.classes.at(storage_class).space;
  std::erase_if(retry_at_, [&](const auto& entry) { return entry.second <= executor_.now(); });
  std::vector<RetainedDisk> candidates = retained_;
  std::erase_if(candidates,
                [&](const RetainedDisk& disk) { return disk.storage_class != storage_class; });
  const bool has_own = std::ranges::count(candidates, false, &RetainedDisk::pooled) > 0;
  std::erase_if(candidates, [&](const RetainedDisk& disk) {
    return retry_at_.contains(disk.id) || timers_.is_withheld(disk);
  });
  for (RetainedDisk& disk : candidates) {
    if (!may_expire || !std::ranges::binary_search(expendable_, disk.id))
      disk.expires_at = std::numeric_limits<std::int64_t>::max();
  }
  const auto next = next_eviction(candidates, policy_, space, disks.wall_time);
  const std::string free =
      "only " + format_bytes(space.free) + " are free" + storage_class_suffix(storage_class);
  if (!next) {
    const bool is_short = has_own && is_short_of_space(policy_, space);
    if (!std::exchange(shortage_reported_[storage_class], is_short) && is_short) {
      events_.add("disk", {},
                  "warning: " + free + " for disks on " + host_name_ +
                      ". Retained stateful disks are never deleted early. To free space, use "
                      "`agentctl disk list` and `agentctl disk purge`");
    }
    return;
  }
  is_evicting_ = true;
  remove(next->disk,
         next->expired   ? "its retention period has ended"
         : next->surplus ? "the host keeps other replicas of that disk"
                         : free + " for disks",
         [this, disk = next->disk](const Outcome& outcome) {
           is_evicting_ = false;
           if (outcome.ok() || outcome.kind == FailureKind::not_found) return;
           retry_at_[disk.id] = executor_.now() + purge_retry;
           events_.add("disk", disk.instance.value,
                       "warning: " + describe(disk) + " cannot be deleted: " + outcome.text);
         });
}

void StorageMonitor::purge(const InstanceName& instance, const std::string& id,
                           std::function<void(const Outcome&)> done) {
  RetainedDisk disk;
  disk.instance = instance;
  disk.id = id;
  const auto listed = std::ranges::find(retained_, id, &RetainedDisk::id);
  disk.pooled = listed != retained_.end() && listed->pooled;
  remove(disk, "an administrator purged it", std::move(done));
}

// The instance's strand orders the deletion with a restore of the same disk.
void StorageMonitor::remove(const RetainedDisk& disk, const std::string& why,
                            std::function<void(const Outcome&)> done) {
  offload_call(
      executor_, {Pool::disk, disk.instance.value}, purge_deadline, "the deletion timed out",
      [&storage = storage_, disk] { return storage.purge(disk.instance, disk.id); },
      lifetime_.bind([this, disk, why, done = std::move(done)](const Outcome& outcome) {
        if (outcome.ok()) {
          deleted_.insert(disk.id);
          std::erase_if(retained_,
                        [&](const RetainedDisk& retained) { return retained.id == disk.id; });
          events_.add("disk", disk.instance.value,
                      "retained " + describe(disk) + " was deleted: " + why);
          trigger_.report_soon();
          trigger_.poll_soon();
        }
        done(outcome);
      }));
}

std::string StorageMonitor::describe(const RetainedDisk& disk) const {
  return "disk " + disk.id + " of " + disk.instance.value +
         (disk.pooled ? " in Ceph" : " on " + host_name_);
}

}  // namespace cierzo
