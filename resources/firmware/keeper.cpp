#include "resources/firmware/keeper.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/inotify.h>
#include <sys/prctl.h>

#include <array>
#include <chrono>
#include <csignal>
#include <cstring>
#include <fstream>
#include <iomanip>
#include <iostream>
#include <sstream>
#include <thread>

#include "resources/common/lookup.hpp"
#include "resources/firmware/unsaved_variables.hpp"
#include "resources/firmware/volume_writer.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::firmware {
namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

constexpr int idle_ms = 1000, retry_ms = 50;
// The firmware writes a variable byte by byte. It has finished when it is quiet for this long.
constexpr int quiet_ms = 2;
constexpr auto burst_limit = 50ms, stop_limit = 1000ms;
// Longer than the loss of a replica stalls a disk.
constexpr auto failure_limit = 30s;

// The files beside an order with the record that was committed last, and with the one that may have
// been committed since. The first exists only once the working files are known to be valid.
constexpr const char *saved_suffix = ".saved", *saving_suffix = ".saving";

// The keeper overwrites this start of its order.
std::string order_head(int slot, bool has_changed) {
  return std::to_string(slot) + (has_changed ? " 1" : " 0");
}

// Reads everything but the state.
KeeperOrder read_order_line(std::istream& in) {
  KeeperOrder order;
  in >> order.slot >> order.has_changed >> order.is_booting >> order.qemu >> order.swtpm >>
      order.qemu_started;
  for (std::string* text : {&order.instance, &order.uuid, &order.monitor, &order.record_file,
                            &order.files.variables, &order.files.tpm_home, &order.files.tpm_part}) {
    in >> std::quoted(*text);
  }
  in.ignore();
  return order;
}

KeeperOrder read_order(const std::string& path) {
  std::istringstream in(file_text(path));
  KeeperOrder order = read_order_line(in);
  auto state = decode_record(std::string(std::istreambuf_iterator<char>(in), {}));
  if (!state) refuse("cannot read " + path);
  order.state = std::move(*state);
  return order;
}

struct flock order_lock() {
  struct flock lock {};
  lock.l_type = F_WRLCK;
  return lock;
}

std::string process_directory(std::int64_t pid) { return "/proc/" + std::to_string(pid); }

bool has_vm_ended(const KeeperOrder& order) {
  return process_start_ticks(order.qemu) != order.qemu_started ||
         process_state(process_directory(order.qemu)) == 'Z';
}

// Process IDs are reused.
bool is_its_swtpm(const KeeperOrder& order) {
  const std::string command = file_text(process_directory(order.swtpm) + "/cmdline");
  return order.swtpm > 0 && command.contains(order.files.tpm_directory());
}

void continue_swtpm(const KeeperOrder& order) {
  if (is_its_swtpm(order)) ::kill(static_cast<pid_t>(order.swtpm), SIGCONT);
}

class Keeper {
 public:
  // `path` and `file` are the order's.
  Keeper(const std::string& path, int file)
      : order_(read_order(path)),
        path_(path),
        file_(file),
        volume_(order_.monitor, order_.qemu, order_.record_file,
                {.on_wait = [this] { pass_tpm_startup(); },
                 .on_silence = [this] { break_deadlock(); },
                 .on_reset = [this] { awaits_tpm_startup_ = true; }}),
        must_save_(order_.has_changed),
        is_mark_in_doubt_(order_.has_changed),
        awaits_tpm_startup_(order_.is_booting && !order_.has_changed) {
    if (!changes_) refuse_errno("inotify (see fs.inotify.max_user_instances)");
    if (!order_.files.variables.empty()) watch(order_.files.variables, IN_MODIFY);
    if (order_.files.tpm_home.empty()) return;
    stop_swtpm_at_changes();
    watch(order_.files.tpm_directory(), IN_MOVED_TO);
  }
  Keeper(const Keeper&) = delete;
  Keeper& operator=(const Keeper&) = delete;
  // libvirt waits for swtpm when it cleans up after the VM.
  ~Keeper() {
    tpm_directory_ = UniqueFd();
    continue_swtpm(order_);
  }

  // Throws MonitorClosed when the VM has ended.
  [[noreturn]] void run() {
    const std::string failure_file = path_ + failure_suffix;
    (void)volume_.status();  // QEMU sends no event before the first command.
    auto healthy_at = steady_clock::now();
    for (bool is_saved = false;;) {
      const bool has_changed = await_change(is_saved ? idle_ms : retry_ms);
      if (is_saved) healthy_at = steady_clock::now();
      if (is_saved && !has_changed) continue;
      is_saved = false;
      const Outcome outcome = guarded([&] { is_saved = save(); });
      if (is_saved) ::unlink(failure_file.c_str());
      if (outcome.ok()) healthy_at = steady_clock::now();
      if (steady_clock::now() < healthy_at + failure_limit) continue;
      healthy_at = steady_clock::now();
      (void)guarded([&] { write_whole_file(failure_file, order_.instance + "\n" + outcome.text); });
    }
  }

 private:
  void watch(const std::string& path, std::uint32_t events) {
    if (::inotify_add_watch(changes_.get(), path.c_str(), events) < 0) refuse_errno(path);
  }

  // swtpm stores its state with a rename, and answers the guest afterwards. With dnotify, the
  // kernel sends it a signal of our choice within that rename, so it stops before the answer.
  void stop_swtpm_at_changes() {
    const std::string directory = order_.files.tpm_directory();
    if (order_.swtpm == 0) refuse("cannot find the swtpm process of " + directory);
    if (!is_its_swtpm(order_)) return;  // swtpm has died, so its state no longer changes.
    tpm_directory_ = UniqueFd(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    const int opened = tpm_directory_.get();
    if (!tpm_directory_ || ::fcntl(opened, F_SETOWN, static_cast<pid_t>(order_.swtpm)) != 0 ||
        ::fcntl(opened, F_SETSIG, SIGSTOP) != 0 ||
        ::fcntl(opened, F_NOTIFY, DN_RENAME | DN_MULTISHOT) != 0) {
      refuse_errno("dnotify for " + directory + " (see fs.dir-notify-enable)");
    }
  }

  [[nodiscard]] bool is_swtpm_stopped() const {
    return tpm_directory_ && process_state(process_directory(order_.swtpm)) == 'T';
  }

  void release_swtpm() {
    if (std::exchange(holds_swtpm_, false)) continue_swtpm(order_);
  }

  void continue_swtpm_unsaved() {
    read_changes();
    has_missed_events_ = true;
    holds_swtpm_ = false;
    continue_swtpm(order_);
  }

  // The first change after a power-on or a reset is that of the startup command, which only counts
  // the boot. SeaBIOS disables the TPM if its answer takes 750 ms, as a commit on a busy disk can.
  void pass_tpm_startup() {
    if (!awaits_tpm_startup_ || !is_swtpm_stopped()) return;
    awaits_tpm_startup_ = false;
    continue_swtpm_unsaved();
  }

  // QEMU waits for swtpm at a reset, a migration and its own end, and cannot write meanwhile. The
  // guest does not run then either. The guard stops QEMU without such a wait.
  void break_deadlock() {
    if (!is_swtpm_stopped() || process_state(process_directory(order_.qemu)) == 'T') return;
    continue_swtpm_unsaved();
  }

  // Returns the kinds of the pending events.
  std::uint32_t read_changes() {
    std::uint32_t kinds = 0;
    std::array<char, 4096> events;
    const ssize_t count = ::read(changes_.get(), events.data(), events.size());
    for (ssize_t at = 0; at < count;) {
      inotify_event event{};
      std::memcpy(&event, events.data() + at, sizeof event);
      kinds |= event.mask;
      at += static_cast<ssize_t>(sizeof event + event.len);
    }
    return kinds;
  }

  // Returns true if a file may have changed. Notes whether swtpm waits for its state to be saved.
  bool await_change(int limit_ms) {
    const bool has_missed = std::exchange(has_missed_events_, false);
    std::array<pollfd, 2> sources{{{changes_.get(), POLLIN, 0}, {volume_.descriptor(), POLLIN, 0}}};
    ::poll(sources.data(), sources.size(), has_missed ? 0 : limit_ms);
    volume_.read_events();
    std::uint32_t kinds = read_changes();
    const auto began = steady_clock::now();
    while (kinds == IN_MODIFY && steady_clock::now() < began + burst_limit &&
           ::poll(sources.data(), 1, quiet_ms) > 0) {
      kinds |= read_changes();
    }
    while ((kinds & IN_MOVED_TO) != 0 && !is_swtpm_stopped() &&
           steady_clock::now() < began + stop_limit) {
      std::this_thread::sleep_for(200us);  // The event comes just before the signal.
    }
    holds_swtpm_ = is_swtpm_stopped();
    if (holds_swtpm_) read_changes();  // The event of this stop must not announce another one.
    const bool has_changed = kinds != 0 || holds_swtpm_ || has_missed;
    volume_.read_events();  // A reset precedes the stop that belongs to it.
    pass_tpm_startup();
    return has_changed || has_missed_events_;
  }

  // Returns true once the volume has the content of the files, and false if that has to wait.
  bool save() {
    const std::string& tpm = order_.files.tpm_part;
    std::optional<State> state = read_working_files(order_.files, order_.state);
    if (!state) return false;
    if (!must_save_ && value_or(*state, tpm) == value_or(order_.state, tpm)) release_swtpm();
    if (!must_save_ && state == order_.state) {
      note_valid_files();
      return true;
    }
    const VolumeWriter::Status status = volume_.status();
    if (status == VolumeWriter::Status::leaving) release_swtpm();  // The destination saves it.
    if (status != VolumeWriter::Status::writable) return false;
    // After a live migration, the file has the defaults until the VM is resumed.
    state = read_working_files(order_.files, order_.state);
    if (!state) return false;
    note_valid_files();
    if (!commit(*state)) refuse("a write to its firmware volume failed; check its storage");
    order_.state = std::move(*state);
    must_save_ = false;
    release_swtpm();
    return true;
  }

  bool commit(const State& state) {
    must_save_ = true;  // The files may return to the saved state, and the mark may be in doubt.
    note_slot();
    // Some copy may point to the other slot, which must not be overwritten then.
    if (is_mark_in_doubt_) {
      volume_.await_writes();
      if (!volume_.write_mark(order_.slot)) return false;
      is_mark_in_doubt_ = false;
    }
    const int next = order_.slot == 1 ? 2 : 1;
    const std::string record = encode_record(state);
    if (!volume_.write_slot(next, record)) return false;
    write_whole_file(path_ + saving_suffix, record);
    is_mark_in_doubt_ = true;
    if (!volume_.write_mark(next)) return false;
    is_mark_in_doubt_ = false;
    order_.slot = next;
    note_slot();
    rename_file(path_ + saving_suffix, path_ + saved_suffix);
    return true;
  }

  // Without that file, there has been no commit, so the volume has the state of the order.
  void note_valid_files() const {
    if (!path_exists(path_ + saved_suffix))
      write_whole_file(path_ + saved_suffix, encode_record(order_.state));
  }

  void note_slot() const {
    const std::string head = order_head(order_.slot, true);
    if (::pwrite(file_, head.data(), head.size(), 0) < 0) refuse_errno("the keeper's order");
  }

  KeeperOrder order_;
  const std::string path_;
  const int file_;
  VolumeWriter volume_;
  UniqueFd changes_{::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)}, tpm_directory_{};
  bool must_save_, is_mark_in_doubt_, awaits_tpm_startup_;
  bool holds_swtpm_ = false, has_missed_events_ = false;
};

// Writes a byte to `ready` once the keeper watches. The lock and the notifications belong to the
// process that has asked for them, so this runs after the fork.
void keep_in_background(const std::string& path, int ready) {
  ::setsid();
  ::prctl(PR_SET_NAME, "cierzo-firmware");
  std::ofstream("/proc/self/oom_score_adj") << "-1000";
  const UniqueFd file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
  if (!file) refuse_errno(path);
  const auto report_ready = [ready] {
    const UniqueFd null(::open("/dev/null", O_RDWR));
    for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO})
      ::dup2(null.get(), stream);
    if (::write(ready, "", 1) != 1) return;  // The agent has stopped waiting.
  };
  if (struct flock lock = order_lock(); ::fcntl(file.get(), F_OFD_SETLK, &lock) != 0)
    return report_ready();
  try {
    Keeper keeper(path, file.get());
    report_ready();
    keeper.run();
  } catch (const MonitorClosed&) {
    // The agent removes the order when QEMU has ended.
  }
}

}  // namespace

void write_keeper_order(const std::string& path, const KeeperOrder& order) {
  std::ostringstream out;
  out << order_head(order.slot, order.has_changed) << ' ' << order.is_booting << ' ' << order.qemu
      << ' ' << order.swtpm << ' ' << order.qemu_started;
  for (const std::string* text :
       {&order.instance, &order.uuid, &order.monitor, &order.record_file, &order.files.variables,
        &order.files.tpm_home, &order.files.tpm_part}) {
    out << ' ' << std::quoted(*text);
  }
  const std::string record = encode_record(order.state);
  write_whole_file(path, out.str() + "\n" + record);
  if (order.is_booting) write_whole_file(path + saved_suffix, record);
}

std::string find_vm_without_firmware_keeper(const std::string& order_path) {
  const UniqueFd file(::open(order_path.c_str(), O_RDONLY | O_CLOEXEC));
  struct flock lock = order_lock();
  if (!file || ::fcntl(file.get(), F_OFD_GETLK, &lock) != 0) refuse_errno(order_path);
  if (lock.l_type != F_UNLCK) return {};
  const KeeperOrder order = read_order(order_path);
  return has_vm_ended(order) ? "" : order.instance;
}

std::optional<EndedVm> find_ended_vm(const std::string& order_path) {
  std::ifstream in(order_path);
  const KeeperOrder order = read_order_line(in);
  if (!in) refuse("cannot read " + order_path);
  if (!has_vm_ended(order)) return std::nullopt;
  continue_swtpm(order);
  EndedVm ended{order.instance};
  std::vector<std::string> saved;
  // The keeper may still rename the first file to the second.
  for (const char* suffix : {saving_suffix, saved_suffix}) {
    if (const auto state = decode_record(file_text(order_path + suffix)))
      saved.push_back(value_or(*state, std::string(variables_part)));
  }
  std::optional<State> last;
  (void)guarded([&] { last = read_working_files({order.files.variables}, {}); });
  if (!saved.empty() && last && last->contains(variables_part))
    ended.unsaved_variables = make_patch(order.uuid, std::move(saved), last->at(variables_part));
  return ended;
}

void remove_keeper_order(const std::string& order_path) {
  for (const char* suffix : {failure_suffix, saving_suffix, saved_suffix, ""})
    remove_file(order_path + suffix);
}

int run_keeper(const std::string& order_path) {
  std::signal(SIGPIPE, SIG_IGN);
  std::array<int, 2> ready{};
  const pid_t child = ::pipe(ready.data()) == 0 ? ::fork() : -1;
  if (child < 0) {
    std::cerr << "cannot create a process: " << std::strerror(errno) << '\n';
    return 1;
  }
  if (child > 0) {
    ::close(ready[1]);
    char byte = 0;
    return ::read(ready[0], &byte, 1) == 1 ? 0 : 1;
  }
  const Outcome outcome = guarded([&] { keep_in_background(order_path, ready[1]); });
  if (!outcome.ok()) std::cerr << outcome.text << '\n';
  return outcome.ok() ? 0 : 1;
}

}  // namespace cierzo::firmware
