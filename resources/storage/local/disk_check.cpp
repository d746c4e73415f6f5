#include "resources/storage/local/disk_check.hpp"

#include <endian.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "resources/common/digest.hpp"
#include "resources/common/shell.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/snapshots.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo {
namespace {

// Half of the time that the creation of a VM may take.
constexpr auto start_check_limit = std::chrono::seconds(60);
constexpr int check_incomplete = 1, check_corrupt = 2;  // Exit statuses of `qemu-img check`.

// The layout is that of docs/interop/qcow2.txt in QEMU, with the cluster size of our disks.
constexpr std::uint64_t cluster_bits = 16, cluster_bytes = 1 << cluster_bits;
constexpr std::uint64_t entries_per_table = cluster_bytes / 8;
constexpr std::uint64_t offset_mask = 0x00ff'ffff'ffff'fe00, reads_zero = 1,
                        compressed = 1ULL << 62;
constexpr std::uint64_t l1_entries_max = 4 << 20;  // QEMU's limit.
// The incompatible features that change no table: dirty, corrupt, and the compression type.
constexpr std::uint64_t harmless_features = 0b1011;
// The start of a disk has the summaries of its file system, which change with almost any write.
constexpr std::uint64_t sampled_clusters = (512 << 20) / cluster_bytes;
// The stamp is in the unused end of the header's cluster. QEMU ignores it, and clears it when it
// rewrites the header, as for a persistent bitmap. A file without a stamp is of unknown age.
constexpr std::uint64_t stamp_bytes = 512;
// QEMU's largest clusters, and the smallest in which the header leaves room for a stamp.
constexpr std::uint64_t cluster_bits_min = 12, cluster_bits_max = 21;
constexpr std::string_view stamp_key = "cierzo-start", seal = "sealed\n",
                           changed_line = "changed\n";
// Without time for `qemu-img check`, the L2 tables are searched for this long, and at least these.
constexpr auto table_search_limit = std::chrono::seconds(1);
constexpr std::size_t tables_searched_min = 256;

class Qcow2File {
 public:
  Qcow2File(const std::string& path, int mode)
      : path_(path), file_(::open(path.c_str(), mode | O_CLOEXEC)) {
    if (!file_) refuse_errno(path);
  }

  // Like QEMU, it reads zeros beyond the end of the file.
  [[nodiscard]] std::string read(std::uint64_t offset, std::size_t count) const {
    std::string bytes(count, '\0');
    if (::pread(file_.get(), bytes.data(), count, static_cast<off_t>(offset)) < 0)
      refuse_errno(path_);
    return bytes;
  }
  [[nodiscard]] std::vector<std::uint64_t> read_table(std::uint64_t offset,
                                                      std::size_t count) const {
    std::vector<std::uint64_t> table(count);
    if (count > 0) std::memcpy(table.data(), read(offset, count * 8).data(), count * 8);
    for (std::uint64_t& entry : table) entry = be64toh(entry);
    return table;
  }
  // The write begins at once, but does not wait for the other data of the file.
  void write(std::uint64_t offset, const std::string& bytes) const {
    if (::pwrite(file_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)) < 0)
      refuse_errno(path_);
    ::sync_file_range(file_.get(), static_cast<off_t>(offset), std::ssize(bytes),
                      SYNC_FILE_RANGE_WRITE);
  }
  void write_durably(std::uint64_t offset, const std::string& bytes) const {
    write(offset, bytes);
    sync();
  }
  void sync() const {
    if (::fdatasync(file_.get()) != 0) refuse_errno(path_);
  }

  [[nodiscard]] bool has_standard_layout() const {
    return low_half(0) == 3 && low_half(16) == cluster_bits && (word(72) & ~harmless_features) == 0;
  }
  [[nodiscard]] bool has_room_for_stamp() const {
    return low_half(16) >= cluster_bits_min && low_half(16) <= cluster_bits_max;
  }
  [[nodiscard]] std::uint64_t stamp_offset() const {
    return (1ULL << std::clamp(low_half(16), cluster_bits_min, cluster_bits_max)) - stamp_bytes;
  }
  [[nodiscard]] std::string read_stamp() const { return read(stamp_offset(), stamp_bytes); }
  // True without the magic number, with the flag `corrupt`, or with the L1 table beyond that size.
  [[nodiscard]] bool has_bad_header(std::uint64_t size) const {
    const bool has_flags = low_half(0) >= 3;
    return !read_qcow2_links(read(0, cluster_bytes)) || (has_flags && (word(72) & 2) != 0) ||
           word(40) >= size;
  }
  [[nodiscard]] std::vector<std::uint64_t> read_l1_table() const {
    return read_table(word(40), std::min(low_half(32), l1_entries_max));
  }

 private:
  [[nodiscard]] std::uint64_t word(std::uint64_t offset) const { return read_table(offset, 1)[0]; }
  [[nodiscard]] std::uint64_t low_half(std::uint64_t offset) const {
    return word(offset) & UINT32_MAX;
  }

  std::string path_;
  UniqueFd file_;
};

// A stamp is the incarnation of a start. Returns zero if the text is none.
Incarnation parse_stamp(const std::string& text) {
  std::istringstream in(text);
  std::string key;
  Incarnation stamp;
  in >> key >> stamp.term.counter >> stamp.term.owner.value >> stamp.sequence;
  return in && key == stamp_key ? stamp : Incarnation{};
}

// The padding overwrites an earlier seal.
std::string stamp_block(const Incarnation& start, bool sealed) {
  std::string text = std::string(stamp_key) + " " + std::to_string(start.term.counter) + " " +
                     std::to_string(start.term.owner.value) + " " + std::to_string(start.sequence) +
                     "\n" + std::string(sealed ? seal : "");
  text.resize(stamp_bytes, '\0');
  return text;
}

// Looks for an offset beyond the end of the file, as a truncation or garbage leaves it. A file
// grows at its end, so the search begins with the last L2 tables.
bool has_bad_tables(const std::string& path, std::chrono::steady_clock::time_point until) {
  const Qcow2File file(path, O_RDONLY);
  std::error_code error;
  const std::uint64_t size = std::filesystem::file_size(path, error);
  if (!error && file.has_bad_header(size)) return true;
  if (error || !file.has_standard_layout()) return false;
  std::vector<std::uint64_t> tables = file.read_l1_table();
  for (std::uint64_t& entry : tables) entry &= offset_mask;
  std::erase(tables, 0);
  std::ranges::sort(tables, std::greater{});
  const auto is_cut_off = [size](std::uint64_t entry) {
    return (entry & (compressed | reads_zero)) == 0 && (entry & offset_mask) >= size;
  };
  for (std::size_t i = 0; i < tables.size(); ++i) {
    if (i >= tables_searched_min && std::chrono::steady_clock::now() > until) break;
    if (tables[i] >= size ||
        std::ranges::any_of(file.read_table(tables[i], entries_per_table), is_cut_off))
      return true;
  }
  return false;
}

// `qemu-img check` has one exit status for a header that it cannot read and for these errors.
bool blames_the_host(const std::string& output) {
  const auto is_in_output = [&](const char* text) { return output.contains(text); };
  return std::ranges::any_of(std::array{"\" lock", "Cannot allocate memory", "Too many open files"},
                             is_in_output);
}

// A line of the stamp file. It tells the file that a VM had open from one that was moved over it.
std::string inode_line(const std::string& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) refuse_errno(path);
  return "\ninode " + std::to_string(status.st_ino) + "\n";
}

// The same for the file that a VM has left behind.
std::string identity_line(const std::string& path) {
  const std::string identity = file_identity(path);
  return "\nleft " + identity.substr(0, identity.rfind('-')) + "\n";
}

// The text of the stamp file between a promotion and the first start.
std::string checked_note(const VolumePaths& files) {
  std::string text = "checked\n";
  for (const auto& [volume, path] : files) text += file_identity(path) + "\n";
  return text;
}

// A damaged bitmap keeps QEMU from opening the file, but costs no data.
bool check_structure_without_bitmaps(const VolumePaths& files) {
  try {
    return check_structure(files, start_check_limit);
  } catch (const Refused& refused) {
    bool has_changed = false;
    if (refused.outcome.kind != FailureKind::unfit) throw;
    for (const auto& [volume, path] : files)
      has_changed = make_qemu_ignore_bitmaps(path) || has_changed;
    if (!has_changed) throw;
  }
  return check_structure(files, start_check_limit);
}

}  // namespace

bool has_standard_layout(const std::string& path) {
  return Qcow2File(path, O_RDONLY).has_standard_layout();
}

void require_standard_layout(const std::string& path) {
  if (has_standard_layout(path)) return;
  std::string command = "f=" + shell_quote(path) + "; qemu-img convert -f qcow2 -O qcow2";
  if (const std::vector<BackingFile> chain = read_chain(path); chain.size() > 1)
    command += " -B " + shell_quote(chain[1].path) + " -F " + chain[1].format;
  command += R"( "$f" "$f.new" && chmod 600 "$f.new" && mv "$f.new" "$f")";
  refuse(FailureKind::unfit,
         path + " cannot be checked, because it is not qcow2 version 3 with clusters of 64 KiB " +
             "and no subclusters. To convert it, run `" + command + "`, which drops its snapshots");
}

bool check_structure(const VolumePaths& files, Duration limit) {
  const auto until = std::chrono::steady_clock::now() + limit;
  bool is_complete = true;
  for (const auto& [volume, path] : files) {
    // A missing image is no damage of the disk, so it is not opened.
    const std::string alone = without_image(path);
    const ProgramResult ended = is_complete
                                    ? run_program({"qemu-img", "check", "-q", "-f", "qcow2", alone},
                                                  until - std::chrono::steady_clock::now())
                                    : ProgramResult{};
    is_complete = ended.status >= 0;
    if (ended.status == check_incomplete && blames_the_host(ended.output))
      refuse("cannot check " + path + ": " + ended.output);
    if (is_complete ? ended.status == check_incomplete || ended.status == check_corrupt
                    : has_bad_tables(path, until + table_search_limit)) {
      refuse(FailureKind::unfit, path + " is damaged; examine it with qemu-img check");
    }
    if (!is_complete) require_standard_layout(path);
  }
  return is_complete;
}

Duration quick_check_time_limit(const VolumePaths& files, Duration usual) {
  const auto can_be_searched = [](const auto& file) { return has_standard_layout(file.second); };
  const bool is_short = has_large_tables(files) && std::ranges::all_of(files, can_be_searched);
  return is_short ? Duration(std::chrono::milliseconds(300)) : usual;
}

DiskSample sample_disk(const std::string& path) {
  const Qcow2File file(path, O_RDONLY);
  if (!file.has_standard_layout()) return {};
  DiskSample sample;
  Sha256 hash;
  const std::vector<std::uint64_t> tables = file.read_l1_table();
  for (std::size_t i = 0; i < tables.size(); ++i) {
    if ((tables[i] & offset_mask) == 0) continue;
    const auto entries = file.read_table(tables[i] & offset_mask, entries_per_table);
    std::string present(entries.size(), '0');
    for (std::size_t j = 0; j < entries.size(); ++j) {
      if ((entries[j] & compressed) != 0) return {};
      if ((entries[j] & reads_zero) != 0) ++sample.zeroed;
      if ((entries[j] & offset_mask) == 0 || (entries[j] & reads_zero) != 0) continue;
      present[j] = '1';
      if (++sample.clusters <= sampled_clusters)
        hash.add(file.read(entries[j] & offset_mask, cluster_bytes));
    }
    if (present.contains('1')) hash.add(std::to_string(i) + ":" + present);
  }
  sample.digest = hash.end().substr(0, 32);
  return sample;
}

ClusterUse find_cluster_use(const std::string& path, std::uint64_t offset) {
  const Qcow2File file(path, O_RDONLY);
  if (!file.has_standard_layout()) return ClusterUse::shared;
  const std::vector<std::uint64_t> tables = file.read_l1_table();
  const std::uint64_t cluster = offset / cluster_bytes, index = cluster / entries_per_table;
  const std::uint64_t table = index < tables.size() ? tables[index] & offset_mask : 0;
  const std::uint64_t entry =
      table == 0 ? 0 : file.read_table(table + cluster % entries_per_table * 8, 1)[0];
  if ((entry & offset_mask) == 0 || (entry & reads_zero) != 0) return ClusterUse::none;
  constexpr std::uint64_t has_one_reference = 1ULL << 63;
  return (entry & has_one_reference) != 0 ? ClusterUse::own : ClusterUse::shared;
}

void check_disk(const Disks& disks, const StartVm& start) {
  const VolumePaths files = disks.files(start.instance.name, &start.instance.volumes);
  if (!start.existing_disk || start.new_disk || !path_exists(files.at(""))) return;
  const std::string stamp_file = disks.stamp_path(start.instance.name);
  if (start.replica.empty() && file_text(stamp_file) == checked_note(files)) return;
  const bool is_quick = check_structure_without_bitmaps(files);
  const Incarnation expected = parse_stamp(file_text(stamp_file));
  for (const auto& [volume, path] : files) {
    const std::string block = Qcow2File(path, O_RDONLY).read_stamp();
    const Incarnation stamp = parse_stamp(block);
    if (stamp != Incarnation{} && stamp < expected) {
      refuse(FailureKind::unfit,
             path + " is from before the VM's last start; to use it anyway, remove " + stamp_file);
    }
    if (block == stamp_block(expected, true)) continue;
    // An external snapshot has the latest writes in another file.
    const auto replica = start.replica.find(volume);
    if (!is_quick || replica == start.replica.end() || !snapshots_on(path).empty()) continue;
    // Only a replica that was just found intact has a sample, and it can take over.
    if (!replica->second.digest.empty()) require_standard_layout(path);
    if (is_behind(sample_disk(path), replica->second)) {
      refuse(FailureKind::unfit, path + " lacks writes that its replica has");
    }
  }
}

// The note need not be durable, because its loss costs only the check.
void skip_next_structure_check(const Disks& disks, const InstanceName& name) {
  std::ofstream(disks.stamp_path(name)) << checked_note(disks.files(name));
}

// The files come first, because a stamp that is newer than expected does no harm.
void stamp_disk(const Disks& disks, const StartVm& start) {
  const std::string stamp = stamp_block(start.incarnation, false);
  std::string text = stamp.substr(0, stamp.find('\0'));
  const bool is_changed = has_changed_since_stop(disks, start.instance.name);
  if (is_changed) text += changed_line;
  for (const auto& [volume, path] : disks.files(start.instance.name, &start.instance.volumes)) {
    if (is_changed) remove_bitmaps(path);
    text += inode_line(path);
    const Qcow2File file(path, O_RDWR);
    if (!file.has_room_for_stamp()) require_standard_layout(path);
    file.write_durably(file.stamp_offset(), stamp);
  }
  write_whole_file(disks.stamp_path(start.instance.name), text);
}

void restamp_disk(const Disks& disks, const InstanceName& name) {
  const std::string stamped = file_text(disks.stamp_path(name));
  const Incarnation start = parse_stamp(stamped);
  if (start == Incarnation{}) return;
  for (const auto& [volume, path] : disks.files(name)) {
    if (stamped.contains(inode_line(path)) && read_mark(path).empty())
      write_mark(path, stamp_block(start, false));
  }
}

void seal_disk(const Disks& disks, const InstanceName& name) {
  std::string stamped = file_text(disks.stamp_path(name));
  const Incarnation start = parse_stamp(stamped);
  if (start == Incarnation{} || stamped.contains(seal)) return;
  restamp_disk(disks, name);
  std::string left(seal);
  for (const auto& [volume, path] : disks.files(name)) {
    const Qcow2File file(path, O_RDWR);
    if (file.read_stamp() != stamp_block(start, false)) continue;
    if (!stamped.contains(inode_line(path))) continue;
    file.sync();  // The seal must not reach the disk before the VM's last writes.
    file.write_durably(file.stamp_offset(), stamp_block(start, true));
    left += identity_line(path);
  }
  write_whole_file(disks.stamp_path(name), stamped + left);
}

bool has_changed_since_stop(const Disks& disks, const InstanceName& name) {
  const std::string stamped = file_text(disks.stamp_path(name));
  const auto is_changed = [&](const auto& file) {
    return !stamped.contains(identity_line(file.second));
  };
  return stamped.contains(seal) && std::ranges::any_of(disks.files(name), is_changed);
}

bool was_changed_at_rest(const Disks& disks, const InstanceName& name) {
  return file_text(disks.stamp_path(name)).find(changed_line) != std::string::npos;
}

void change_at_rest(const Disks& disks, const InstanceName& name,
                    const std::function<void()>& change) {
  std::map<std::string, std::pair<std::string, std::string>> before;  // The mark and the identity.
  for (const auto& [volume, path] : disks.files(name))
    before[path] = {read_mark(path), identity_line(path)};
  change();
  // A failure costs only a comparison with the replicas.
  (void)guarded([&] {
    std::string stamped = file_text(disks.stamp_path(name));
    for (const auto& [path, noted] : before) {
      if (read_mark(path) != noted.first) write_mark(path, noted.first);
      if (const std::size_t at = stamped.find(noted.second); at != stamped.npos)
        stamped.replace(at, noted.second.size(), identity_line(path));
    }
    if (!stamped.empty()) write_whole_file(disks.stamp_path(name), stamped);
  });
}

std::string read_mark(const std::string& path) {
  return Qcow2File(path, O_RDONLY).read_stamp().c_str();
}

void write_mark(const std::string& path, std::string text) {
  text.resize(stamp_bytes, '\0');
  if (const Qcow2File file(path, O_RDWR); file.has_room_for_stamp())
    file.write(file.stamp_offset(), text);
}

}  // namespace cierzo
