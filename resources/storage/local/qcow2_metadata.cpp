#include "resources/storage/local/qcow2_metadata.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <condition_variable>
#include <cstdio>
#include <future>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <thread>
#include <utility>

#include "resources/os/files.hpp"
#include "resources/os/space_reserve.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo {
namespace {

constexpr auto snapshot_change_limit = std::chrono::minutes(10);
// A repair takes about a minute for 500 GiB of data.
constexpr auto snapshot_repair_limit = std::chrono::hours(6);
constexpr int repair_incomplete = 1;  // The exit status of `qemu-img check` without a verdict.
// Offsets in the header (docs/interop/qcow2.txt in QEMU). The lowest bit of the autoclear features
// says that the bitmaps are consistent with the file.
constexpr std::size_t version_byte = 7, snapshot_count_offset = 60, autoclear_byte = 95;

std::string qcow2_header(const std::string& path) {
  std::string header = first_bytes(path, autoclear_byte + 1);
  const bool is_ours =
      header.size() > autoclear_byte && format_of(path) == "qcow2" && header[version_byte] == 3;
  return is_ours ? header : std::string(autoclear_byte + 1, '\0');
}

// Returning the space can take seconds. (pitfall L22: internal snapshots)
void change_snapshot(const std::string& path, const char* option, const std::string& name,
                     bool returns_space = false) {
  const std::string discard = returns_space ? "true" : "false";
  run_disk_tool({"qemu-img", "snapshot", option, name,
                 without_image(path, R"("pass-discard-snapshot":)" + discard)},
                snapshot_change_limit, "cannot change the snapshot " + name + " of " + path);
}

// The exclusive right to change the snapshots of a disk, or to repair it. It need not reach beyond
// this process, whose programs end with it.
class SnapshotTurn {
 public:
  using Clock = std::chrono::steady_clock;

  SnapshotTurn(std::string mark, Clock::time_point until) : mark_(std::move(mark)) {
    std::unique_lock lock(all().mutex);
    if (!all().ended.wait_until(lock, until, [this] { return !all().began.contains(mark_); })) {
      refuse(FailureKind::timeout,
             "the snapshots of the disk are still being changed or repaired; see " + mark_);
    }
    all().began[mark_] = Clock::now();
  }
  SnapshotTurn(const SnapshotTurn&) = delete;
  SnapshotTurn& operator=(const SnapshotTurn&) = delete;
  ~SnapshotTurn() {
    const std::lock_guard lock(all().mutex);
    all().began.erase(mark_);
    all().ended.notify_all();
  }

  static bool has_begun_since(const std::string& mark, Clock::time_point time) {
    const std::lock_guard lock(all().mutex);
    const auto found = all().began.find(mark);
    return found != all().began.end() && found->second >= time;
  }

 private:
  struct Turns {
    std::mutex mutex;
    std::condition_variable ended;
    std::map<std::string, Clock::time_point> began;  // By the path of the mark.
  };
  // The object is never destroyed, because a repair may be running when the process exits.
  static Turns& all() {
    static Turns* const turns = new Turns;
    return *turns;
  }

  const std::string mark_;
};

// qemu-img sets the flags of the clusters last, so a repair that is killed leaves a file that looks
// corrupt. If it cannot open a file, the mark stays, and whoever opens it next has the error.
void repair_leaks(const std::map<std::string, std::string>& files, const std::string& mark) {
  bool is_complete = true;
  for (const auto& [volume, path] : files) {
    if (!guarded([&file = path] { prepare_for_repair(file); }).ok()) {
      is_complete = false;
      continue;
    }
    const ProgramResult ended =
        run_program({"qemu-img", "check", "-q", "-r", "leaks", "-f", "qcow2", without_image(path)},
                    snapshot_repair_limit);
    if (ended.status < 0) refuse("the repair of " + path + " was interrupted: " + ended.output);
    is_complete = is_complete && ended.status != repair_incomplete;
  }
  if (is_complete) remove_file(mark);
}

}  // namespace

Qcow2Metadata read_metadata_of(const std::string& path, bool may_be_open) {
  std::vector<std::string> command{"qemu-img", "info", "-f", "qcow2", "--output=json", path};
  if (may_be_open) command.emplace_back("-U");
  const ProgramResult info = run_program(command, qemu_img_limit, {}, {.output_max = 1 << 20});
  if (!info.ok) refuse("cannot read " + path + ": " + info.output);
  // Warnings may come first.
  const auto tree = nlohmann::json::parse(info.output.substr(info.output.find('{')));
  const auto none = nlohmann::json::array();
  Qcow2Metadata metadata;
  for (const auto& bitmap : tree.at("format-specific").at("data").value("bitmaps", none))
    metadata.bitmaps[bitmap.at("name")] = bitmap.at("flags") == nlohmann::json::array({"auto"});
  for (const auto& snapshot : tree.value("snapshots", none))
    metadata.snapshots.insert(snapshot.at("name").get<std::string>());
  return metadata;
}

void add_bitmap(const std::string& path, const std::string& name) {
  run_disk_tool(
      {"qemu-img", "bitmap", "--add", "-g", "64k", "-f", "qcow2", without_image(path), name},
      qemu_img_limit, "cannot add a bitmap to " + path);
}

void remove_bitmaps(const std::string& path) {
  if ((qcow2_header(path)[autoclear_byte] & 1) == 0) return;
  (void)guarded([&] {
    for (const auto& [name, is_valid] : read_metadata_of(path).bitmaps) {
      run_disk_tool(
          {"qemu-img", "bitmap", "--remove", "-f", "qcow2", "--", without_image(path), name},
          qemu_img_limit, "cannot remove a bitmap");
    }
  });
  make_qemu_ignore_bitmaps(path);
}

void remove_invalid_backup_bitmaps(const std::string& path) {
  if ((qcow2_header(path)[autoclear_byte] & 1) == 0) return;
  const Outcome removed = guarded([&] {
    for (const auto& [name, is_valid] : read_metadata_of(path).bitmaps) {
      if (is_valid || !name.starts_with(backup_bitmap_prefix)) continue;
      run_disk_tool(
          {"qemu-img", "bitmap", "--remove", "-f", "qcow2", "--", without_image(path), name},
          qemu_img_limit, "cannot remove a bitmap");
    }
  });
  // Only QEMU's text tells. An error costs a full backup and a comparison with the replicas.
  if (removed.text.contains("itmap")) make_qemu_ignore_bitmaps(path);
}

bool make_qemu_ignore_bitmaps(const std::string& path) {
  char features = qcow2_header(path)[autoclear_byte];
  if ((features & 1) == 0) return false;
  --features;
  const UniqueFd file(::open(path.c_str(), O_WRONLY | O_DSYNC | O_CLOEXEC));
  if (!file || ::pwrite(file.get(), &features, 1, autoclear_byte) != 1) refuse_errno(path);
  return true;
}

// Opening the file takes the disowned bitmaps out of its header.
void prepare_for_repair(const std::string& path) {
  remove_bitmaps(path);
  run_disk_tool({"qemu-io", "-f", "qcow2", "-c", "flush", without_image(path)}, qemu_img_limit,
                "cannot open " + path);
}

SnapshotChange::~SnapshotChange() {
  if (removes_mark_) (void)std::remove(mark_.c_str());
}

// A full file system must not prevent the deletion of a snapshot.
void SnapshotChange::announce() {
  if (!path_exists(mark_)) removes_mark_ = guarded([&] { write_whole_file(mark_, ""); }).ok();
}

void SnapshotChange::run(const std::function<void()>& change) {
  const SnapshotTurn turn(mark_, SnapshotTurn::Clock::now());
  announce();
  const bool is_own = std::exchange(removes_mark_, false);
  change();
  if (is_own) remove_file(mark_);
}

bool is_changing_snapshots(const std::string& root) {
  return SnapshotTurn::has_begun_since(root + snapshot_change_suffix,
                                       SnapshotTurn::Clock::now() - snapshot_change_limit);
}

void repair_after_snapshot_change(const std::map<std::string, std::string>& files, Duration limit) {
  const std::string mark = files.at("") + snapshot_change_suffix;
  const SnapshotTurn::Clock::time_point until = SnapshotTurn::Clock::now() + limit;
  auto turn = std::make_unique<SnapshotTurn>(mark, until);
  if (!path_exists(mark)) return;
  std::promise<Outcome> promise;
  std::future<Outcome> repaired = promise.get_future();
  std::thread([files, mark, held = std::move(turn), result = std::move(promise)]() mutable {
    const Outcome outcome = guarded([&] { repair_leaks(files, mark); });
    held.reset();
    result.set_value(outcome);
  }).detach();
  if (repaired.wait_until(until) == std::future_status::ready) return require_ok(repaired.get());
  refuse(FailureKind::timeout,
         files.at("") + " is being repaired after an interrupted change of its snapshots");
}

void create_snapshot(const std::string& path, const std::string& name) {
  change_snapshot(path, "-c", name);
}

void apply_snapshot(const std::string& path, const std::string& name) {
  change_snapshot(path, "-a", name);
}

bool has_internal_snapshots(const std::string& path) {
  bool has_any = false;
  (void)guarded([&] {
    has_any = qcow2_header(path).substr(snapshot_count_offset, 4) != std::string(4, '\0');
  });
  return has_any;
}

void delete_snapshot(const std::string& path, const std::string& name, bool returns_space) {
  if (!has_internal_snapshots(path) || !read_metadata_of(path).snapshots.contains(name)) return;
  release_reserved_space(path, SpaceNeed::recovery);
  change_snapshot(path, "-d", name, returns_space);
}

}  // namespace cierzo
