#include "resources/storage/local/identity.hpp"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>

#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/mounts.hpp"
#include "resources/storage/driver.hpp"
#include "resources/storage/local/owner_file.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t marker_digits = 32;

std::string first_line(const fs::path& path) {
  std::ifstream in(path);
  std::string line;
  std::getline(in, line);
  return line;
}

bool is_local(const std::string& identity) {
  return identity.empty() || identity.starts_with(local_identity) ||
         identity.starts_with(unmarked_identity);
}

bool is_declared(const std::string& source, const std::vector<std::string>& shared) {
  return std::any_of(shared.begin(), shared.end(), [&](const std::string& entry) {
    return source == entry || source.starts_with(entry.ends_with('/') ? entry : entry + "/");
  });
}

// link() fails if the name exists, also on NFS, so only one of several hosts creates the marker.
void create_marker(const fs::path& marker) {
  const std::string id = random_hex(marker_digits);
  const std::string draft = marker.string() + "." + id;
  std::error_code ignored;  // Without a marker the storage counts as local.
  if (guarded([&] { write_whole_file(draft, id + "\n"); }).ok()) {
    // An NFS server may map each host's root to another user.
    fs::permissions(draft, fs::perms(0644), ignored);
    fs::create_hard_link(draft, marker, ignored);
    (void)guarded([&] { sync_directory(marker.parent_path()); });
  }
  fs::remove(draft + ".new", ignored);
  fs::remove(draft, ignored);
}

// The inode number distinguishes the directory from a duplicate that rsync or cp has made.
std::string identify_in(const fs::path& directory, const std::string& name, bool mark) {
  const fs::path marker = directory / storage_marker;
  struct stat status {};
  if (::stat(marker.c_str(), &status) != 0) {
    if (!mark) return unmarked_identity + (directory / name).string();
    create_marker(marker);
  }
  const std::string id = first_line(marker);
  if (id.size() != marker_digits || ::stat(marker.c_str(), &status) != 0) {
    return local_identity + (directory / name).string();
  }
  return "file:" + id + "." + std::to_string(status.st_ino) + "/" + name;
}

std::string identify_path(const fs::path& path, const IdentityConfig& config) {
  std::error_code error;
  const fs::path real = fs::canonical(path, error);
  struct stat status {};
  if (error || ::stat(real.c_str(), &status) != 0) return {};
  if (is_declared(path, config.shared) || is_declared(real, config.shared)) {
    // The kernel's name of a device, such as dm-3, differs between hosts and between boots.
    const bool by_link = S_ISBLK(status.st_mode) && is_declared(path, config.shared);
    return declared_identity + (by_link ? path.lexically_normal() : real).string();
  }
  if (S_ISREG(status.st_mode)) return identify_in(real.parent_path(), real.filename(), config.mark);
  if (S_ISDIR(status.st_mode)) return identify_in(real, "", config.mark);
  if (!S_ISBLK(status.st_mode)) return local_identity + real.string();
  return identify_block_device(
      std::to_string(major(status.st_rdev)) + ":" + std::to_string(minor(status.st_rdev)), config);
}

// Hosts that were installed from one image have the same volume UUIDs on different disks. So the
// devices below a volume are part of its identity, after a bar (same_storage.cpp).
std::string identify_mapped(const fs::path& device, const std::string& uuid,
                            const IdentityConfig& config) {
  std::set<std::string> below;
  for (const fs::path& slave : try_list_directory(device / "slaves"))
    below.insert(identify_block_device(first_line(slave / "dev"), config));
  if (below.empty() || std::any_of(below.begin(), below.end(), is_local)) return {};
  if (uuid.starts_with("mpath-")) return *below.begin();  // All paths lead to one LUN.
  std::string identity = "dm:" + uuid;
  for (const std::string& slave_identity : below) identity += "|" + slave_identity;
  return identity;
}

// Empty when nothing but its number is known of the device.
std::string identify_across_hosts(const fs::path& device, const IdentityConfig& config) {
  if (const std::string partition = first_line(device / "partition"); !partition.empty()) {
    const std::string whole = identify_block_device(first_line(device / "../dev"), config);
    return whole + "#" + partition;
  }
  if (const std::string file = first_line(device / "loop/backing_file"); !file.empty()) {
    const std::string offset = first_line(device / "loop/offset");
    const std::string backing = identify_path(file, config);
    return backing.empty() || offset == "0" ? backing : backing + "@" + offset;
  }
  if (const std::string uuid = first_line(device / "dm/uuid"); !uuid.empty()) {
    return identify_mapped(device, uuid, config);
  }
  for (const char* name : {"wwid", "device/wwid"}) {
    // Other forms (t10., nvme.) are made of vendor strings, which virtual disks share.
    const std::string wwid = first_line(device / name);
    if (wwid.starts_with("naa.") || wwid.starts_with("eui.") || wwid.starts_with("uuid.")) {
      return "wwid:" + wwid;
    }
  }
  return {};
}

}  // namespace

std::string identify_block_device(const std::string& number, const IdentityConfig& config) {
  const std::string identity =
      number.empty() ? "" : identify_across_hosts(config.sysfs + "/dev/block/" + number, config);
  return identity.empty() ? local_identity + ("device " + number) : identity;
}

// QEMU's lock outlasts its writes on NFSv4, and on a local file system, which other hosts reach
// only through this kernel. A declared one may be on a device that they share, such as DRBD.
bool allows_late_writes(const std::string& source, const IdentityConfig& config) {
  if (!source.starts_with('/') && source.contains('/')) return true;
  const fs::path path = fs::path(config.images_directory) / source;
  std::error_code error;
  if (fs::is_block_file(path, error)) return true;
  if (const auto options = find_nfs4_options(path))
    return recovers_lost_nfs_locks() || !find_lockless_nfs_options(*options).empty();
  return !is_on_local_file_system(path) || is_declared(path, config.shared) ||
         is_declared(fs::canonical(path, error), config.shared);
}

std::string identify_storage(const std::string& source, const IdentityConfig& config) {
  if (source.starts_with('/')) return identify_path(source, config);
  if (!source.contains('/')) {
    return identify_path(fs::path(config.images_directory) / source, config);
  }
  return (is_declared(source, config.shared) ? declared_identity : local_identity) + source;
}

}  // namespace cierzo
