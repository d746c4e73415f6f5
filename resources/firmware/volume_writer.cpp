#include "resources/firmware/volume_writer.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <poll.h>
#include <sys/inotify.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <nlohmann/json.hpp>
#include <optional>
#include <thread>

#include "resources/domain_xml/devices/firmware.hpp"
#include "resources/firmware/state.hpp"
#include "resources/os/files.hpp"
#include "resources/os/unix_socket.hpp"

namespace cierzo::firmware {
namespace {

using Json = nlohmann::json;

constexpr int silence_ms = 1000, wait_ms = 20;
constexpr std::size_t monitor_line_max = 1 << 20;

bool is_readable(int descriptor, int limit_ms) {
  pollfd asked{descriptor, POLLIN, 0};
  return ::poll(&asked, 1, limit_ms) > 0;
}

}  // namespace

struct VolumeWriter::Impl {
  struct WriteCounts {
    std::uint64_t done = 0, failed = 0;
  };

  void receive() {
    std::array<char, 16 * 1024> part;
    const ssize_t count = ::recv(socket.get(), part.data(), part.size(), 0);
    if (count < 0 && errno == EINTR) return;
    if (count <= 0) throw MonitorClosed{};
    received.append(part.data(), static_cast<std::size_t>(count));
    for (std::size_t end; (end = received.find('\n')) != received.npos;) {
      Json message = Json::parse(received.substr(0, end));
      received.erase(0, end + 1);
      if (message.value("event", "") == "STOP") was_stopped = true;
      if (message.value("event", "") == "RESET") listener.on_reset();
      if (message.contains("return") || message.contains("error")) reply = std::move(message);
    }
    if (received.size() > monitor_line_max) refuse("QEMU's monitor has sent too much");
  }

  void read_events() {
    while (is_readable(socket.get(), 0)) receive();
  }

  Json call(const std::string& command, Json arguments = Json::object()) {
    if (!std::exchange(has_greeted, true)) call("qmp_capabilities");
    const std::string line = Json{{"execute", command}, {"arguments", std::move(arguments)}}.dump();
    reply.reset();
    if (::send(socket.get(), line.data(), line.size(), MSG_NOSIGNAL) < 0) throw MonitorClosed{};
    for (int silent_ms = 0; !reply; listener.on_wait()) {
      if (is_readable(socket.get(), wait_ms)) {
        receive();
        silent_ms = 0;
      } else if ((silent_ms += wait_ms) >= silence_ms) {
        if (!has_read_record()) listener.on_silence();
        silent_ms = 0;
      }
    }
    if (reply->contains("error")) refuse(command + " failed: " + reply->at("error").dump());
    return reply->at("return");
  }

  // A paused VM may be fenced, and its disks may be parked. QEMU even aborts on a write after a
  // migration has handed them over, and that too begins with a pause.
  bool run_io(const std::string& command) {
    read_events();
    if (was_stopped) return false;
    const std::string line = fmt::format("qemu-io -d {} \"{}\"", firmware_disk_id, command);
    const std::string error = call("human-monitor-command", {{"command-line", line}});
    if (!error.empty()) refuse(command + " failed: " + error);
    return true;
  }

  WriteCounts count_writes() {
    for (const Json& device : call("query-blockstats")) {
      if (device.value("qdev", "") != firmware_disk_id) continue;
      const Json& stats = device.at("stats");
      return {stats.at("wr_operations").get<std::uint64_t>(),
              stats.at("failed_wr_operations").get<std::uint64_t>()};
    }
    refuse("the VM has no firmware volume");
  }

  // The monitor returns no error of a write. Only this kind counts in the statistics, and does not
  // block QEMU while a replica hangs. It has no time limit, because it could land later.
  bool fill(std::size_t offset, std::size_t bytes, int pattern) {
    const WriteCounts before = count_writes();
    if (!run_io(fmt::format("aio_write -q -f -P {} {} {}", pattern, offset, bytes))) return false;
    for (std::chrono::microseconds pause(100);; pause = std::min(2 * pause, longest_pause)) {
      const WriteCounts now = count_writes();
      if (now.failed != before.failed) return false;
      if (now.done != before.done) return true;
      std::this_thread::sleep_for(pause);  // QEMU sends no event for it.
    }
  }

  // The directory belongs to QEMU's user, so no existing file is opened.
  void offer(const std::string& record) {
    remove_file(record_file);
    const UniqueFd file(::open(record_file.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file || ::fchown(file.get(), peer.uid, peer.gid) != 0) refuse_errno(record_file);
    errno = ENOSPC;  // A short write does not set it.
    if (::write(file.get(), record.data(), record.size()) != std::ssize(record))
      refuse_errno(record_file);
    watch = ::inotify_add_watch(accesses.get(), record_file.c_str(), IN_ACCESS | IN_DONT_FOLLOW);
    if (watch < 0) refuse_errno(record_file);
  }

  void withdraw() {
    ::inotify_rm_watch(accesses.get(), std::exchange(watch, -1));
    for (std::array<char, 1024> events; ::read(accesses.get(), events.data(), events.size()) > 0;) {
    }
    remove_file(record_file);
  }

  [[nodiscard]] bool has_read_record() const { return is_readable(accesses.get(), 0); }

  static constexpr std::chrono::microseconds longest_pause{wait_ms * 1000};
  UniqueFd socket;
  std::string record_file;
  Listener listener;
  UniqueFd accesses{::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)};  // To the record file.
  int watch = -1;
  ucred peer{};
  std::string received{};
  std::optional<Json> reply{};
  bool has_greeted = false, was_stopped = true;
};

VolumeWriter::VolumeWriter(const std::string& monitor, std::int64_t qemu, std::string record_file,
                           Listener listener)
    : impl_(new Impl{connect_unix(monitor), std::move(record_file), std::move(listener)}) {
  if (!impl_->accesses) refuse_errno("inotify (see fs.inotify.max_user_instances)");
  socklen_t size = sizeof impl_->peer;
  if (::getsockopt(impl_->socket.get(), SOL_SOCKET, SO_PEERCRED, &impl_->peer, &size) != 0 ||
      impl_->peer.pid != qemu) {
    refuse(monitor + " does not belong to the VM");
  }
}

VolumeWriter::~VolumeWriter() {
  if (impl_->watch >= 0) ::unlink(impl_->record_file.c_str());
}

int VolumeWriter::descriptor() const { return impl_->socket.get(); }

void VolumeWriter::read_events() { impl_->read_events(); }

VolumeWriter::Status VolumeWriter::status() {
  impl_->read_events();
  impl_->was_stopped = false;
  const std::string status = impl_->call("query-status").at("status");
  if (status == "running" || status == "shutdown") return Status::writable;
  impl_->was_stopped = true;
  return status == "finish-migrate" || status == "postmigrate" ? Status::leaving : Status::paused;
}

void VolumeWriter::await_writes() { (void)impl_->run_io("aio_flush"); }

// The write of the record reports no error. The fill before it allocates the space and proves that
// all copies can be written, and the mark after it proves that again.
bool VolumeWriter::write_slot(int slot, const std::string& record) {
  const std::size_t offset = static_cast<std::size_t>(slot) * slot_bytes;
  if (!impl_->fill(offset, record.size(), 0xff)) return false;
  bool is_written = false;
  const Outcome outcome = guarded([&] {
    impl_->offer(record);
    const std::string& file = impl_->record_file;
    if (!impl_->run_io(fmt::format("write -q -f -s {} {} {}", file, offset, record.size()))) return;
    if (!impl_->has_read_record()) refuse("QEMU cannot read " + file);
    is_written = !impl_->was_stopped;
  });
  impl_->withdraw();
  require_ok(outcome);
  return is_written;
}

bool VolumeWriter::write_mark(int slot) { return impl_->fill(0, mark_bytes, slot); }

}  // namespace cierzo::firmware
