#include "resources/os/host_info.hpp"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <map>
#include <random>
#include <sstream>
#include <string_view>
#include <thread>

#include "resources/os/files.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {

bool has_free_descriptors(int count) {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return true;
  // The kernel assigns the lowest free number, so a search from the top usually ends at once.
  for (rlim_t end = limit.rlim_cur; end > 0 && count > 0; --end) {
    if (fcntl(static_cast<int>(end - 1), F_GETFD) < 0) --count;
  }
  return count == 0;
}

// The name in parentheses may contain anything, so the fields are counted from its end. (proc(5))
std::uint64_t process_start_ticks(std::int64_t pid) {
  const std::string stat = file_text("/proc/" + std::to_string(pid) + "/stat");
  const auto end = stat.rfind(')');
  if (end == std::string::npos) return 0;
  std::istringstream fields(stat.substr(end + 1));
  std::string field;
  for (int i = 0; i < 20; ++i) fields >> field;
  return std::strtoull(field.c_str(), nullptr, 10);
}

char process_state(const std::string& directory) {
  std::string stat;
  std::getline(std::ifstream(directory + "/stat"), stat);
  const auto end = stat.rfind(") ");
  return end == stat.npos ? '\0' : stat[end + 2];
}

bool has_blocked_thread(std::int64_t pid, int wait_ms) {
  // Returns the count of its sleeps while it is in the state D, and otherwise an empty string.
  const auto current_sleep = [](const std::string& thread) {
    if (process_state(thread) != 'D') return std::string();
    std::ifstream status(thread + "/status");
    std::string line;
    while (std::getline(status, line) && !line.starts_with("voluntary_ctxt_switches")) line.clear();
    return line;
  };
  std::map<std::string, std::string> sleeps;
  for (const auto& thread : try_list_directory("/proc/" + std::to_string(pid) + "/task")) {
    if (std::string count = current_sleep(thread); !count.empty()) sleeps[thread] = count;
  }
  if (sleeps.empty()) return false;
  // This separates the two samples. Healthy storage ends a sleep much sooner, and the count of a
  // thread that has slept again meanwhile differs.
  std::this_thread::sleep_for(std::chrono::milliseconds(wait_ms));
  return std::ranges::any_of(
      sleeps, [&](const auto& entry) { return current_sleep(entry.first) == entry.second; });
}

bool may_have_cpu_pressure() {
  std::ifstream pressure("/proc/pressure/cpu");  // "some avg10=0.25 ..."
  std::string label;
  double percent = 0;
  return !(std::getline(pressure, label, '=') >> percent) || percent >= 5;
}

std::map<std::string, std::chrono::nanoseconds> read_cpu_waits(std::int64_t pid) {
  std::map<std::string, std::chrono::nanoseconds> waits;
  for (const auto& thread : try_list_directory("/proc/" + std::to_string(pid) + "/task")) {
    std::int64_t ran = 0, waited = 0;
    if (std::ifstream(thread / "schedstat") >> ran >> waited)
      waits[thread.filename()] = std::chrono::nanoseconds(waited);
  }
  return waits;
}

std::string random_hex(std::size_t digits) {
  std::random_device random;
  std::string text;
  while (text.size() < digits) text += "0123456789abcdef"[random() % 16];
  return text;
}

Processor host_processor() {
  Processor found;
  std::ifstream in("/proc/cpuinfo");
  for (std::string line; std::getline(in, line) && !line.empty();) {  // The first CPU only.
    const std::size_t colon = line.find(": ");
    if (colon == std::string::npos) continue;
    const std::string value = line.substr(colon + 2);
    for (const char* key : {"vendor_id", "cpu family", "model\t"}) {
      if (line.starts_with(key)) found.kind += (found.kind.empty() ? "" : " ") + value;
    }
    if (!line.starts_with("flags")) continue;
    std::istringstream words(value);
    for (std::string word; words >> word;) found.flags.insert(word);
  }
  return found;
}

std::string hypervisor_socket(const std::string& uri) {
  constexpr std::string_view key = "socket=";
  if (const std::size_t at = uri.find(key); at != std::string::npos) {
    const std::size_t from = at + key.size();
    return uri.substr(from, uri.find('&', from) - from);
  }
  const std::string own = "/run/libvirt/virtqemud-sock";
  return access(own.c_str(), F_OK) == 0 ? own : "/run/libvirt/libvirt-sock";
}

std::string find_kvm_problem() {
  const std::set<std::string> flags = host_processor().flags;
  if (!flags.contains("vmx") && !flags.contains("svm"))
    return "its CPU offers no virtualization; enable VT-x or AMD-V in its firmware";
  if (UniqueFd(open("/dev/kvm", O_RDWR | O_CLOEXEC))) return {};
  return "/dev/kvm cannot be opened; enable VT-x or AMD-V in its firmware, load kvm_intel or "
         "kvm_amd, and restart agentd";
}

std::string detect_virtualization() { return find_kvm_problem().empty() ? "kvm" : "qemu"; }

std::uint64_t process_io_bytes(std::int64_t pid) {
  std::string key;
  std::uint64_t input = 0, output = 0;  // rchar and wchar
  std::ifstream("/proc/" + std::to_string(pid) + "/io") >> key >> input >> key >> output;
  return input + output;
}

}  // namespace cierzo
