#include "resources/storage/local/external_disks.hpp"

#include <cerrno>
#include <filesystem>

#include "resources/os/disk_lock.hpp"
#include "resources/os/error.hpp"
#include "resources/os/mounts.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

std::optional<Image> find_block_device(const std::string& path, const std::string& format) {
  std::error_code error;
  if (!path.starts_with('/') || !std::filesystem::is_block_file(path, error)) return std::nullopt;
  if (format == "qcow2") require_standalone(path, format, path);
  return Image{.path = path,
               .format = format == "qcow2" ? "qcow2" : "raw",
               .kernel = read_sidecar(path + ".yaml"),
               .is_block_device = true};
}

void require_usable_external_disks(const Instance& instance, const Image& image) {
  for (const ExternalDisk& disk : instance.external_disks) {
    const std::string& path = disk.source == instance.image ? image.path : disk.source;
    if (!path.starts_with('/')) continue;
    std::error_code error;
    const auto status = std::filesystem::status(path, error);
    if (!is_regular_file(status) && !is_block_file(status)) continue;
    // QEMU's lock protects such a file only while its own VM runs.
    if (is_managed_disk(path))
      refuse(path + " is a disk that Cierzo manages for a VM; use a copy of it");
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC | O_NONBLOCK));
    // The other sources include files that QEMU only maps, such as that of an NVDIMM.
    if (!file && errno == EINVAL && path == image.path)
      refuse(path + " needs direct I/O; move it to a file system that supports O_DIRECT");
    if (!disk.shareable && has_writer(file))
      refuse(FailureKind::locked, path + " is locked by another host or process");
  }
}

bool is_on_nfs4(const std::string& path) { return find_nfs4_options(path).has_value(); }

}  // namespace cierzo
