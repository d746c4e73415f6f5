// A directory of data volumes: one qcow2 file VOLUME.qcow2 for each, without a backing file. All
// functions throw Refused.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "resources/model/image.hpp"
#include "resources/storage/disk_rules.hpp"

namespace cierzo {

// qemu-img needs 5 ms to change a header, but far more on slow network storage.
inline constexpr Duration qemu_img_limit = std::chrono::seconds(20);

// Lists the volumes. A directory that is missing has none.
[[nodiscard]] VolumePaths volumes_in(const std::string& directory);

// Creates the volumes that are missing, as empty disks, and grows those that are too small.
void provide_volumes(const std::string& directory, const Volumes& declared);

// Gives the volumes a second name in the directory, durably. A volume of that name is replaced.
void link_volumes(const VolumePaths& volumes, const std::string& directory);

// Deletes the directory with everything in it. Succeeds when there is none.
void remove_volumes(const std::string& directory);

// The following are for any qcow2 file. The sizes are in bytes, and 0 if there is no such file.

// Creates a file with mode 0600, because other users can traverse its directory. libvirt gives it
// to QEMU's user (`dynamic_ownership`, the default). An overlay without `bytes` has the size of its
// `image`. `what` names the file in an error.
void create_qcow2(const std::string& path, const Image* image, std::optional<std::uint64_t> bytes,
                  const std::string& what);
// The size that the guest sees.
[[nodiscard]] std::uint64_t virtual_size(const std::string& path);
// The space that the file occupies.
[[nodiscard]] std::uint64_t allocated_size(const std::string& path);
// Makes the disk at least this large. Precondition: no VM has it open.
void grow_disk(const std::string& path, std::uint64_t bytes);

// The length of the files in bytes, with their holes. The tables of a qcow2 file are in proportion
// to it, even where the file system compresses the data. A missing file counts as empty.
[[nodiscard]] std::uint64_t total_length(const VolumePaths& files);
// True if a pass of QEMU over the tables of these files takes too long for a VM to wait for it.
[[nodiscard]] bool has_large_tables(const VolumePaths& files);

// Returns the whole content of a small disk. `source` is its name for qemu-img. `cancel_fd` is as
// in ProgramOptions.
[[nodiscard]] std::string read_small_disk(const std::string& source, const std::string& format,
                                          int cancel_fd = -1);

// Refuses if a QEMU process of any host may write to one of the files. A file with a second name is
// exempt, because its data outlasts the removal of this one.
void require_no_writer(const VolumePaths& files);

}  // namespace cierzo
