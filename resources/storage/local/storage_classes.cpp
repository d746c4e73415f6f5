#include "resources/storage/local/storage_classes.hpp"

#include <fcntl.h>
#include <mntent.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <sstream>

#include <functional>
#include "resources/os/error.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

// Only the default class needs this mark beside its directory. The directory of any other lies
// inside its file system, and disappears with it.
constexpr const char* mount_mark_suffix = ".mounted";
constexpr const char* class_note_suffix = ".disk";

// A symbolic link to another file system counts too. Returns none if the path cannot be examined.
std::optional<bool> is_mount_point(const std::filesystem::path& path) {
  struct statx inner {};
  struct statx outer {};
  if (::statx(AT_FDCWD, path.c_str(), 0, 0, &inner) != 0 ||
      ::statx(AT_FDCWD, path.parent_path().c_str(), 0, 0, &outer) != 0)
    return std::nullopt;
  return (inner.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 ||
         inner.stx_dev_major != outer.stx_dev_major || inner.stx_dev_minor != outer.stx_dev_minor;
}

// The function compares only texts, because another entry may be a mount that hangs.
bool is_in_fstab(const std::filesystem::path& directory) {
  std::error_code ignored;
  const std::filesystem::path real = std::filesystem::canonical(directory, ignored);
  FILE* const table = ::setmntent("/etc/fstab", "re");
  if (table == nullptr) return false;
  mntent entry{};
  std::array<char, 4096> line{};
  bool is_listed = false;
  while (!is_listed && ::getmntent_r(table, &entry, line.data(), sizeof line) != nullptr) {
    const auto target = std::filesystem::path(entry.mnt_dir) / "";
    is_listed = target == directory / "" || target == real / "";
  }
  ::endmntent(table);
  return is_listed;
}

}  // namespace

ClassDirectories directories_of_classes(const std::string& state_directory,
                                        ClassDirectories configured) {
  for (auto& [name, directory] : configured) directory += "/cierzo-disks";
  configured[""] = state_directory + "/disks";
  return configured;
}

bool is_unmounted(const std::string& directory) {
  return ::access((directory + mount_mark_suffix).c_str(), F_OK) == 0 &&
         is_mount_point(directory) == false;
}

std::string class_problem(const ClassDirectories& directories, const std::string& storage_class) {
  if (!directories.contains(storage_class))
    return "storage.classes in agentd.yaml lacks " + storage_class +
           "; add it, and restart the agent";
  const std::string& directory = directories.at(storage_class);
  std::error_code error;
  if (!is_unmounted(directory) && std::filesystem::exists(directory, error)) return {};
  if (error) return directory + ": " + error.message();
  if (!storage_class.empty()) {
    return directory.substr(0, directory.rfind('/')) +
           " is not mounted; mount it or, to begin without disks there, run: mkdir " + directory;
  }
  if (path_exists(directory + mount_mark_suffix)) {
    return directory +
           " is not mounted; mount it or, if it is no longer a separate file system, remove it "
           "from /etc/fstab and run: rm " +
           directory + mount_mark_suffix;
  }
  // Recreating the directory now would give VMs empty disks, although theirs may come back.
  return directory +
         " is missing; restore it or, to continue without its disks, run: systemctl restart "
         "agentd. Do not reboot: running VMs still have their data, and after that restart, "
         "agentctl status says how to save it";
}

// The function reads nothing of a mounted drive, which may hang.
std::string configured_class_problem(const std::string& name, const std::string& directory) {
  const std::optional<bool> is_mounted = is_mount_point(directory);
  if (!is_mounted) return "directory " + directory + " does not exist";
  return *is_mounted ? "" : class_problem(directories_of_classes({}, {{name, directory}}), name);
}

DiskSpace space_in(const std::string& directory) {
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space(directory, error);
  // QEMU does not run as root, so it gets none of the blocks that are reserved for root.
  return error ? DiskSpace{} : DiskSpace{space.capacity, space.available};
}

StorageClasses::StorageClasses(const std::string& state_directory,
                               const ClassDirectories& configured, const std::string& host)
    : directories_(directories_of_classes(state_directory, configured)),
      notes_directory_(state_directory + "/classes"),
      claims_(state_directory, host) {
  if (const std::string& disks = directories_.at(""); !path_exists(disks + mount_mark_suffix)) {
    make_qemu_directory(disks);
    if (is_in_fstab(disks)) write_whole_file(disks + mount_mark_suffix, "");
  }
  for (const std::filesystem::path& file : list_directory(notes_directory_)) {
    if (file.extension() != class_note_suffix) continue;
    std::istringstream text(file_text(file));
    DiskUse use;
    text >> use.storage_class >> use.last.term.counter >> use.last.term.owner.value >>
        use.last.sequence >> use.unused;
    use.storage_class = parse_class(use.storage_class);
    if (text) notes_[{file.stem()}] = use;
  }
  keeps_notes_ = !configured.empty() || path_exists(notes_directory_) ||
                 path_exists(directories_.at("") + mount_mark_suffix) ||
                 is_mount_point(directories_.at("")) == true;
  if (!keeps_notes_) return;
  make_private_directory(notes_directory_);
  sync_directory(state_directory);
}

void StorageClasses::suspend(std::set<std::string> classes) const {
  const std::lock_guard lock(mutex_);
  suspended_ = std::move(classes);
}

bool StorageClasses::is_suspended(const std::string& storage_class) const {
  const std::lock_guard lock(mutex_);
  return suspended_.contains(storage_class);
}

std::string StorageClasses::problem_of(const std::string& storage_class) const {
  if (is_suspended(storage_class))
    return directories_.at(storage_class) + " completes no write; on that host, run: dmesg";
  const std::string problem = class_problem(directories_, storage_class);
  return problem.empty() ? claims_.describe_sharing(directories_.at(storage_class)) : problem;
}

void StorageClasses::notice_mounts() const {
  for (const auto& [name, directory] : directories_) {
    if (is_suspended(name)) continue;
    if (name.empty()) {
      const std::string mark = directory + mount_mark_suffix;
      if (!path_exists(mark) && is_mount_point(directory) == true) write_whole_file(mark, "");
    } else if (const std::string parent = directory.substr(0, directory.rfind('/'));
               !path_exists(listed_path(name)) && is_mount_point(parent) == true) {
      // After a failure, the class stays unavailable.
      if (::mkdir(directory.c_str(), 0711) == 0) sync_directory(parent);
    }
    // A full or read-only class must still be listed. The next call tries again.
    if (class_problem(directories_, name).empty())
      (void)guarded(std::bind_front(&DirectoryClaims::renew, &claims_, name, directory));
  }
}

std::map<std::string, std::string> StorageClasses::problems() const {
  std::map<std::string, std::string> all = directories_;
  for (const auto& [name, use] : notes()) all[use.storage_class];
  for (auto& [name, problem] : all) problem = problem_of(name);
  return all;
}

ClassDirectories StorageClasses::available() const {
  ClassDirectories found = directories_;
  std::erase_if(found, [&](const auto& entry) { return !problem_of(entry.first).empty(); });
  if (found.contains("")) return found;
  // A host whose only drive fails every call must fail its poll, so that its VMs are fenced.
  const bool may_have_failed = found.empty() && !is_unmounted(directories_.at(""));
  if (may_have_failed || !path_exists(listed_path(""))) found.emplace("", directory(""));
  return found;
}

std::string StorageClasses::first_directory() const {
  const ClassDirectories usable = available();
  return usable.empty() ? directory("") : usable.begin()->second;
}

std::string StorageClasses::directory(const std::string& storage_class) const {
  if (std::string problem = problem_of(storage_class); !problem.empty()) refuse(std::move(problem));
  return directories_.at(storage_class);
}

std::string StorageClasses::directory_of(const InstanceName& name) const {
  const std::string storage_class = locate(name);
  const std::optional<DiskUse> noted = note_of(name);
  if (noted && noted->storage_class == storage_class && !is_suspended(storage_class) &&
      class_problem(directories_, storage_class).empty())
    return directories_.at(storage_class);
  return directory(storage_class);
}

std::string StorageClasses::class_of(const std::string& path) const {
  for (const auto& [name, directory] : directories_) {
    if (!name.empty() && path.starts_with(directory + "/")) return name;
  }
  return {};
}

std::optional<std::string> StorageClasses::find(const std::string& entry) const {
  for (const auto& [name, directory] : available()) {
    if (path_exists(directory + "/" + entry)) return directory + "/" + entry;
  }
  return std::nullopt;
}

Paths StorageClasses::list(const std::string& subdirectory) const {
  Paths all;
  for (const auto& [name, directory] : available())
    std::ranges::copy(list_directory(directory + "/" + subdirectory), std::back_inserter(all));
  return all;
}

std::string StorageClasses::locate(const InstanceName& name) const {
  if (!keeps_notes_) return {};
  const std::string owner = name.value + ".owner";
  const std::optional<DiskUse> noted = note_of(name);
  const bool is_configured = noted && directories_.contains(noted->storage_class);
  if (is_configured && (!problem_of(noted->storage_class).empty() ||
                        path_exists(directories_.at(noted->storage_class) + "/" + owner)))
    return noted->storage_class;
  // The class may have been renamed, or the state directory may be new.
  for (const std::string& entry : {owner, name.value + ".expected"}) {
    if (const auto path = find(entry)) return class_of(*path);
  }
  // The class may also have been unmounted just now.
  const ClassDirectories usable = available();
  if (noted && !usable.contains(noted->storage_class)) return noted->storage_class;
  if (usable.empty()) return {};
  const std::lock_guard lock(mutex_);
  const auto chosen = chosen_.find(name);
  return chosen != chosen_.end() && usable.contains(chosen->second.storage_class)
             ? chosen->second.storage_class
             : usable.begin()->first;
}

void StorageClasses::choose(const InstanceName& name, const std::string& storage_class) const {
  (void)directory(storage_class);
  const std::lock_guard lock(mutex_);
  const auto now = std::chrono::steady_clock::now();
  std::erase_if(chosen_, [&](const auto& entry) {
    return now - entry.second.made_at > std::chrono::days(1);
  });
  if (keeps_notes_) chosen_[name] = Choice{storage_class, now};
}

std::map<InstanceName, DiskUse> StorageClasses::notes() const {
  const std::lock_guard lock(mutex_);
  return notes_;
}

std::optional<DiskUse> StorageClasses::note_of(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  return notes_.contains(name) ? std::optional(notes_.at(name)) : std::nullopt;
}

void StorageClasses::note(const InstanceName& name, const std::optional<DiskUse>& use) const {
  if (note_of(name) == use) return;
  const std::string path = notes_directory_ + "/" + name.value + class_note_suffix;
  if (use) {
    std::ostringstream text;
    text << print_class(use->storage_class) << ' ' << use->last.term.counter << ' '
         << use->last.term.owner.value << ' ' << use->last.sequence << ' ' << use->unused << '\n';
    write_whole_file(path, text.str());
  } else {
    remove_file(path);
    sync_directory(notes_directory_);
  }
  const std::lock_guard lock(mutex_);
  notes_.erase(name);
  if (use) notes_[name] = *use;
}

std::string StorageClasses::listed_path(const std::string& storage_class) const {
  return notes_directory_ + "/" + print_class(storage_class) + ".listed";
}

void StorageClasses::mark_class_inventoried(const std::string& storage_class) const {
  if (keeps_notes_ && !path_exists(listed_path(storage_class)))
    write_whole_file(listed_path(storage_class), "");
}

}  // namespace cierzo
