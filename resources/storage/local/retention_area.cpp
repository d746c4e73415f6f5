#include "resources/storage/local/retention_area.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <sstream>
#include <tuple>

#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/local/snapshots.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t id_digits = 8;
constexpr const char* disk_file = "disk.qcow2";
constexpr const char* owner_file = "owner";
constexpr const char* snapshots_directory = "snapshots";
constexpr const char* retained_volumes = "volumes";

bool is_id(const std::string& text) {
  return text.size() == id_digits && text.find_first_not_of("0123456789abcdef") == text.npos;
}

// The entries that are named INSTANCE.ID. Anything else is an administrator's, and is left alone.
std::vector<fs::path> disk_directories(Paths found) {
  std::erase_if(found, [](const fs::path& path) {
    const std::string extension = path.extension().string();
    std::error_code error;
    return extension.empty() || !is_id(extension.substr(1)) || !fs::is_directory(path, error);
  });
  return found;
}

// Hard links keep the files in both places until the rename of the disk decides where they belong.
void link_into(const std::vector<fs::path>& files, const fs::path& directory) {
  for (const fs::path& file : files) {
    std::error_code error;
    fs::create_hard_link(file, directory / file.filename(), error);
    check_error(error, file);
  }
  if (!files.empty()) sync_directory(directory);
}

void move_durably(const fs::path& from, const fs::path& to) {
  std::error_code error;
  fs::rename(from, to, error);
  check_error(error, from);
  sync_directory(to.parent_path());
  sync_directory(from.parent_path());
}

// The file name of the disk's base image, for a disk whose owner file is missing or incomplete.
std::string base_image_of(const fs::path& disk) { return fs::path(backing_file(disk)).filename(); }

// Every owner file beside a retained disk was written with the time of retention.
DiskOwner read_retained_owner(const fs::path& directory) {
  const std::string path = directory / owner_file;
  if (!path_exists(path)) return {};
  DiskOwner owner = read_owner(path);
  if (owner.retained_at == 0 && path_exists(directory / disk_file)) refuse(path + " is damaged");
  return owner;
}

}  // namespace

std::int64_t retention_clock() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::seconds>(now).count();
}

std::vector<RetainedDisk> RetentionArea::list(UnreadableFiles* unreadable) const {
  std::vector<RetainedDisk> disks;
  std::set<fs::path> listed;  // An interrupted move can leave a disk in two classes.
  for (const fs::path& directory : disk_directories(classes_.list("retained"))) {
    // The owner is read first: it is written before the disk comes, and deleted after it goes.
    DiskOwner owner;
    if (!try_read_entry({directory.stem()}, unreadable,
                        [&] { owner = read_retained_owner(directory); }))
      continue;
    struct stat status {};
    if (owner.retained_at == 0 || ::stat((directory / disk_file).c_str(), &status) != 0) continue;
    if (!listed.insert(directory.filename()).second) continue;
    std::uint64_t bytes = static_cast<std::uint64_t>(status.st_blocks) * 512;
    const VolumePaths files = volumes_in(directory / retained_volumes);
    for (const auto& [name, path] : files) bytes += allocated_size(path);
    disks.push_back({directory.extension().string().substr(1),
                     {directory.stem().string()},
                     owner.image.empty() ? base_image_of(directory / disk_file) : owner.image,
                     owner.stateful,
                     owner.last,
                     bytes,
                     owner.retained_at,
                     0,
                     owner.reason,
                     owner.switched});
    disks.back().partial = owner.volumes_only || (!owner.volumes.empty() && files.empty());
    disks.back().spare = owner.spare;
    disks.back().storage_class = classes_.class_of(directory);
    disks.back().outdated_replica = owner.outdated_replica;
    for (const auto& [name, path] : files) {
      if (owner.volumes_only) disks.back().only_volumes.insert(name);
    }
  }
  std::sort(disks.begin(), disks.end(), [](const RetainedDisk& a, const RetainedDisk& b) {
    return std::tie(a.retained_at, a.last, a.id) < std::tie(b.retained_at, b.last, b.id);
  });
  return disks;
}

void RetentionArea::require_readable(const InstanceName& instance) const {
  UnreadableFiles unreadable;
  (void)list(&unreadable);
  if (unreadable.contains(instance)) refuse(unreadable.at(instance));
}

RetentionAges RetentionArea::ages() const {
  RetentionAges ages;
  if (classes_.available().empty()) return ages;
  std::istringstream text(file_text(classes_.first_directory() + "/retained/ages"));
  std::string key;
  for (std::int64_t age = 0; text >> key >> age;) ages[key] = age;
  return ages;
}

void RetentionArea::store_ages(const RetentionAges& ages) const {
  std::string text;
  for (const auto& [key, age] : ages) text += key + " " + std::to_string(age) + "\n";
  const std::string root = classes_.first_directory() + "/retained";
  make_private_directory(root);
  write_whole_file(root + "/ages", text);
}

void RetentionArea::make_entry(const InstanceName& instance, DiskOwner owner,
                               const std::function<void(const fs::path&)>& fill) const {
  const std::string root = classes_.directory(classes_.locate(instance)) + "/retained";
  make_private_directory(root);
  fs::path directory;
  do {
    directory = fs::path(root) / (instance.value + "." + random_hex(id_digits));
  } while (path_exists(directory));
  make_private_directory(directory);
  try {
    owner.retained_at = next_retention_time(list(), instance, retention_clock());
    write_owner(directory / owner_file, instance, owner);
    sync_directory(root);
    fill(directory);
  } catch (const Refused&) {
    if (!path_exists(directory / disk_file)) remove_tree(directory);
    throw;
  }
}

void RetentionArea::add(const InstanceName& instance, const DiskFiles& files,
                        DiskOwner owner) const {
  make_entry(instance, std::move(owner), [&](const fs::path& directory) {
    const std::vector<std::string> snapshots = snapshots_on(files.overlay);
    if (!snapshots.empty()) make_private_directory(directory / snapshots_directory);
    link_into({snapshots.begin(), snapshots.end()}, directory / snapshots_directory);
    link_volumes(volumes_in(files.volumes), directory / retained_volumes);
    move_durably(files.overlay, directory / disk_file);
  });
  drop_snapshots(files.overlay);
}

void RetentionArea::add_volumes(const InstanceName& instance, const VolumePaths& volumes,
                                DiskOwner owner) const {
  owner.volumes_only = true;
  make_entry(instance, std::move(owner), [&](const fs::path& directory) {
    link_volumes(volumes, directory / retained_volumes);
    write_whole_file(directory / disk_file, "");
  });
}

void RetentionArea::unlink_volumes_in_use(const InstanceName& instance,
                                          const VolumePaths& in_use) const {
  if (in_use.empty()) return;
  for (const fs::path& directory : disk_directories(classes_.list("retained"))) {
    if (directory.stem() != instance.value) continue;
    for (const auto& [name, path] : volumes_in(directory / retained_volumes)) {
      const auto used = in_use.find(name);
      std::error_code error;
      if (used == in_use.end() || !fs::equivalent(path, used->second, error)) continue;
      remove_file(path);
      sync_directory(directory / retained_volumes);
    }
  }
}

void RetentionArea::take(const InstanceName& instance, const std::string& id,
                         const DiskFiles& to) const {
  const fs::path directory = find(instance, id);
  drop_snapshots(to.overlay);
  link_into(list_directory(directory / snapshots_directory), fs::path(to.overlay).parent_path());
  link_volumes(volumes_in(directory / retained_volumes), to.volumes);
  move_durably(directory / disk_file, to.overlay);
  remove_tree(directory);
}

void RetentionArea::adopt(const InstanceName& instance, const std::string& id,
                          const std::string& directory, const std::string& reason) const {
  const fs::path from = directory;
  DiskOwner owner = read_owner(from / owner_file);
  owner.retained_at = next_retention_time(list(), instance, retention_clock());
  owner.reason = reason;
  write_owner(from / owner_file, instance, owner);
  const std::string root = classes_.directory(classes_.class_of(directory)) + "/retained";
  make_private_directory(root);
  move_durably(from, fs::path(root) / (instance.value + "." + id));
}

void RetentionArea::purge(const InstanceName& instance, const std::string& id) const {
  const fs::path directory = find(instance, id);
  remove_tree(directory / disk_file);
  remove_tree(directory);
}

DiskOwner RetentionArea::owner(const InstanceName& instance, const std::string& id) const {
  return read_owner(fs::path(find(instance, id)) / owner_file);
}

std::string RetentionArea::disk_path(const InstanceName& instance, const std::string& id) const {
  return fs::path(find(instance, id)) / disk_file;
}

VolumePaths RetentionArea::volumes(const InstanceName& instance, const std::string& id) const {
  return volumes_in(fs::path(find(instance, id)) / retained_volumes);
}

void RetentionArea::clear_unfinished(const std::string& disks_directory) {
  for (const fs::path& directory :
       disk_directories(list_directory(disks_directory + "/retained"))) {
    if (!path_exists(directory / disk_file)) remove_tree(directory);
  }
}

std::string RetentionArea::find(const InstanceName& instance, const std::string& id) const {
  // Both parts come from the network, and must not lead out of the directory.
  const bool is_name = is_id(id) && instance.value.find_first_of(std::string("/\0", 2)) == id.npos;
  const auto disk = is_name
                        ? classes_.find("retained/" + instance.value + "." + id + "/" + disk_file)
                        : std::nullopt;
  if (disk) return fs::path(*disk).parent_path();
  refuse(FailureKind::not_found, instance.value + " has no retained disk " + id + " on this host");
}

}  // namespace cierzo
