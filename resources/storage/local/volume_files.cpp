#include "resources/storage/local/volume_files.hpp"

#include <endian.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <vector>

#include "resources/os/disk_lock.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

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
  for (const fs::path& file : list_directory(directory)) {
    // VOLUME.NAME.qcow2 is an external snapshot.
    if (file.extension() == ".qcow2" && !file.stem().has_extension()) volumes[file.stem()] = file;
  }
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
    create_qcow2(made, nullptr, volume.bytes, made);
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
  if (remove_tree(directory)) sync_directory(fs::path(directory).parent_path());
}

void create_qcow2(const std::string& path, const Image* image, std::optional<std::uint64_t> bytes,
                  const std::string& what) {
  std::vector<std::string> command{"qemu-img", "create", "-q", "-f", "qcow2"};
  if (image) command.insert(command.end(), {"-F", image->format, "-b", image->path});
  command.push_back(path);
  if (bytes) command.push_back(std::to_string(*bytes));
  run_checked(command, qemu_img_limit, "qemu-img failed to create " + what);
  if (::chmod(path.c_str(), 0600) != 0) refuse_errno(path);
}

std::uint64_t virtual_size(const std::string& path) {
  // The size is the 8 big-endian bytes at offset 24 (docs/interop/qcow2.txt in QEMU).
  std::uint64_t size = 0;
  std::ifstream in(path, std::ios::binary);
  return in.seekg(24).read(reinterpret_cast<char*>(&size), sizeof size) ? be64toh(size) : 0;
}

std::uint64_t allocated_size(const std::string& path) {
  struct stat status {};
  return ::stat(path.c_str(), &status) == 0 ? static_cast<std::uint64_t>(status.st_blocks) * 512
                                            : 0;
}

std::uint64_t total_length(const VolumePaths& files) {
  std::uint64_t bytes = 0;
  for (const auto& [volume, path] : files) {
    std::error_code error;
    if (const std::uint64_t length = fs::file_size(path, error); !error) bytes += length;
  }
  return bytes;
}

bool has_large_tables(const VolumePaths& files) {
  constexpr std::uint64_t large_above = 128ULL << 30;  // A pass then takes about 0.7 s.
  return total_length(files) > large_above;
}

// The content may be a secret, so it is copied to memory.
std::string read_small_disk(const std::string& source, const std::string& format, int cancel_fd) {
  const UniqueFd copy(::memfd_create("disk", MFD_CLOEXEC));
  if (!copy) refuse_errno("memfd_create");
  const ProgramResult ended =
      run_program({"qemu-img", "convert", "-U", "-f", format, "-O", "raw", source, "/dev/fd/3"},
                  qemu_img_limit, {}, {.cancel_fd = cancel_fd, .descriptors = {copy.get()}});
  if (!ended.ok) refuse("cannot read " + source + ": " + ended.output);
  return file_text("/proc/self/fd/" + std::to_string(copy.get()));
}

void grow_disk(const std::string& path, std::uint64_t bytes) {
  if (virtual_size(path) >= bytes) return;
  remove_bitmaps(path);  // None is of use afterwards, and QEMU refuses with an invalid one.
  run_disk_tool({"qemu-img", "resize", "-q", "-f", "qcow2", chain_name(read_chain(path)),
                 std::to_string(bytes)},
                qemu_img_limit, "qemu-img failed to resize " + path);
}

void require_no_writer(const VolumePaths& files) {
  for (const auto& [volume, path] : files) {
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (!file && errno != ENOENT) refuse_errno(path);
    struct stat status {};
    if (has_writer(file) && ::fstat(file.get(), &status) == 0 && status.st_nlink == 1)
      refuse(path + " is left alone, because a VM or another program has it open for writing");
  }
}

}  // namespace cierzo
