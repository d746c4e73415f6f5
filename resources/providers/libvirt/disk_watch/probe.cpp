#include "resources/providers/libvirt/disk_watch/probe.hpp"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <fstream>
#include <map>
#include <thread>
#include <tuple>

#include "resources/model/storage/disk_health.hpp"
#include "resources/os/block_counters.hpp"
#include "resources/os/files.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/storage_classes.hpp"

namespace cierzo::disk_probe {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

// A slow write is repeated sooner, so that the pause does not hide most of a periodic stall.
constexpr Duration slow_write = 100ms;

struct Writer {
  std::atomic<Time> began{};  // Zero between two writes.
  std::atomic<Duration> latency{};
  std::atomic<dev_t> device{};
  std::atomic<bool> failed{};
};

struct Counters {
  std::uint64_t writes = 0, requests = 0, bytes = 0;
  Duration active{};
};
using Drives = std::map<fs::path, Counters>;

Time read_clock() { return std::chrono::steady_clock::now().time_since_epoch(); }

Duration time_without_cpu() {
  std::int64_t running = 0, waiting = 0;
  std::ifstream("/proc/thread-self/schedstat") >> running >> waiting;
  return std::chrono::duration_cast<Duration>(std::chrono::nanoseconds(waiting));
}

// Overwriting one block needs no free space, and on most file systems no journal commit. The file
// is closed each time, so that the file system can be unmounted. Returns errno, or 0.
int write_block(const std::string& path) {
  alignas(4096) static std::array<std::int64_t, 512> block{};
  ++block[0];  // ZFS can skip a write that changes nothing.
  const UniqueFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_DSYNC | O_NOFOLLOW, 0600));
  if (!file) return errno;
  (void)::fcntl(file.get(), F_SETFL, O_DIRECT);  // Not every file system supports it.
  return ::write(file.get(), block.data(), sizeof block) < 0 ? errno : 0;
}

// A drive's cache can go on taking this one write while all reads hang.
void read_block_back(const std::string& path) {
  alignas(4096) static std::array<char, 4096> block{};
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_DIRECT | O_NOATIME | O_NOFOLLOW));
  if (file) std::ignore = ::read(file.get(), block.data(), block.size());
}

[[noreturn]] void keep_writing(const std::string& directory, Writer& writer) {
  for (;;) {
    const Duration waited = time_without_cpu();
    const Time began = writer.began = read_clock();
    if (struct stat found{}; ::stat(directory.c_str(), &found) == 0) writer.device = found.st_dev;
    const int error = is_unmounted(directory) ? 0 : write_block(directory + "/.probe");
    const bool is_full = error == ENOSPC || error == EDQUOT;
    writer.failed = error == EIO || error == EROFS;
    const Duration took = read_clock() - began - (time_without_cpu() - waited);
    writer.latency = is_full ? Duration{} : took;
    if (error == 0) read_block_back(directory + "/.probe");
    writer.began = Time{};
    std::this_thread::sleep_for(took < slow_write ? disk_probe_interval : slow_write);  // The pace.
  }
}

Counters read_counters(const fs::path& device) {
  const BlockCounters all = read_block_counters(device);
  return {all.writes, all.reads + all.writes, all.read_bytes + all.written_bytes,
          std::chrono::milliseconds(static_cast<std::int64_t>(all.active_ms))};
}

// Other partitions, other logical volumes and a RAID check load the same drives.
void add_drives_below(const fs::path& device, Drives& drives) {
  std::error_code ignored;
  fs::path whole = fs::canonical(device, ignored);
  if (whole.empty()) return;
  if (fs::exists(whole / "partition", ignored)) whole = whole.parent_path();
  drives[whole] = read_counters(whole);
  for (const fs::path& lower : try_list_directory(whole / "slaves"))
    add_drives_below(lower, drives);
}

// ZFS, btrfs and NFS name no device, so the load of any drive or NFS server may be theirs.
Drives read_drives(const fs::path& device) {
  Drives drives;
  add_drives_below(device, drives);
  if (!drives.empty()) return drives;
  for (const fs::path& drive : try_list_directory("/sys/block"))
    drives[drive] = read_counters(drive);
  std::ifstream nfs("/proc/net/rpc/nfs");
  for (std::string word; nfs >> word;) {
    if (word == "rpc" && nfs >> drives["nfs"].requests) drives["nfs"].active = read_clock();
  }
  return drives;
}

void add_load(const Drives& before, const Drives& after, DiskReading& reading) {
  for (const auto& [path, is] : after) {
    const auto was = before.find(path);
    if (was == before.end() || is.active - was->second.active <= reading.active) continue;
    if (is.requests <= was->second.requests) continue;
    reading.requests = is.requests - was->second.requests;
    reading.bytes = is.bytes - was->second.bytes;
    reading.active = is.active - was->second.active;
  }
}

[[noreturn]] void measure(const std::string& directory) {
  Writer writer;
  std::thread([&] { keep_writing(directory, writer); }).detach();
  Drives before;
  for (std::uint64_t writes = 0;;) {
    std::this_thread::sleep_for(disk_probe_interval);  // Each reading covers one interval.
    const fs::path device = "/sys/dev/block/" + std::to_string(major(writer.device)) + ":" +
                            std::to_string(minor(writer.device));
    const Time began = writer.began;
    DiskReading reading{writer.latency, began == Time{} ? Duration{} : read_clock() - began};
    reading.failed = writer.failed;
    const std::uint64_t total = read_counters(device).writes;
    if (total > 0) reading.writes = total - std::exchange(writes, total);
    const Drives after = read_drives(device);
    add_load(std::exchange(before, after), after, reading);
    if (::write(STDOUT_FILENO, &reading, sizeof reading) < 0) ::_exit(0);
  }
}

}  // namespace
}  // namespace cierzo::disk_probe

namespace cierzo {

// The agent waits for its own child when it exits, so only a grandchild touches the disk.
int run_disk_probe(const std::string& directory) {
  ::prctl(PR_SET_NAME, "cierzo-disk");
  const pid_t child = ::fork();
  if (child != 0) return child > 0 && ::waitpid(child, nullptr, 0) > 0 ? 0 : 1;
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  disk_probe::measure(directory);
}

}  // namespace cierzo
