#include "resources/storage/replica/replica_store.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <future>
#include <thread>
#include <tuple>

#include "manifests/number.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/json.hpp"
#include "resources/model/storage/snapshot.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/named_lock.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/space_use.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/nbd/digests.hpp"
#include "resources/storage/reasons.hpp"
#include "resources/storage/replica/undo_log.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t allocation_step = 64 << 20;
constexpr auto replica_check_limit = std::chrono::seconds(30);  // Half of the time for a step.
// Long enough for the leader to count several failures, and to choose another host.
constexpr auto preparation_backoff = std::chrono::seconds(30);
constexpr auto progress_wait_limit = std::chrono::seconds(1);  // For all replicas of a poll.

// Names come from the network, and must not lead out of the directory.
void check_replica_name(const std::string& name) {
  if (name.starts_with('.') || name.find_first_of(std::string("/ \n\0", 4)) != name.npos) {
    refuse("'" + name + "' is not a valid disk name");
  }
}

// Returns 0 for an entry that is not named INSTANCE.GENERATION.
std::uint64_t generation_in(const fs::path& directory) {
  const std::string text = directory.extension().string();
  return text.empty() ? 0 : manifests::parse_number<std::uint64_t>(text.substr(1)).value_or(0);
}

EarlierCopy copy_in(const InstanceName& name, const ReplicaDirectory& replica) {
  return {replica.files(), name.value + "-" + read_owner(replica.owner_path()).id};
}

// Only an empty replica can get snapshots. A large disk without another replica would have a single
// copy for too long, so it keeps its earlier copy. The leader moves that replica later.
bool must_begin_empty(const EarlierCopy& copy, const Replicate& step) {
  constexpr std::uint64_t quick_copy_bytes_max = 1 << 30;
  std::uint64_t bytes = 0;
  for (const auto& [volume, allocated] : step.layout.allocated) bytes += allocated;
  if (step.snapshots.empty() || step.lacks_space ||
      (step.method == SyncMethod::full && bytes > quick_copy_bytes_max))
    return false;
  std::set<std::string> tags;
  (void)guarded([&] { tags = read_metadata_of(copy.files.at(""), true).snapshots; });
  return !std::ranges::all_of(step.snapshots,
                              [&](const auto& id) { return tags.contains(snapshot_tag(id)); });
}

void create_empty_files(const ReplicaDirectory& replica, const DiskLayout& layout,
                        const Image& image) {
  for (const auto& [volume, bytes] : layout.sizes) {
    const std::string path = replica.file(volume);
    if (!volume.empty()) make_private_directory(replica.path + "/volumes");
    create_qcow2(path, volume.empty() ? &image : nullptr, bytes, "the replica");
    sync_directory(fs::path(path).parent_path());
  }
}

ReplicaMarker require_marker(const ReplicaDirectory& replica) {
  const auto marker = replica.marker();
  if (!marker) refuse(FailureKind::not_found, replica.path + " is missing");
  return *marker;
}

// Empties the root disk of a copy from before a takeover. The bitmap of the new root disk marks all
// that it has beyond its image. The ID comes last, so that an interrupted call is repeated.
void renew_root_disk(const InstanceName& name, const ReplicaDirectory& replica, const Image& image,
                     std::uint64_t bytes, const DiskOwner& owner) {
  const std::string made = replica.file("") + ".new";
  create_qcow2(made, &image, bytes, "the replica");
  sync_with_mode(made, 0600);
  rename_file(made, replica.file(""));
  remove_file(replica.changes_path(""));
  sync_directory(replica.path);
  write_owner(replica.owner_path(), name, owner);
}

// Until it is complete, a replica is also promised the thin data that has yet to arrive.
SpaceUse space_use_of(const ReplicaDirectory& replica, const ReplicaMarker& marker) {
  SpaceUse use = measure_space_use(read_owner(replica.owner_path()), replica.files());
  if (marker.complete) return use;
  const std::uint64_t used = rounded_allocation(replica.files());
  use.promised = marker.reserved_bytes - std::min(marker.reserved_bytes, used);
  return use;
}

// With it, nothing is noted in a replica after its server has ended. The generations share it.
std::string progress_lock_name(const ReplicaDirectory& replica) {
  return fs::path(replica.path).replace_extension().string();
}

// With it, the files of a replica that list() has found served stay until it has read them.
std::string listing_lock_name(const ReplicaDirectory& replica) {
  return progress_lock_name(replica) + " listing";
}

// Another thread writes, so that a class that hangs does not hold up the poll.
// (rule 37.7: suspended storage classes)
void note_progress_until(const ReplicaDirectory& replica,
                         std::chrono::steady_clock::time_point until) {
  if (!NamedLock(progress_lock_name(replica), std::chrono::milliseconds(0)).is_held()) return;
  std::packaged_task<void()> note([replica] {
    const NamedLock no_close(progress_lock_name(replica));
    if (is_nbd_server_running(replica.path)) replica.note_progress();
  });
  const std::future<void> noted = note.get_future();
  std::thread(std::move(note)).detach();
  (void)noted.wait_until(until);  // After a failure, the next poll tries again.
}

}  // namespace

std::uint64_t rounded_allocation(const VolumePaths& files) {
  std::uint64_t bytes = 0;
  for (const auto& [volume, path] : files) bytes += allocated_size(path);
  return (bytes + allocation_step - 1) / allocation_step * allocation_step;
}

void measure_replicas(SpaceReading& reading) {
  for (const fs::path& path : list_directory(reading.directory + "/replicas")) {
    const ReplicaDirectory replica{path};
    (void)guarded([&] {  // list() reports an unreadable replica.
      const auto marker = replica.marker();
      if (!marker || generation_in(path) == 0 || !is_nbd_server_running(path)) return;
      const SpaceUse use = space_use_of(replica, *marker);
      reading.promised += use.promised;
      if (marker->complete || use.promised == 0)
        reading.excess[{{path.stem()}, generation_in(path)}] = use.excess;
    });
  }
}

ReplicaStore::ReplicaStore(const Disks& disks, NbdListener listener, std::uint64_t hash_rate)
    : disks_(disks), hash_rate_(hash_rate), servers_(std::move(listener)) {}

ReplicaDirectory ReplicaStore::directory_of(const InstanceName& name,
                                            std::uint64_t generation) const {
  check_replica_name(name.value);
  const std::string entry = "replicas/" + name.value + "." + std::to_string(generation);
  const StorageClasses& classes = disks_.classes();
  return {classes.find(entry).value_or(classes.first_directory() + "/" + entry)};
}

std::string ReplicaStore::root_for(const Replicate& step) const {
  return disks_.classes().directory(step.storage_class) + "/replicas";
}

ReplicaDirectory ReplicaStore::directory_for(const InstanceName& name,
                                             const Replicate& step) const {
  return {root_for(step) + "/" + name.value + "." + std::to_string(step.generation)};
}

// The newest is first.
std::vector<ReplicaDirectory> ReplicaStore::directories_of(const InstanceName& name) const {
  std::vector<ReplicaDirectory> found;
  for (const fs::path& path : disks_.classes().list("replicas")) {
    if (path.stem() == name.value && generation_in(path) != 0) found.push_back({path});
  }
  std::ranges::sort(found, std::greater{},
                    [](const auto& directory) { return generation_in(directory.path); });
  return found;
}

// Returns none for the remains of an interrupted step. `until` ends the wait for note_progress().
std::optional<Replica> ReplicaStore::describe(const fs::path& path, ClassUsages& usage,
                                              std::chrono::steady_clock::time_point until) const {
  const ReplicaDirectory directory{path};
  Replica replica;
  replica.instance = {path.stem()};
  replica.generation = generation_in(path);
  replica.storage_class = disks_.classes().class_of(path);
  // A preparation stores the port before it ends, so it is looked at first.
  std::unique_lock lock(mutex_);
  if (const auto found = preparations_.find(replica.instance);
      found != preparations_.end() && found->second.generation == replica.generation &&
      !found->second.task->outcome()) {
    const TaskControl::Progress hashing = found->second.task->progress();
    replica.preparing = true;
    replica.hashing_bytes = hashing.bytes;
    replica.hashed = hashing.done / allocation_step * allocation_step;
  }
  replica.digested_for = replica.generation;
  if (const auto found = digests_.find(path); found != digests_.end()) {
    const std::optional<Outcome> outcome = found->second.task->outcome();
    replica.digested_for = outcome && !outcome->ok() ? 0 : found->second.generation;
    replica.digesting = !outcome;
  }
  std::pair<std::string, DiskSamples> taken;
  if (const auto found = samples_.find(path); found != samples_.end()) taken = found->second;
  lock.unlock();
  if (!taken.first.empty() && taken.first == directory.identity()) replica.samples = taken.second;
  // The leader repeats `confirm` or `revert` until the log is gone, which is their last change.
  const bool has_undo_log = UndoLog{directory}.exists();
  const auto marker = directory.marker();
  if (!marker) return std::nullopt;
  frozen_.check(path, FrozenServers::Clock::now());
  const NamedLock no_close(listing_lock_name(directory));
  const bool serves = marker->port != 0 && is_nbd_server_running(path);
  if (serves && marker->complete) (void)guarded([&] { note_progress_until(directory, until); });
  replica.resource = {marker->resource};
  replica.disk_id = copy_in(replica.instance, directory).disk_id;
  replica.complete = marker->complete && !has_undo_log;
  replica.bytes = rounded_allocation(directory.files());
  replica.port = serves ? marker->port : 0;
  replica.key = serves && !marker->complete ? nbd_server_key(path) : "";
  replica.method = marker->method;
  replica.base = marker->base;
  replica.reverts = marker->reverts || has_undo_log;
  replica.unverified = marker->unverified;
  if (serves && !marker->complete) replica.history = directory.history();
  if (!serves || !marker->complete) replica.digested_for = 0;
  if (serves || replica.preparing)
    usage[replica.storage_class].promised_bytes += space_use_of(directory, *marker).promised;
  return replica;
}

std::vector<Replica> ReplicaStore::list(ClassUsages& usage, UnreadableFiles* unreadable) const {
  std::vector<Replica> replicas;
  const auto until = std::chrono::steady_clock::now() + progress_wait_limit;
  for (const fs::path& path : disks_.classes().list("replicas")) {
    if (generation_in(path) == 0) continue;
    try_read_entry({path.stem()}, unreadable, [&] {
      if (auto replica = describe(path, usage, until)) replicas.push_back(std::move(*replica));
    });
  }
  std::ranges::sort(replicas, {}, [](const Replica& listed) {
    return std::tie(listed.instance, listed.generation);
  });
  return replicas;
}

// ---- New replicas

DiskOwner ReplicaStore::make_owner(const InstanceName& name, const Replicate& step,
                                   const Image& image) const {
  DiskOwner owner;
  owner.samples[image.path] = fingerprint_image(image.path);
  const std::string& sample = step.layout.image_sample;
  if (!sample.empty() && owner.samples[image.path] != sample) {
    refuse(image.path + " differs from the image on which the disk of " + name.value +
           " was created; put the same file on both hosts");
  }
  // The replica keeps the disk's identity, so that cloud-init does not set the guest up again.
  owner.id = step.layout.id.substr(std::min(step.layout.id.size(), name.value.size() + 1));
  check_replica_name(owner.id);
  owner.image = step.image;
  owner.stateful = true;
  for (const auto& [volume, bytes] : step.layout.sizes) {
    check_replica_name(volume);
    if (volume.empty()) continue;
    owner.volumes.insert(volume);
    if (!step.reserved_disks.contains(volume)) owner.thin.insert(volume);
  }
  owner.sized = step.reserved_disks.contains("");
  return owner;
}

// Returns the copy that the step may use up. Without one, it returns the newest other copy that has
// the disk's identity, or volumes, which outlive a root disk.
std::optional<EarlierCopy> ReplicaStore::find_copy(const InstanceName& name,
                                                   const Replicate& step) const {
  std::vector<EarlierCopy> copies;
  if (disks_.overlays().contains(name))
    copies.push_back({disks_.files(name), disks_.disk_id(name)});
  if (step.reuses != 0) {
    const ReplicaDirectory replica = directory_of(name, step.reuses);
    if (step.reuses_disk) return copies.empty() ? std::nullopt : std::optional(copies.front());
    return replica.marker() ? std::optional(copy_in(name, replica)) : std::nullopt;
  }
  for (const ReplicaDirectory& replica : directories_of(name)) {
    (void)guarded([&] {  // An unreadable replica is of no use.
      if (replica.marker().value_or(ReplicaMarker{}).complete)
        copies.push_back(copy_in(name, replica));
    });
  }
  const RetentionArea& retention = disks_.retention();
  const std::vector<RetainedDisk> retained = retention.list();
  for (auto disk = retained.rbegin(); disk != retained.rend(); ++disk) {
    if (disk->instance != name || disk->partial) continue;
    copies.push_back(
        {retention.volumes(name, disk->id), name.value + "-" + retention.owner(name, disk->id).id});
    copies.back().files[""] = retention.disk_path(name, disk->id);
  }
  const auto useful = std::ranges::find_if(copies, [&](const EarlierCopy& copy) {
    return copy.disk_id == step.layout.id ||
           (copy.files.size() > 1 && step.layout.sizes.size() > 1);
  });
  return useful == copies.end() || step.lacks_space ? std::nullopt : std::optional(*useful);
}

// Makes the copy the replica of the step if a bitmap covers it. After each line, the copy is either
// complete or can be reverted, unless the host lacks the space for that.
bool ReplicaStore::reuse_copy(const InstanceName& name, const Replicate& step, const Image& image,
                              const EarlierCopy& copy) {
  const ReplicaDirectory replica = directory_for(name, step);
  const ReplicaDirectory old = directory_of(name, step.reuses);
  ReplicaMarker marker{.resource = step.resource.value, .base = step.reuses, .complete = true};
  if (!step.reuses_disk) {
    marker = require_marker(old);
    marker.unverified = marker.unverified || !old.was_closed_in_order();
  }
  if (!marker.complete || !step.generations.contains(marker.base) ||
      !has_layout(copy, step.layout, image)) {
    return false;
  }
  if (step.reuses_disk) {
    make_private_directory(replica.path);
    DiskOwner owner = make_owner(name, step, image);
    owner.id = disks_.owner_of(name).id;
    write_owner(replica.owner_path(), name, owner);
    if (!demote_disk(disks_, name, step.reuses, replica, marker)) return false;
  } else {
    // After an interrupted demotion, the former disk has the same files.
    const bool is_shared =
        path_exists(old.changes_path("")) && fs::hard_link_count(old.file("")) > 1;
    if (is_shared || !is_intact(old)) return false;
    rename_file(old.path, replica.path);
  }
  sync_directory(root_for(step));
  replica.reopen();
  if (copy.disk_id != step.layout.id)
    renew_root_disk(name, replica, image, step.layout.sizes.at(""), make_owner(name, step, image));
  else if (const DiskOwner owner = make_owner(name, step, image);
           owner != read_owner(replica.owner_path()))
    write_owner(replica.owner_path(), name, owner);  // The reservations have changed.
  CopyHistory history = copy.history;
  if (copy.disk_id != step.layout.id) history.volumes.erase("");
  replica.note_history(history);
  // With the snapshot, each block that is sent takes new space.
  marker.reverts = !step.lacks_space;
  const bool logs = marker.reverts && has_large_tables(replica.files());
  UndoLog{replica}.remove();
  for (const auto& [volume, path] : replica.files()) {
    SnapshotChange(replica.file("")).run([&, &file = path, bytes = step.layout.sizes.at(volume)] {
      delete_snapshot(file, outdated_snapshot);
      grow_disk(file, bytes);  // The bitmap has grown with the disk, whose new part began as zeros.
      if (marker.reverts && !logs) create_snapshot(file, outdated_snapshot);
    });
    const std::string digests = digests_path(replica.path, volume);
    remove_file(digests);  // A scrub of the old generation may still have it open.
    clear_digests(digests, virtual_size(path));
    if (!path_exists(replica.changes_path(volume))) continue;
    const std::uintmax_t file_bytes = fs::file_size(digests);
    run_disk_tool({"cp", "--", replica.changes_path(volume), digests}, qemu_img_limit,
                  "cannot list the changed blocks");
    fs::resize_file(digests, file_bytes);  // The list may be from before the disk has grown.
  }
  if (logs) UndoLog{replica}.create();
  marker.port = 0;
  marker.reserved_bytes = step.layout.used_bytes;
  marker.method = SyncMethod::bitmap;
  marker.complete = false;
  replica.store(marker);
  start_server(replica, marker, image, step.address);
  return true;
}

void ReplicaStore::create(const InstanceName& name, const Replicate& step, const Image& image,
                          const std::optional<EarlierCopy>& seed) {
  const ReplicaDirectory replica = directory_for(name, step);
  make_private_directory(replica.path);
  write_owner(replica.owner_path(), name, make_owner(name, step, image));
  create_empty_files(replica, step.layout, image);
  std::map<std::string, std::string> digests;
  for (const auto& [volume, bytes] : step.layout.sizes)
    clear_digests(digests[replica.file(volume)] = digests_path(replica.path, volume), bytes);
  sync_directory(replica.path);
  sync_directory(root_for(step));
  sync_directory(fs::path(root_for(step)).parent_path());
  const ReplicaMarker marker{
      step.resource.value, 0, step.layout.used_bytes,
      seed || !step.snapshots.empty() ? SyncMethod::comparison : step.method};
  if (marker.method == SyncMethod::full) return start_server(replica, marker, image, step.address);
  if (seed) link_seeds(*seed, step.layout, image, replica);
  if (seed && step.reuses != 0 && step.lacks_space) {
    if (step.reuses_disk) disks_.remove(name);
    if (!step.reuses_disk) erase(name, step.reuses);
  }
  replica.store(marker);
  auto task =
      std::make_shared<BackgroundTask>([=, this, client = step.address](TaskControl& control) {
        fill_replica_from_seeds(replica, seed ? seed->history : CopyHistory{}, control);
        if (!seed && !step.snapshots.empty()) copy_snapshots(name, step, image, control);
        hash_disks(digests, hash_rate_, control);
        start_server(replica, marker, image, client);
      });
  Preparation preparation{step.generation, std::move(task)};
  const std::lock_guard lock(mutex_);
  constexpr std::size_t ended_preparations_max = 256;  // Forgetting one only ends its backoff.
  if (preparations_.size() > ended_preparations_max)
    std::erase_if(preparations_,
                  [](const auto& entry) { return entry.second.task->outcome().has_value(); });
  std::swap(preparations_[name], preparation);  // An earlier one ends after the lock is released.
}

// A disk without any replica needs one more than its snapshots do.
void ReplicaStore::copy_snapshots(const InstanceName& name, const Replicate& step,
                                  const Image& image, TaskControl& control) {
  const ReplicaDirectory replica = directory_for(name, step);
  const Outcome copied = guarded(
      [&] { remote_snapshots.copy(step.primary, name, step.snapshots, replica.files(), control); });
  if (copied.ok() || step.method != SyncMethod::full) return require_ok(copied);
  control.check();
  create_empty_files(replica, step.layout, image);
}

void ReplicaStore::start_server(const ReplicaDirectory& replica, ReplicaMarker marker,
                                const Image& image, const std::string& client) {
  // libvirt may have left a file to QEMU's user, who has no business with a replica.
  for (const auto& [volume, path] : replica.files()) {
    if (::lchown(path.c_str(), ::geteuid(), ::getegid()) != 0) refuse_errno(path);
  }
  marker.port = servers_.start(replica.path, replica.files(), image, client);
  if (const UndoLog log{replica}; log.exists()) log.begin();
  replica.store(marker);
}

// The leader sees only that such a replica has no server, and would try again at once.
void ReplicaStore::refuse_after_failure(const InstanceName& name) {
  const std::lock_guard lock(mutex_);
  const auto last = preparations_.find(name);
  if (last == preparations_.end()) return;
  const auto now = std::chrono::steady_clock::now();
  const Outcome outcome = last->second.task->outcome().value_or(Outcome{});
  if (outcome.ok()) return;
  last->second.failed_at = last->second.failed_at.value_or(now);
  if (now - *last->second.failed_at < preparation_backoff) throw Refused{outcome};
}

void ReplicaStore::serve(const InstanceName& name, const Replicate& step) {
  if (directory_of(name, step.generation).marker()) return;
  (void)disks_.directory_of(name);  // A promotion could not replace a disk that is unavailable.
  const ReplicaDirectory replica = directory_for(name, step);
  check_replica_name(step.resource.value);
  if (!step.layout.sizes.contains("") || step.resource.value.empty()) {
    refuse("the description of the disk is incomplete");
  }
  refuse_after_failure(name);
  make_private_directory(root_for(step));
  for (const ReplicaDirectory& other : directories_of(name)) {
    bool is_unfinished = false;  // An unreadable replica stays, and does not prevent a new one.
    (void)guarded([&] { is_unfinished = !other.marker(); });
    if (is_unfinished) other.remove();
  }
  const Image image = disks_.find(step.image);
  (void)make_owner(name, step, image);
  std::optional<EarlierCopy> copy = find_copy(name, step);
  // A replica in another class is duplicated, so that the disk is audited against it (rule 25.15:
  // saved blocks). It is never used up, which would free no space in this class.
  const bool changes_class =
      copy && disks_.classes().class_of(copy->files.at("")) != step.storage_class;
  if (changes_class && (step.reuses == 0 || step.reuses_disk || step.lacks_space)) copy.reset();
  if (copy && must_begin_empty(*copy, step)) copy.reset();
  if (copy && step.reuses_disk) {
    copy->history = {.generation = step.reuses, .has_crashed = true};
    for (const auto& file : copy->files) copy->history.volumes.insert(file.first);
  } else if (copy && step.reuses != 0) {
    stop(name, step.reuses);
    copy->history = directory_of(name, step.reuses).describe_as_earlier_copy();
  }
  if (copy && step.reuses != 0 && !changes_class && reuse_copy(name, step, image, *copy)) return;
  try {
    create(name, step, image, copy);
  } catch (const Refused&) {
    replica.remove();
    throw;
  }
}

// The marker comes first, because a snapshot that is left behind only takes space.
void ReplicaStore::confirm(const InstanceName& name, std::uint64_t generation) {
  const ReplicaDirectory replica = directory_of(name, generation);
  ReplicaMarker marker = require_marker(replica);
  const bool has_snapshot = std::exchange(marker.reverts, false) && !UndoLog{replica}.exists();
  marker.complete = true;
  marker.base = generation;
  replica.store(marker);
  std::size_t position = 0;
  for (const auto& [volume, path] : replica.files()) {
    remove_file(replica.changes_path(volume));
    clear_digests(digests_path(replica.path, volume), virtual_size(path));
    const std::string snapshot = R"({"name":)" + json_string(outdated_snapshot) + R"(,"device":)" +
                                 json_string(nbd_node_name(position++)) + "}";
    if (!has_snapshot || !is_nbd_server_running(replica.path)) continue;
    (void)guarded([&] {
      SnapshotChange(replica.file("")).run([&] {
        call_nbd_server(replica.path, "blockdev-snapshot-delete-internal-sync", snapshot);
      });
    });
  }
  UndoLog{replica}.remove();
}

ReplicaDirectory ReplicaStore::require_in_sync(const InstanceName& name,
                                               std::uint64_t generation) const {
  const ReplicaDirectory replica = directory_of(name, generation);
  if (!require_marker(replica).complete || !is_nbd_server_running(replica.path))
    refuse("the replica of " + name.value + " is not in sync");
  replica.require_plain_headers();
  const auto images = read_owner(replica.owner_path()).samples;
  if (!images.empty() && !images.contains(backing_file(replica.file(""))))
    refuse(FailureKind::unfit, replica.file("") + " is damaged: its header names another image");
  return replica;
}

void ReplicaStore::digest(const InstanceName& name, std::uint64_t generation, std::uint64_t audit) {
  const ReplicaDirectory replica = require_in_sync(name, generation);
  std::map<std::string, std::string> files;
  for (const auto& [volume, path] : replica.files())
    files[path] = digests_path(replica.path, volume);
  end_digest(replica);
  const std::lock_guard lock(mutex_);
  digests_[replica.path] = {
      audit, std::make_shared<BackgroundTask>(
                 [=, this](TaskControl& control) { hash_disks(files, hash_rate_, control); })};
}

void ReplicaStore::end_digest(const ReplicaDirectory& replica) {
  std::unique_lock lock(mutex_);
  const auto ended = digests_.extract(replica.path);
  lock.unlock();  // The task's destructor waits for its thread.
}

// The lock makes close() wait, so the marker cannot reappear in a replica that is being removed.
void ReplicaStore::mark_verified(const InstanceName& name, std::uint64_t generation) {
  const NamedLock no_close(progress_lock_name(directory_of(name, generation)));
  const ReplicaDirectory replica = require_in_sync(name, generation);
  ReplicaMarker marker = require_marker(replica);
  marker.unverified = false;
  replica.store(marker);
}

// ---- Closed replicas

void ReplicaStore::close(const InstanceName& name, std::uint64_t generation) {
  end_digest(directory_of(name, generation));
  std::unique_lock lock(mutex_);
  const auto found = preparations_.find(name);
  // A failed preparation stays, for refuse_after_failure().
  if (found != preparations_.end() && found->second.generation == generation &&
      found->second.task->outcome().value_or(Outcome{}).ok()) {
    const std::shared_ptr<BackgroundTask> task = found->second.task;
    preparations_.erase(found);
    lock.unlock();
    task->stop();
  }
  if (lock) lock.unlock();
  const ReplicaDirectory closed = directory_of(name, generation);
  stop_nbd_server(closed.path);
  // Wait for the calls that have still seen the server.
  NamedLock(progress_lock_name(closed)).unlock();
  const NamedLock unused(listing_lock_name(closed));
}

void ReplicaStore::stop(const InstanceName& name, std::uint64_t generation) {
  const ReplicaDirectory replica = directory_of(name, generation);
  close(name, generation);
  replica.note_closed(!has_nbd_server_crashed(replica.path));
}

// Applying the snapshot or the log can be repeated until the marker says that it has been done.
void ReplicaStore::revert(const InstanceName& name, std::uint64_t generation) {
  const ReplicaDirectory replica = directory_of(name, generation);
  std::optional<ReplicaMarker> marker = replica.marker();
  if (!marker) return;
  const UndoLog log{replica};
  if (!marker->reverts) return log.remove();
  close(name, generation);
  replica.require_plain_headers();
  replica.reopen();
  const bool logs = log.exists();
  if (logs) log.apply();
  SnapshotChange(replica.file("")).run([&] {
    for (const auto& [volume, path] : replica.files()) {
      if (!logs) apply_snapshot(path, outdated_snapshot);
    }
    marker->reverts = false;
    marker->complete = true;
    replica.store(*marker);
    for (const auto& [volume, path] : replica.files()) delete_snapshot(path, outdated_snapshot);
  });
  replica.note_closed(false);
  log.remove();
}

bool ReplicaStore::verify(const InstanceName& name, std::uint64_t generation, bool hurries) {
  const ReplicaDirectory replica = directory_of(name, generation);
  if (!replica.marker()) return false;  // An interrupted promotion has moved it.
  const Duration limit = hurries && is_nbd_server_running(replica.path)
                             ? quick_check_time_limit(replica.files(), replica_check_limit)
                             : Duration(replica_check_limit);
  stop(name, generation);
  replica.require_unchanged();
  replica.require_plain_headers();
  return check_structure(replica.files(), limit) || limit < replica_check_limit;
}

void ReplicaStore::inspect(const InstanceName& name, std::uint64_t generation) {
  const ReplicaDirectory replica = directory_of(name, generation);
  (void)require_marker(replica);
  const bool is_quick = verify(name, generation);
  const std::string identity = replica.identity();
  DiskSamples samples;
  for (const auto& [volume, path] : replica.files()) {
    samples[volume] = is_quick ? sample_disk(path) : DiskSample{};
  }
  const Paths existing = disks_.classes().list("replicas");
  const std::lock_guard lock(mutex_);
  std::erase_if(samples_, [&](const auto& entry) {
    return std::ranges::count(existing, fs::path(entry.first)) == 0;
  });
  samples_[replica.path] = {identity, std::move(samples)};
}

void ReplicaStore::erase(const InstanceName& name, std::uint64_t generation) {
  close(name, generation);
  const ReplicaDirectory replica = directory_of(name, generation);
  require_no_writer(replica.files());
  replica.remove();
}

void ReplicaStore::retain(const InstanceName& name, std::uint64_t generation, bool spare) {
  const ReplicaDirectory replica = directory_of(name, generation);
  if (!replica.marker()) return;
  // The move needs a little space, and a spare copy would be evicted at once anyway.
  std::error_code error;
  if (spare && fs::space(replica.path, error).available < allocation_step)
    return erase(name, generation);
  close(name, generation);
  DiskOwner owner = read_owner(replica.owner_path());
  owner.spare = spare;
  owner.outdated_replica = true;
  write_owner(replica.owner_path(), name, owner);
  disks_.retention().adopt(name, random_hex(8), replica.path, outdated_replica_reason);
}

// ---- Replicas that become the disk

void ReplicaStore::promote(const InstanceName& name, std::uint64_t generation,
                           const Incarnation& incarnation) {
  const ReplicaDirectory replica = directory_of(name, generation);
  // The ID follows from the generation, so that an interrupted promotion can be continued.
  const std::string id = sha256("replica " + std::to_string(generation)).substr(0, 8);
  const std::optional<ReplicaMarker> marker = replica.marker();
  if (marker) {
    close(name, generation);
    replica.require_plain_headers();
    repair_after_snapshot_change(replica.files());  // The mark does not move with the files.
    disks_.retention().adopt(name, id, replica.path, "a replica that was being promoted");
  }
  disks_.restore(name, {id, incarnation});
  // The former disk has the bitmap of this name too, so it can catch up. Nothing depends on that.
  (void)guarded([&] {
    for (const auto& [volume, path] : disks_.files(name)) {
      delete_snapshot(path, outdated_snapshot);
      if (marker && (!marker->complete || marker->base == generation))
        deferred_bitmaps.add(name, path, generation);
    }
  });
}

void ReplicaStore::lend_files_to_migration(const Instance& instance, std::uint64_t generation) {
  const ReplicaDirectory replica = require_in_sync(instance.name, generation);
  disks_.link_files_for_migration(instance, replica.files(), read_owner(replica.owner_path()));
}

// The directory goes before the disk counts as arrived, so that no replica ever shares its files
// with a disk in use. If this host fails in between, the source still has the current disk.
void ReplicaStore::hand_over(const InstanceName& name, const std::set<std::uint64_t>& replicas) {
  if (replicas.empty()) refuse("the VM has not arrived on a replica that is in sync");
  const VolumePaths files = disks_.files(name);
  for (const ReplicaDirectory& replica : directories_of(name)) {
    std::error_code error;
    if (!fs::equivalent(replica.file(""), files.at(""), error)) continue;
    if (!replicas.contains(generation_in(replica.path)))
      refuse("the VM has not arrived on a replica that is in sync");
    erase(name, generation_in(replica.path));
    sync_directory(fs::path(replica.path).parent_path());
  }
  for (const auto& [volume, path] : files) {
    remove_bitmaps(path);
    delete_snapshot(path, outdated_snapshot);
    for (const std::uint64_t generation : replicas)
      (void)guarded([&, &file = path] { deferred_bitmaps.add(name, file, generation); });
  }
}

}  // namespace cierzo
