#include "resources/backup/extract/guest_files.hpp"

#include <algorithm>
#include <set>
#include <sstream>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::uint64_t partition_sector_bytes = 512;
constexpr std::size_t partitions_max = 128;
// The list of entries is in memory. This is about a million files.
constexpr std::size_t listing_bytes_max = 128 << 20;
constexpr std::uint64_t searched_names_max = 10'000'000;

// Returns the partitions with a known content. A disk without a partition table is partition 0.
std::vector<GuestPartition> probe_partitions(const ConfinedDisk& disk, const TaskControl& control) {
  std::vector<GuestPartition> found;
  const auto probe = [&](unsigned number, std::uint64_t offset, std::uint64_t bytes) {
    ConfinedProgram blkid(disk,
                          {"blkid", "-p", "-O", std::to_string(offset), "-S", std::to_string(bytes),
                           "-s", "TYPE", "-o", "value", confined_disk_path},
                          "", control);
    const std::string type = blkid.read_until('\n').value_or("").substr(0, 40);
    if (blkid.finish() == 0 && !type.empty())
      found.push_back({std::to_string(number), type, bytes, offset});
  };
  probe(0, 0, 0);
  ConfinedProgram partx(disk, {"partx", "-g", "-r", "-o", "NR,START,SECTORS", confined_disk_path},
                        "", control);
  for (std::size_t count = 0; count < partitions_max; ++count) {
    std::istringstream line(partx.read_until('\n').value_or(""));
    unsigned number = 0;
    std::uint64_t start = 0, sectors = 0;
    if (!(line >> number >> start >> sectors)) break;
    probe(number, start * partition_sector_bytes, sectors * partition_sector_bytes);
  }
  (void)partx.finish();  // partx fails without a partition table.
  return found;
}

bool is_plain_ext(const GuestPartition& partition) {
  return !partition.is_logical() &&
         (partition.type == "ext2" || partition.type == "ext3" || partition.type == "ext4");
}

bool is_lvm_member(const GuestPartition& partition) { return partition.type == "LVM2_member"; }

bool is_usable_name(const GuestEntry& directory, const std::string& name) {
  return !name.empty() && name != "." && name != ".." && !name.contains('/') &&
         directory.path.size() + name.size() < guest_path_bytes_max;
}

// Collects the files below a directory, one level at a time.
struct GuestTree {
  void add(GuestEntry entry) {
    listing_bytes += sizeof entry + entry.path.size();
    if (listing_bytes > listing_bytes_max)
      refuse("the directory has too many files; extract its subdirectories one at a time");
    if (entry.is_file()) {
      bytes += entry.bytes;
      files.push_back(std::move(entry));
    } else if (entry.is_directory() && visited.insert(entry.inode).second) {
      directories.push_back(std::move(entry));
    } else {
      ++skipped;
    }
  }

  std::vector<GuestEntry> directories, files;  // The directories are those not yet listed.
  std::set<std::uint64_t> visited;             // The inodes of all directories, to end a loop.
  std::uint64_t bytes = 0, listing_bytes = 0, skipped = 0;
};

}  // namespace

GuestDiskReader::GuestDiskReader(const ConfinedDisk& disk, const std::string& libguestfs,
                                 TaskControl& control)
    : disk_(disk), control_(control), partitions_(probe_partitions(disk, control)) {
  if (!libguestfs.empty()) libguestfs_.emplace(disk, libguestfs, control);
}

// A physical volume stays in the list only if it has yielded nothing, so that errors explain why.
const std::vector<GuestPartition>& GuestDiskReader::list_partitions() {
  if (libguestfs_ && !lvm_scan_ && std::ranges::any_of(partitions_, is_lvm_member)) {
    std::vector<GuestPartition> volumes;
    lvm_scan_ = guarded([&] { volumes = libguestfs_->list_logical_volumes(); });
    if (!volumes.empty()) std::erase_if(partitions_, is_lvm_member);
    partitions_.insert(partitions_.end(), volumes.begin(), volumes.end());
  }
  std::erase_if(partitions_,
                [](const GuestPartition& partition) { return partition.type == "swap"; });
  return partitions_;
}

std::string GuestDiskReader::why_unreadable(const GuestPartition& partition) const {
  if (is_plain_ext(partition)) return {};
  if (partition.type == "crypto_LUKS" || partition.type == "BitLocker")
    return "is encrypted, so restore a copy of the VM to read it";
  if (!libguestfs_) return "can be read only after you install the package guestfish on this host";
  if (!is_lvm_member(partition)) return {};
  if (lvm_scan_ && !lvm_scan_->ok()) return "cannot be opened: " + lvm_scan_->text;
  return "has no readable logical volume; if its group has several disks, restore a copy of the VM";
}

std::unique_ptr<GuestFileSystem> GuestDiskReader::open(const GuestPartition& partition) {
  return is_plain_ext(partition) ? open_ext_file_system(disk_, partition.offset, control_)
                                 : libguestfs_.value().open(partition);
}

GuestFiles GuestDiskReader::find(const std::string& path, const std::string& partition) {
  // Most disks have an EFI partition, which is not worth the boot of an appliance for each file.
  const auto is_likely = [](const GuestPartition& candidate) { return candidate.type != "vfat"; };
  std::vector<GuestPartition> candidates = list_partitions();
  std::ranges::stable_partition(candidates, is_likely);
  std::vector<GuestFiles> found;
  std::vector<std::string> holders, problems, others;
  for (const GuestPartition& candidate : candidates) {
    if (!partition.empty() && candidate.name != partition) {
      others.push_back(candidate.describe());
      continue;
    }
    if (!is_likely(candidate) && !found.empty() && is_likely(found.front().partition)) break;
    std::string problem = why_unreadable(candidate);
    const GuestEntry top = problem.empty() ? open(candidate)->look_up(path, problem) : GuestEntry{};
    if (problem.empty() && !top.is_file() && !top.is_directory()) {
      problem = S_ISLNK(top.mode) ? "has a symbolic link there, so name its target"
                                  : "has a special file there";
    }
    if (problem.empty()) {
      found.push_back({candidate, top});
      holders.push_back(candidate.describe());
    } else {
      problems.push_back(candidate.describe() + " " + problem);
    }
  }
  if (found.size() == 1) return found.front();
  if (found.size() > 1)
    refuse("it is in " + manifests::join(holders, " and ") + "; choose one with --partition");
  if (!problems.empty()) refuse(manifests::join(problems, ", and "));
  if (others.empty()) refuse("the disk has no known file system");
  refuse("the disk has no file system in partition " + partition + ", but only in " +
         manifests::join(others, " and "));
}

GuestListing GuestDiskReader::list(const GuestFiles& directory, const std::string& filter,
                                   std::size_t limit) {
  if (!directory.top.is_directory()) refuse("it is not a directory");
  GuestListing listing;
  const std::string wanted = manifests::to_lowercase(filter);
  std::uint64_t names = 0;
  const auto wants = [&](const GuestEntry& parent, const std::string& name) {
    if (++names > searched_names_max) refuse("the directory has too many files");
    if (!manifests::to_lowercase(name).contains(wanted)) return false;
    if (is_usable_name(parent, name) && listing.entries.size() < limit) return true;
    ++listing.omitted;
    return false;
  };
  const auto file_system = open(directory.partition);
  file_system->list({directory.top}, {wants, [&](GuestEntry entry) {
                                        listing.entries.push_back(std::move(entry));
                                      }});
  file_system->read_times(listing.entries);
  for (GuestEntry& entry : listing.entries) entry.path.erase(0, entry.path.rfind('/') + 1);
  std::ranges::sort(listing.entries, {}, [](const GuestEntry& entry) {
    return std::pair(!entry.is_directory(), manifests::to_lowercase(entry.path));
  });
  return listing;
}

std::uint64_t GuestDiskReader::read(const GuestFiles& files, const GuestFileSink& sink) {
  const auto file_system = open(files.partition);
  const auto begin = [&, prefix = files.top.path_of("").size()](GuestEntry entry) {
    entry.path.erase(0, prefix);
    sink.begin(entry);
  };
  GuestTree tree;
  const auto wants = [&](const GuestEntry& parent, const std::string& name) {
    if (is_usable_name(parent, name)) return true;
    ++tree.skipped;
    return false;
  };
  control_.begin_step("listing the files");
  for (tree.add(files.top); !tree.directories.empty();) {
    std::ranges::for_each(tree.directories, begin);
    file_system->list(std::exchange(tree.directories, {}),
                      {wants, std::bind_front(&GuestTree::add, &tree)});
  }
  control_.begin_step("extracting " + counted(tree.files.size(), "file"), tree.bytes);
  std::uint64_t done = 0;
  const auto append = [&](std::string_view piece) {
    sink.append(piece);
    control_.set_done(done += piece.size());
  };
  file_system->read(tree.files, {begin, append});
  return tree.skipped;
}

}  // namespace cierzo
