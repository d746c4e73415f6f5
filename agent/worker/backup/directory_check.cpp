#include "agent/worker/backup/directory_check.hpp"

#include <sys/stat.h>

#include <filesystem>

#include "resources/common/digest.hpp"
#include "resources/os/files.hpp"
#include "resources/os/mounts.hpp"

namespace cierzo {
namespace {

// The "/." makes an automounter mount the directory itself.
std::string nearest_directory(std::filesystem::path path) {
  while (!path_exists(path / ".")) path = path.parent_path();
  return path / ".";
}

dev_t device_of(const std::string& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) refuse_errno(path);
  return status.st_dev;
}

}  // namespace

bool is_on_own_disk(const std::string& url, const std::string& state_directory) {
  if (!url.starts_with('/')) return false;
  const dev_t device = device_of(nearest_directory(url));
  return device == device_of("/") || device == device_of(state_directory);
}

backup::Directory check_directory(const std::string& path, const backup::DirectoryCheck& check,
                                  const std::string& state_directory) {
  backup::Directory found;
  found.set_is_local(is_on_own_disk(path, state_directory));
  found.set_is_on_local_file_system(is_on_local_file_system(nearest_directory(path)));
  // restic encrypts this file with a random key. The directory may then be mounted read-only.
  if (const std::string config = file_text(path + "/config"); !config.empty())
    found.set_config(sha256(config));
  const std::string marker = nearest_directory(path) + "/.cierzo-check-" + check.marker();
  if (check.step() == backup::DirectoryCheck::MARK && !found.is_local() && found.config().empty())
    write_whole_file(marker, "");
  found.set_has_marker(path_exists(marker));
  if (check.step() == backup::DirectoryCheck::UNMARK && found.has_marker()) remove_file(marker);
  return found;
}

}  // namespace cierzo
