#include "agent/worker/backup/tasks.hpp"

#include <algorithm>
#include <filesystem>

#include "agent/proto/json.hpp"
#include "agent/worker/backup/directory_check.hpp"
#include "agent/worker/backup/disks.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/schema/export/validation.hpp"
#include "resources/storage/local/disk_format.hpp"

namespace cierzo {
namespace {

constexpr std::size_t record_error_bytes_max = 1024;

// Runs `examine` in a child process, because the writer of a repository decides what it costs.
std::string examine_declaration(const std::function<std::string()>& examine) {
  const ChildResult result = compute_in_child(
      examine, {std::chrono::seconds(60), 512 * 1024 * 1024, record_error_bytes_max});
  if (result.end == ChildResult::End::not_started)
    refuse("no process could be started to read the declaration in the backup; try again");
  if (result.end != ChildResult::End::done)
    refuse("the declaration in the backup cannot be expanded within 60 s and 512 MiB");
  return result.output;
}

std::vector<StoredBackup> list_stored(const TaskContext& context) {
  context.control.begin_step("reading repository " + context.task.repository().name());
  std::string damage;
  std::vector<BackupAlias> aliases;
  for (const backup::FormerName& former : context.task.former_names())
    aliases.push_back({former.name(), former.cluster(), former.until(), former.owner()});
  std::vector<StoredBackup> backups = find_backups(context.repository.snapshots(damage), aliases);
  // Pruning would take the affected backup for an incomplete or an unverified one.
  if (!damage.empty() && context.task.kind() == jobs::PRUNE) refuse(damage);
  if (!damage.empty()) context.control.warn(damage);
  const std::string& resource = context.task.resource();
  std::erase_if(backups, [&](const StoredBackup& backup) {
    return !resource.empty() && backup.owner != resource;
  });
  return backups;
}

void list_complete(const TaskContext& context) {
  const std::string& instance = context.task.only_instance();
  for (const StoredBackup& backup : list_stored(context)) {
    if (backup.complete && (instance.empty() || has_instance(backup, instance)))
      *context.result.add_backups() = to_listed(backup);
  }
}

void inspect_backup(const TaskContext& context) {
  OpenBackup opened(context);
  *context.result.add_backups() = to_listed(opened.stored());
  *context.result.mutable_declaration() = opened.declaration();
}

// Only the backups of a deleted resource are removed by their ID. It has no policy.
StoredBackup find_named_backup(const std::vector<StoredBackup>& backups, const jobs::Task& task) {
  const auto found = std::ranges::find(backups, task.backup(), &StoredBackup::id);
  if (found != backups.end() && found->complete) return *found;
  refuse(FailureKind::not_found,
         "there is no backup " + task.backup() + " of " + task.resource() + " in repository " +
             task.repository().name() +
             (task.all_clusters()
                  ? ""
                  : " that this cluster made; for another cluster's, add --all-clusters"));
}

void prune_backups(const TaskContext& context) {
  const jobs::Task& task = context.task;
  const bool is_append_only = context.repository.is_append_only();
  if (is_append_only && !task.scheduled() && !task.has_selftest()) {
    refuse(
        "repository " + task.repository().name() +
        " is append-only, so only its server deletes backups; see \"Append-only repositories\" in "
        "docs/guides/backups.md");
  }
  const std::vector<StoredBackup> all = list_stored(context);
  std::vector<StoredBackup> backups = all;
  const PruneScope scope{task.cluster(), task.lineage(), task.scheduled(), task.all_clusters()};
  std::erase_if(backups, [&](const StoredBackup& backup) { return !is_in_scope(backup, scope); });
  // The clock of another cluster may have been ahead.
  const auto is_foreign = [&](const StoredBackup& backup) {
    return backup.cluster != task.cluster();
  };
  std::ranges::stable_partition(backups, is_foreign);
  KeepCounts keep{};
  if (std::cmp_equal(task.keep_size(), keep.size())) std::ranges::copy(task.keep(), keep.begin());
  std::vector<std::string> snapshots;
  auto expired = task.backup().empty() ? find_expired_backups(backups, keep)
                                       : std::vector{find_named_backup(backups, task)};
  if (task.scheduled()) spare_last_backups(backups, expired);
  if (is_append_only) expired.clear();
  for (const StoredBackup& backup : expired) {
    const auto& confirmed = task.confirmed();
    if (backup.complete && !confirmed.empty() && std::ranges::count(confirmed, backup.id) == 0)
      continue;
    snapshots.insert(snapshots.end(), backup.snapshots.begin(), backup.snapshots.end());
    if (backup.complete) *context.result.add_backups() = to_listed(backup);
  }
  for (const StoredBackup& backup : all) {
    const bool is_removed =
        std::ranges::count(context.result.backups(), backup.id, &backup::Listed::id) > 0;
    if (backup.complete && !is_foreign(backup) && !is_removed)
      context.result.set_latest_time(std::max(context.result.latest_time(), backup.time));
  }
  if (is_append_only || task.dry_run() || (snapshots.empty() && task.scheduled())) return;
  context.control.begin_step("removing expired backups");
  // Freeing the space can lock a large repository for hours, which a self-test must not do.
  if (task.has_selftest()) return context.repository.forget(snapshots);
  context.repository.remove(snapshots);
}

// Names the partial backups that a restore of the whole resource passes over.
void warn_of_partial_backups(const std::vector<StoredBackup>& backups, const StoredBackup& chosen,
                             const TaskContext& context) {
  std::map<std::string, std::string> newer;  // By instance.
  for (const StoredBackup& backup : backups) {
    if (backup.complete && !backup.only_instance.empty() && backup.cluster == chosen.cluster &&
        backup.sequence > chosen.sequence) {
      newer[backup.only_instance] = backup.id;
    }
  }
  for (const auto& [instance, id] : newer) {
    context.control.warn(instance + " has the newer backup " + id +
                         " of its own; to use it afterward, run: agentctl backup restore " +
                         instance + " --id " + id);
  }
}

// The restored VMs would meet one with newer data or with none, so the administrator must choose.
[[noreturn]] void refuse_incomplete_newest(const std::vector<StoredBackup>& backups,
                                           const StoredBackup& newest) {
  std::string earlier;
  for (const StoredBackup& backup : backups_of(backups, {})) {
    if (backup.complete && backup.cluster == newest.cluster && !lacks_vm(backup.missing))
      earlier = "--id " + backup.id + " of " + format_wall_time(backup.time) + " for all VMs, or ";
  }
  refuse("the newest backup of " + newest.owner +
         " is incomplete: " + describe_missing(newest.missing) + "; choose " + earlier + "--id " +
         newest.id + " of " + format_wall_time(newest.time) + " for the VMs that it has");
}

// Another cluster may have an unrelated resource of the same name, so the choice between two other
// clusters is the administrator's. The result has no ID if there is no backup.
StoredBackup choose_newest(const std::vector<StoredBackup>& backups, const TaskContext& context) {
  const jobs::Task& task = context.task;
  std::vector<StoredBackup> newest =
      find_newest_backups(backups_of(backups, task.only_instance()), task.cluster());
  // The instance may have had another name. If not, the caller says what the backup has.
  if (newest.empty()) newest = find_newest_backups(backups_of(backups, {}), task.cluster());
  if (newest.empty() && std::ranges::any_of(backups, &StoredBackup::complete)) {
    refuse(FailureKind::not_found,
           task.resource() + " has only backups of single instances; name one of those " +
               "instances, or a backup with --id; see: agentctl backup list " + task.resource());
  }
  if (newest.empty()) return {};
  if (newest.size() > 1) {
    refuse("several other clusters have backups of " + task.resource() +
           "; choose one: " + manifests::join(newest, ", or ", [](const StoredBackup& backup) {
             return "--id " + backup.id + " of " + format_wall_time(backup.time) +
                    " from cluster " + describe_cluster(backup.cluster, backup.origin);
           }));
  }
  std::string earlier;  // The newest backup of another lineage.
  for (const StoredBackup& backup : backups_of(backups, task.only_instance())) {
    if (backup.complete && backup.cluster == newest[0].cluster &&
        backup.lineage != newest[0].lineage)
      earlier = backup.id;
  }
  if (!earlier.empty() && task.kind() == jobs::INSPECT) {
    context.control.warn(task.resource() + " was deleted or lost a disk after backup " + earlier +
                         "; for the data from before that, use --id " + earlier);
  }
  if (task.kind() == jobs::INSPECT && task.only_instance().empty()) {
    if (lacks_vm(newest[0].missing)) refuse_incomplete_newest(backups, newest[0]);
    warn_of_partial_backups(backups, newest[0], context);
  }
  return newest[0];
}

}  // namespace

void perform_backup_task(RunningTask& running, BackupDriver& driver, Transfers& transfers,
                         const std::string& directory) {
  const jobs::Task& task = running.task;
  const backup::Repository& given = task.repository();
  // Somebody is waiting for a restore or an extraction.
  const bool is_limited = task.kind() == jobs::BACKUP || task.kind() == jobs::VERIFY;
  Restic repository(
      {given.name(),
       given.url(),
       given.password(),
       {given.credentials().begin(), given.credentials().end()},
       given.rate(),
       is_limited ? transfers.open({.is_download = task.kind() == jobs::VERIFY}) : nullptr},
      directory, running.control);
  const TaskContext context{
      task,           driver,   repository, running.control, running.free_memory_kib,
      running.result, directory};
  switch (task.kind()) {
    case jobs::BACKUP:
      return back_up_vm_disks(context);
    case jobs::VERIFY:
      return verify_backup(context);
    case jobs::RESTORE:
      return restore_vm_disks(context);
    case jobs::EXTRACT:
      return extract_files(context, running);
    case jobs::PRUNE:
      return prune_backups(context);
    case jobs::INIT:
      running.result.set_created(repository.open_or_create());
      [[fallthrough]];
    case jobs::PROBE:
      if (task.has_check())
        *running.result.mutable_directory() = check_directory(given.url(), task.check(), directory);
      return running.result.set_append_only(repository.is_append_only());
    case jobs::LIST:
      return list_complete(context);
    case jobs::INSPECT:
      return inspect_backup(context);
    case jobs::UNLOCK:
      return context.task.keeps_live_locks() ? repository.remove_stale_locks()
                                             : repository.remove_locks();
    default:
      refuse("this host does not know that kind of task; upgrade its agent");
  }
}

WorkDirectory::~WorkDirectory() {
  std::error_code ignored;
  std::filesystem::remove_all(path, ignored);
}

OpenBackup::OpenBackup(const TaskContext& context) : context_(context) {
  const jobs::Task& task = context.task;
  const std::string& id = task.backup();
  const std::string where = " of " + task.resource() + " in repository " + task.repository().name();
  const std::vector<StoredBackup> backups = list_stored(context);
  if (id.empty()) {
    stored_ = choose_newest(backups, context);
  } else if (const auto named = std::ranges::find(backups, id, &StoredBackup::id);
             named != backups.end()) {
    stored_ = *named;
  }
  // The tasks of a restore would each repeat the warning of its request.
  if (!stored_.missing.empty() && task.kind() != jobs::RESTORE) {
    context.control.warn("backup " + stored_.id +
                         " is incomplete: " + describe_missing(stored_.missing));
  }
  if (stored_.complete) return;
  refuse(FailureKind::not_found,
         (stored_.id.empty() ? "there is no backup" + (id.empty() ? "" : " " + id) + where
                             : "backup " + id + where + " is unfinished or damaged") +
             "; see: agentctl backup list");
}

const backup::Manifest& OpenBackup::manifest(unsigned part) {
  if (const auto known = manifests_.find(part); known != manifests_.end()) return known->second;
  const StoredSnapshot& snapshot = stored_.parts.at(part).snapshot;
  const auto path = std::ranges::find_if(snapshot.paths, [](const std::string& candidate) {
    return std::filesystem::path(candidate).filename() == backup_manifest_name;
  });
  backup::Manifest read;
  if (path == snapshot.paths.end() ||
      api::parse_json(context_.repository.read(snapshot.id, *path), read)) {
    refuse(FailureKind::damaged,
           "backup " + stored_.id + " is damaged: its manifest cannot be read");
  }
  if (read.format() != backup_format) {
    refuse("backup " + stored_.id + " has format version " + std::to_string(read.format()) +
           ", but this agent supports version " + std::to_string(backup_format) +
           "; use the version of Cierzo that made it, or restore its disks with restic");
  }
  return manifests_[part] = std::move(read);
}

bool OpenBackup::has_disks(const std::string& instance) const {
  return has_instance(stored_, instance);
}

unsigned OpenBackup::part_of(const std::string& instance) const {
  for (const auto& [index, part] : stored_.parts) {
    if (part.instance == instance) return index;
  }
  refuse("backup " + stored_.id + " has no disks of " + instance);
}

std::string OpenBackup::image_of(const std::string& instance) {
  const DesiredResource desired = read_saved_desired(manifest(part_of(instance)).declaration());
  return require_instance(desired, instance).image;
}

void OpenBackup::fetch_raw_disk(const std::string& instance, const backup::Manifest::Disk& disk,
                                const std::string& file) {
  const std::string what = describe_disk(instance, disk.volume());
  context_.control.begin_step("fetching " + what, disk.layer_bytes());
  if (disk.volume().contains('/') || !fetch_disk(context_.repository, disk, file, context_.control))
    refuse(FailureKind::damaged,
           "backup " + stored_.id + " is damaged: " + what + " is incomplete");
}

FetchedDisks OpenBackup::fetch_disks(const std::string& instance, const std::string& prefix,
                                     bool volumes_only) {
  const unsigned part = part_of(instance);
  const backup::Manifest& found = manifest(part);
  FetchedDisks disks{{}, found.disk_id(), found.shared_format()};
  // The ID is written to files that root parses.
  if (!manifests::consists_of(disks.disk_id, "0123456789abcdef")) disks.disk_id.clear();
  for (const backup::Manifest::Disk& disk : found.disks()) {
    if (volumes_only && disk.volume().empty()) continue;
    const std::string file = prefix + std::to_string(disks.files.size()) + ".raw";
    fetch_raw_disk(instance, disk, file);
    disks.files[disk.volume()] = file;
  }
  if (volumes_only) {
    if (disks.files.empty()) refuse("backup " + stored_.id + " has no volume of " + instance);
    return disks;
  }
  if (!disks.files.contains(""))
    refuse(FailureKind::damaged, "backup " + stored_.id + " is damaged: it has no root disk");
  return disks;
}

Image OpenBackup::fetch_image(const std::string& name, const std::string& prefix,
                              std::uint32_t& mode) {
  context_.control.begin_step("fetching the image " + name);
  for (const auto& entry : stored_.parts) {
    const auto fetch = [&](const std::string& path, const char* file) {
      if (path.empty()) return path;
      context_.repository.fetch(entry.second.snapshot.id, path, prefix + file);
      return prefix + file;
    };
    for (const backup::Manifest::Image& stored : manifest(entry.first).images()) {
      if (stored.name() != name) continue;
      Image image{fetch(stored.path(), "image.img"), {}, {}};
      if (!image.path.empty()) image.format = format_of(image.path);
      require_standalone(image.path, image.format,
                         "backup " + stored_.id + " is damaged: its image " + name,
                         FailureKind::damaged);
      if (!stored.kernel().empty()) {
        image.kernel = DirectKernel{fetch(stored.kernel(), "kernel"),
                                    fetch(stored.initrd(), "initrd"), stored.cmdline()};
      }
      mode = stored.mode() & 0644;
      return image;
    }
  }
  refuse(FailureKind::not_found, "backup " + stored_.id + " does not have the image " + name);
}

DesiredResource read_desired(const backup::Declaration& declaration) {
  std::string error;
  auto desired = from_declaration(declaration, error);
  if (!desired) refuse("the declaration of the resource cannot be read: " + error);
  return std::move(*desired);
}

// The agent repeats only what a child process has survived.
DesiredResource read_saved_desired(const backup::Declaration& declaration) {
  examine_declaration([&] {
    std::string error;
    (void)from_declaration(declaration, error);
    return std::string();
  });
  return read_desired(declaration);
}

void require_valid_record(const DesiredResource& saved) {
  const std::string error = examine_declaration([&] {
    const auto errors = find_record_errors(*saved.resource, *saved.type);
    return errors.empty() ? "" : errors.front().substr(0, record_error_bytes_max);
  });
  if (!error.empty()) refuse("the declaration in the backup is invalid: " + error);
}

const Instance& require_instance(const DesiredResource& desired, const std::string& name) {
  if (const Instance* instance = find_instance(desired, name)) return *instance;
  refuse(name + " is no longer declared");
}

backup::Listed to_listed(const StoredBackup& stored) {
  backup::Listed listed;
  listed.set_id(stored.id);
  listed.set_resource(stored.owner);
  listed.set_cluster(stored.cluster);
  listed.set_time(stored.time);
  listed.set_manual(stored.manual);
  listed.set_lineage(stored.lineage);
  listed.set_sequence(stored.sequence);
  listed.set_origin(stored.origin);
  listed.set_only_instance(stored.only_instance);
  listed.mutable_missing()->Assign(stored.missing.begin(), stored.missing.end());
  listed.set_frozen(true);
  for (const auto& [index, part] : stored.parts) {
    if (!part.instance.empty()) listed.add_instances(part.instance);
    listed.set_bytes(listed.bytes() + part.bytes);
    listed.set_frozen(listed.frozen() && part.frozen);
  }
  listed.set_verified_at(stored.verified_at);
  listed.set_verification_failed(stored.failed_at > stored.verified_at);
  return listed;
}

std::string describe_disk(const std::string& instance, const std::string& volume) {
  return (volume.empty() ? "the root disk" : "the volume " + volume) + " of " + instance;
}

}  // namespace cierzo
