#include "resources/storage/local/lost_files.hpp"

#include <fcntl.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "resources/common/lookup.hpp"
#include "resources/os/disk_lock.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

// Maps the former path of each deleted file that the process has open to its link. proc_pid_fd(5)
std::map<std::string, std::string> list_deleted_files(const fs::path& process) {
  constexpr std::string_view mark = " (deleted)";
  std::map<std::string, std::string> files;
  for (const fs::path& link : try_list_directory(process / "fd")) {
    std::error_code ignored;
    const std::string target = fs::read_symlink(link, ignored);
    if (target.ends_with(mark)) files.emplace(target.substr(0, target.size() - mark.size()), link);
  }
  return files;
}

// False if the process has the file open, and also if that cannot be determined.
bool is_unused_by(const fs::path& process, const std::string& path) {
  const auto links = try_list_directory(process / "fd");
  return !links.empty() && std::ranges::none_of(links, [&](const fs::path& link) {
    std::error_code error;
    return (fs::is_regular_file(link, error) && fs::equivalent(link, path, error)) || error;
  });
}

// The kernel names a file by its path without symbolic links.
std::string path_in_proc(const std::string& path) {
  std::error_code ignored;
  return fs::weakly_canonical(path, ignored);
}

}  // namespace

bool is_deleted_but_open(const std::string& path) {
  return std::ranges::any_of(try_list_directory("/proc"),
                             [real = path_in_proc(path)](const fs::path& process) {
                               return list_deleted_files(process).contains(real);
                             });
}

bool is_disk_of_qemu_process(const std::string& path) {
  return std::ranges::any_of(try_list_directory("/proc"), [&](const fs::path& process) {
    std::string arguments;
    std::getline(std::ifstream(process / "cmdline"), arguments);
    return arguments.contains("\"filename\":\"" + path + "\"");
  });
}

LostFiles LostFileFinder::find(const VmMetadata& vm, int pid) const {
  const fs::path process = "/proc/" + std::to_string(pid);
  std::vector<std::string> names{"/" + vm.instance.value + ".qcow2"};
  for (const auto& [name, volume] : vm.volumes)
    names.push_back("/" + vm.instance.value + ".volumes/" + name + ".qcow2");
  LostFiles lost;
  std::string directory;
  if (!guarded([&] { directory = disks_.directory_of(vm.instance); }).ok()) {
    // The class is unavailable, perhaps because its whole directory was deleted.
    lost.disks = list_deleted_files(process);
    std::erase_if(lost.disks, [&](const auto& file) {
      return std::ranges::none_of(names,
                                  [&](const auto& name) { return file.first.ends_with(name); });
    });
    return lost;
  }
  for (const std::string& name : names) {
    const std::string path = directory + name;
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (file ? has_writer(file) : errno != ENOENT) continue;
    // QEMU drops its lock at the end of a live migration, so a file without one may be in order.
    const std::string link = value_or(list_deleted_files(process), path_in_proc(path));
    std::error_code error;
    // A copy may have taken the place of a file that was moved. QEMU need not keep firmware state
    // open.
    const bool is_replaced =
        link.empty() ? fs::path(name).stem() != firmware_volume && is_unused_by(process, path)
                     : !fs::equivalent(link, path, error) && !error;
    if (!file || is_replaced) lost.disks[path] = link;
  }
  // An image with an absolute path may be on a file server that hangs.
  if (!vm.spec.image.starts_with('/'))
    (void)guarded([&] { lost.changed_image = find_changed_image(vm.instance); });
  return lost;
}

std::string LostFileFinder::find_changed_image(const InstanceName& name) const {
  const DiskOwner owner = disks_.owner_of(name);
  const std::string path = fs::absolute(disks_.image_path(owner.image)).lexically_normal();
  const std::string identity = file_identity(path);
  if (identity.empty() || !owner.samples.contains(path)) return {};
  std::unique_lock lock(mutex_);
  ImageSample known = value_or(samples_, path);
  if (known.identity != identity) {
    lock.unlock();
    known = {identity, fingerprint_image(path)};
    lock.lock();
    samples_[path] = known;
  }
  return known.sample == owner.samples.at(path) ? "" : path;
}

}  // namespace cierzo
