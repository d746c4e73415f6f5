#include "resources/storage/local/shared_restore.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "resources/model/resource.hpp"
#include "resources/os/disk_lock.hpp"
#include "resources/os/files.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

constexpr const char* shared_pointer = "shared";

// Returns the shared disk that the retained disk points to, or an empty string.
std::string shared_disk_of(const RetentionArea& retention, const InstanceName& name,
                           const std::string& id) {
  const auto pointer =
      std::filesystem::path(retention.disk_path(name, id)).replace_filename(shared_pointer);
  if (!path_exists(pointer)) return {};
  const std::string disk = file_text(pointer);
  if (disk.empty()) refuse("cannot read " + pointer.string());
  return disk;
}

void keep_replaced_disk(const std::string& disk, const std::string& restored,
                        const std::string& id) {
  // The lock reveals a VM that this cluster does not know.
  if (has_writer(UniqueFd(::open(disk.c_str(), O_RDONLY | O_CLOEXEC))))
    refuse(disk + " is in use: a QEMU process has it open for writing");
  struct stat old {};
  if (::stat(disk.c_str(), &old) != 0) refuse_errno(disk);
  // A server that maps root to another user refuses this, and then the mode has to suffice.
  [[maybe_unused]] const int ignored = ::chown(restored.c_str(), old.st_uid, old.st_gid);
  if (::chmod(restored.c_str(), old.st_mode & 0777) != 0) refuse_errno(restored);
  const std::string replaced = disk + ".replaced-" + id;
  if (::link(disk.c_str(), replaced.c_str()) != 0 && errno != EEXIST) refuse_errno(replaced);
  sync_directory(std::filesystem::path(disk).parent_path());
}

// Gives the file to whoever may write to the disk. Those who may only read that must not get the
// TPM state.
void share_like(const std::string& disk, const std::string& file) {
  struct stat status {};
  if (::stat(disk.c_str(), &status) != 0) refuse_errno(disk);
  [[maybe_unused]] const int ignored = ::chown(file.c_str(), status.st_uid, status.st_gid);
  const mode_t writers = status.st_mode & 0022;
  if (::chmod(file.c_str(), 0600 | writers | writers << 1) != 0) refuse_errno(file);
}

}  // namespace

std::string restored_shared_path(const std::string& disk, const std::string& id) {
  return disk + ".restored-" + id;
}

void point_to_shared_disk(const std::string& directory, const std::string& disk) {
  write_whole_file(directory + "/" + shared_pointer, disk);
  write_whole_file(directory + "/disk.qcow2", "");
}

bool restore_shared_disk(const RetentionArea& retention, const InstanceName& name,
                         const std::string& id) {
  const std::string disk = shared_disk_of(retention, name, id);
  if (disk.empty()) return false;
  const std::string restored = restored_shared_path(disk, id);
  // Without an original, this file shows a repeated call that the disk is the restored one.
  const std::string no_original =
      std::filesystem::path(retention.disk_path(name, id)).replace_filename("no-original");
  if (path_exists(restored)) {
    path_exists(disk) ? keep_replaced_disk(disk, restored, id) : write_whole_file(no_original, "");
    rename_file(restored, disk);
    sync_directory(std::filesystem::path(disk).parent_path());
  } else if (!path_exists(path_exists(no_original) ? disk : disk + ".replaced-" + id)) {
    refuse(restored + " is missing; check that the shared storage is mounted");
  }
  const std::string firmware = shared_firmware_path(disk);
  if (const std::string its = restored_shared_path(firmware, id); path_exists(its)) {
    share_like(disk, its);
    if (path_exists(firmware)) keep_replaced_disk(firmware, its, id);
    rename_file(its, firmware);
    sync_directory(std::filesystem::path(disk).parent_path());
  }
  retention.purge(name, id);
  return true;
}

void discard_restored_shared_disk(const RetentionArea& retention, const InstanceName& name,
                                  const std::string& id) {
  const std::string disk = shared_disk_of(retention, name, id);
  if (disk.empty()) return;
  remove_file(restored_shared_path(shared_firmware_path(disk), id));
  remove_file(restored_shared_path(disk, id));
}

// Hosts may reach the disk by different symbolic links.
std::string shared_firmware_path(const std::string& disk) {
  return std::filesystem::weakly_canonical(disk).string() + ".firmware";
}

void provide_shared_firmware(const std::string& disk) {
  const std::string path = shared_firmware_path(disk), mark = path + "-used";
  if (!path_exists(path)) {
    if (path_exists(mark)) {
      refuse(path + " is missing; restore it or, to start with new UEFI variables and a new TPM, " +
             "run: rm " + mark);
    }
    write_whole_file(path, std::string(firmware_volume_bytes, '\0'));
    share_like(disk, path);
  }
  if (!path_exists(mark)) write_whole_file(mark, "");
}

}  // namespace cierzo
