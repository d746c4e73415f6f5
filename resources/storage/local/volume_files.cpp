#include "resources/storage/local/volume_files.hpp"

#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <vector>

#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

void run_qemu_img(const std::string& verb, const std::string& path, std::uint64_t bytes) {
  const auto ended =
      run_program({"qemu-img", verb, "-q", "-f", "qcow2", path, std::to_string(bytes)},
                  std::chrono::seconds(20));
  if (ended.ok) return;
  refuse(ended.timed_out ? FailureKind::timeout : FailureKind::other,
         "qemu-img failed to " + verb + " " + path + ": " + ended.output);
}

void make_volume_directory(const std::string& directory) {
  if (path_exists(directory)) return;
  make_qemu_directory(directory);
  sync_directory(fs::path(directory).parent_path());
}

std::string volume_path(const std::string& directory, const std::string& name) {
  // The name comes from the network, and must not lead out of the directory.
  if (name.empty() || name.find_first_of(std::string("/.\0", 3)) != name.npos) {
    refuse("'" + name + "' is not a valid volume name");
  }
  return directory + "/" + name + ".qcow2";
}

}  // namespace

VolumePaths volumes_in(const std::string& directory) {
  VolumePaths volumes;
  std::error_code error;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    const fs::path name = at->path().stem();
    // VOLUME.NAME.qcow2 is an external snapshot.
    if (at->path().extension() == ".qcow2" && !name.has_extension()) volumes[name] = at->path();
  }
  if (error != std::errc::no_such_file_or_directory) check_error(error, directory);
  return volumes;
}

void provide_volumes(const std::string& directory, const Volumes& declared) {
  for (const auto& [name, volume] : declared) {
    const std::string path = volume_path(directory, name), made = path + ".new";
    if (path_exists(path)) {
      grow_disk(path, volume.bytes);
      continue;
    }
    make_volume_directory(directory);
    remove_file(made);
    run_qemu_img("create", made, volume.bytes);
    std::error_code error;
    fs::permissions(made, fs::perms(0600), error);  // libvirt gives it to QEMU's user.
    check_error(error, made);
    rename_file(made, path);
    sync_directory(directory);
  }
}

void link_volumes(const VolumePaths& volumes, const std::string& directory) {
  if (volumes.empty()) return;
  make_volume_directory(directory);
  for (const auto& [name, from] : volumes) {
    const std::string to = volume_path(directory, name);
    remove_file(to);
    std::error_code error;
    fs::create_hard_link(from, to, error);
    check_error(error, to);
  }
  sync_directory(directory);
}

void remove_volumes(const std::string& directory) {
  std::error_code error;
  const bool removed = fs::remove_all(directory, error) > 0;
  check_error(error, directory);
  if (removed) sync_directory(fs::path(directory).parent_path());
}

std::uint64_t virtual_size(const std::string& path) {
  // The size is the 8 big-endian bytes at offset 24 (docs/interop/qcow2.txt in QEMU).
  char bytes[8];
  std::ifstream in(path, std::ios::binary);
  if (!in.seekg(24).read(bytes, sizeof bytes)) return 0;
  std::uint64_t size = 0;
  for (const char byte : bytes) size = size << 8 | static_cast<unsigned char>(byte);
  return size;
}

std::uint64_t allocated_size(const std::string& path) {
  struct stat status {};
  return ::stat(path.c_str(), &status) == 0 ? static_cast<std::uint64_t>(status.st_blocks) * 512
                                            : 0;
}

void grow_disk(const std::string& path, std::uint64_t bytes) {
  if (virtual_size(path) < bytes) run_qemu_img("resize", path, bytes);
}

}  // namespace cierzo
