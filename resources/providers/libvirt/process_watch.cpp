#include "resources/providers/libvirt/process_watch.hpp"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <optional>
#include <sstream>
#include <utility>
#include <vector>

#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"

namespace cierzo {
namespace {

constexpr auto kill_extension = std::chrono::seconds(2);
constexpr int kill_extensions_max = 3;
constexpr std::uint64_t busy_above_bytes = 1 << 20;  // More than the events of a hung QEMU.

Time now() { return std::chrono::steady_clock::now().time_since_epoch(); }

[[noreturn]] void give_up(const char* what) {
  std::fprintf(stderr, "process watch: %s: %s\n", what, std::strerror(errno));
  std::abort();
}

// "qemu-system-x86_64\0-name\0guest=NAME,debug-threads=on\0...-uuid\0UUID\0"
std::vector<std::string> words_of(const std::string& command_line) {
  std::vector<std::string> words;
  std::istringstream in(command_line);
  for (std::string word; std::getline(in, word, '\0');) words.push_back(word);
  return words;
}

// After SIGKILL, only the threads that wait for a hung disk still show it.
// (rule 37.8: agent restart on hung disks)
std::string read_qemu_command_line(pid_t pid) {
  for (const auto& task : try_list_directory("/proc/" + std::to_string(pid) + "/task")) {
    if (std::string text = file_text(task / "cmdline"); !text.empty()) return text;
  }
  return {};
}

// True when the VM has a device that writes to its memory directly: -device vfio-pci,... or
// {"driver":"vfio-pci",...}
bool has_passed_through_device(const std::vector<std::string>& words) {
  for (std::size_t i = 0; i + 1 < words.size(); ++i) {
    const std::string& device = words[i + 1];
    const bool vfio = device.starts_with("vfio-") || device.contains("\"driver\":\"vfio-");
    if (words[i] == "-device" && vfio) return true;
  }
  return false;
}

bool is_process_of(const std::vector<std::string>& words, const ProcessName& name) {
  const auto follows = [&](const std::string& option, const std::string& value, bool whole) {
    const auto at = std::find(words.begin(), words.end(), option);
    if (at == words.end() || std::next(at) == words.end()) return false;
    const std::string& word = *std::next(at);
    return word == value || (!whole && word.starts_with(value + ","));
  };
  // The ID appears only in the path of the domain's directory: .../domain-ID-NAME/master-key.aes
  const auto is_of_other_start = [&](const std::string& word) {
    return word.contains("/master-key.aes") && word.contains("/domain-") &&
           !word.contains("/domain-" + std::to_string(name.id) + "-");
  };
  if (std::ranges::any_of(words, is_of_other_start)) return false;
  return follows("-name", "guest=" + name.domain, false) && follows("-uuid", name.uuid, true);
}

}  // namespace

ProcessWatch::ProcessWatch(std::string directory, Died died)
    : directory_(std::move(directory)),
      died_(std::move(died)),
      epoll_(epoll_create1(EPOLL_CLOEXEC)),
      wakeup_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (!epoll_ || !wakeup_) give_up("cannot create descriptors");
  epoll_event event{};
  event.events = EPOLLIN;
  event.data.u64 = 0;
  if (epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, wakeup_.get(), &event) != 0) give_up("epoll");
  thread_ = std::thread([this] { run(); });
}

ProcessWatch::~ProcessWatch() {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
  }
  wake();
  thread_.join();
}

// The write fails only when the counter is full, and then the thread is awake anyway.
void ProcessWatch::wake() const { eventfd_write(wakeup_.get(), 1); }

bool ProcessWatch::follow(const ProcessName& name, const Incarnation& incarnation) {
  const std::lock_guard lock(mutex_);
  const auto known = processes_.find(name);
  if (known != processes_.end() && !known->second.dead) {
    known->second.incarnation = incarnation;
    return true;
  }
  const pid_t pid = std::atoi(file_text(directory_ + "/" + name.domain + ".pid").c_str());
  if (pid <= 0) return false;
  // glibc 2.36 declares it for C only.
  UniqueFd pidfd(static_cast<int>(syscall(SYS_pidfd_open, pid, 0)));
  if (!pidfd) return false;
  const auto words = words_of(read_qemu_command_line(pid));
  if (!is_process_of(words, name)) return false;
  const bool dma = has_passed_through_device(words);
  epoll_event event{};
  // A closed descriptor stays in the set while a child that is being started has a copy of it.
  event.events = EPOLLIN | EPOLLONESHOT;
  event.data.u64 = next_number_;
  if (epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, pidfd.get(), &event) != 0) return false;
  numbers_[next_number_++] = name;
  processes_[name] = Process{
      std::move(pidfd), {pid, process_start_ticks(pid), dma}, incarnation, false, std::nullopt};
  return true;
}

HypervisorProcess ProcessWatch::process(const ProcessName& name) const {
  const std::lock_guard lock(mutex_);
  const auto found = processes_.find(name);
  if (found == processes_.end() || found->second.dead) return {};
  return found->second.process;
}

ProcessState ProcessWatch::state(const ProcessName& name) const {
  const std::lock_guard lock(mutex_);
  const auto found = processes_.find(name);
  if (found == processes_.end()) return ProcessState::unknown;
  return found->second.dead ? ProcessState::dead : ProcessState::alive;
}

void ProcessWatch::kill_after(const ProcessName& name, Duration delay) {
  {
    const std::lock_guard lock(mutex_);
    const auto found = processes_.find(name);
    if (found == processes_.end() || found->second.dead) return;
    // A stopped process reacts only to SIGKILL.
    const bool stopped = process_state("/proc/" + std::to_string(found->second.process.pid)) == 'T';
    found->second.kill_at = now() + (stopped ? Duration::zero() : delay);
    found->second.io_bytes = process_io_bytes(found->second.process.pid);
    found->second.extensions_left = stopped || delay == Duration::zero() ? 0 : kill_extensions_max;
  }
  wake();
}

void ProcessWatch::cancel_kill(const ProcessName& name) {
  const std::lock_guard lock(mutex_);
  if (const auto found = processes_.find(name); found != processes_.end())
    found->second.kill_at.reset();
}

void ProcessWatch::forget_dead_except(const std::set<ProcessName>& shown) {
  const std::lock_guard lock(mutex_);
  std::erase_if(processes_, [&](const auto& entry) {
    return entry.second.dead && !shown.contains(entry.first);
  });
}

int ProcessWatch::kill_overdue_processes() {
  std::optional<Time> next;
  for (auto& [name, process] : processes_) {
    if (process.dead || !process.kill_at) continue;
    const Time time = now();
    if (*process.kill_at <= time && process.extensions_left-- > 0) {
      const auto before = std::exchange(process.io_bytes, process_io_bytes(process.process.pid));
      if (process.io_bytes > before + busy_above_bytes) *process.kill_at += kill_extension;
    }
    if (*process.kill_at <= time) {
      syscall(SYS_pidfd_send_signal, process.pidfd.get(), SIGKILL, nullptr, 0);
      process.kill_at.reset();
    } else if (!next || *process.kill_at < *next) {
      next = process.kill_at;
    }
  }
  if (!next) return -1;
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(*next - now()).count();
  return static_cast<int>(std::max<long>(left, 0));
}

void ProcessWatch::run() {
  std::array<epoll_event, 16> events{};
  for (;;) {
    int timeout = -1;
    {
      const std::lock_guard lock(mutex_);
      if (stop_) return;
      timeout = kill_overdue_processes();
    }
    const int count =
        epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), timeout);
    if (count < 0 && errno != EINTR) give_up("epoll_wait");
    for (int i = 0; i < count; ++i) {
      const auto number = events[static_cast<std::size_t>(i)].data.u64;
      if (number == 0) {
        eventfd_t counter = 0;
        eventfd_read(wakeup_.get(), &counter);
        continue;
      }
      std::unique_lock lock(mutex_);
      const ProcessName name = numbers_.extract(number).mapped();
      Process& process = processes_.at(name);
      process.dead = true;
      process.pidfd = UniqueFd();
      const Incarnation incarnation = process.incarnation;
      lock.unlock();
      died_(name.domain, incarnation);
    }
  }
}

}  // namespace cierzo
