#include "resources/providers/libvirt/usage/kernel.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <utility>

#include "resources/common/text.hpp"
#include "resources/os/block_counters.hpp"
#include "resources/os/files.hpp"

namespace cierzo::libvirt {
namespace {

// Returns an empty text also if the process ends between the opening and the reading.
std::string kernel_text(const std::string& path) {
  std::string text;
  std::getline(std::ifstream(path), text, '\0');
  return text;
}

// Returns the numbers from the position `from` up to the next word.
std::vector<double> numbers_at(const std::string& text, std::size_t from) {
  std::vector<double> numbers;
  if (from > text.size()) return numbers;
  char* end = nullptr;
  for (const char* at = text.c_str() + from;; at = end) {
    const unsigned long long number = std::strtoull(at, &end, 10);
    if (end == at) return numbers;
    numbers.push_back(static_cast<double>(number));
  }
}

// Reads a line such as "MemTotal: 123 kB". Returns 0 if there is none.
double bytes_after(const std::string& text, const std::string& key) {
  const std::size_t at = text.find(key);
  return at == text.npos ? 0 : std::strtod(text.c_str() + at + key.size(), nullptr) * 1024;
}

double seconds_of_ticks(double ticks) { return ticks / static_cast<double>(sysconf(_SC_CLK_TCK)); }

bool has_sysfs_entry(const std::string& device, const char* entry) {
  return access((device + "/" + entry).c_str(), F_OK) == 0;
}

void add_to_figure(UsageReading& reading, std::size_t figure, double value) {
  reading.values[figure] = reading.values[figure].value_or(0) + value;
}

// A sum over other devices is another counter.
void add_to_origin(UsageReading& reading, const std::string& device) {
  reading.origin += std::hash<std::string>()(device);
}

}  // namespace

KernelUsage::KernelUsage(std::string root) : root_(std::move(root)) {
  std::istringstream lines(kernel_text(root_ + "/proc/net/dev"));
  for (std::string line; std::getline(lines, line);) {
    const std::size_t colon = line.find(':');
    if (const auto numbers = numbers_at(line, colon + 1); numbers.size() > 8)
      interfaces_[std::string(trimmed(line.substr(0, colon)))] = {numbers[0], numbers[8]};
  }
}

UsageReadings KernelUsage::read_host() const {
  UsageReadings all;
  const std::string stat = kernel_text(root_ + "/proc/stat");
  // The columns after "cpu" are user, nice, system, idle, iowait, irq and softirq. Guests count as
  // user time.
  if (const auto ticks = numbers_at(stat, 3); ticks.size() > 6) {
    all.host.values[Figure::cpu] =
        seconds_of_ticks(ticks[0] + ticks[1] + ticks[2] + ticks[5] + ticks[6]);
  }
  for (std::size_t at = 0; (at = stat.find("\ncpu", at + 1)) != stat.npos;) ++all.host_cpus;
  const std::string memory = kernel_text(root_ + "/proc/meminfo");
  all.host_memory_bytes = bytes_after(memory, "MemTotal:");
  if (all.host_memory_bytes > 0)
    all.host.values[Figure::memory] = all.host_memory_bytes - bytes_after(memory, "MemAvailable:");
  add_host_disks(all.host);
  add_host_traffic(all.host);
  return all;
}

void KernelUsage::add_host_disks(UsageReading& reading) const {
  for (const auto& disk : try_list_directory(root_ + "/sys/block")) {
    // The paths to an NVMe namespace are hidden devices, which repeat its traffic.
    if (!has_sysfs_entry(disk, "device") || kernel_text(disk / "hidden").starts_with('1')) continue;
    const BlockCounters counters = read_block_counters(disk, root_ + "/sys/block");
    add_to_figure(reading, Figure::disk_read, static_cast<double>(counters.read_bytes));
    add_to_figure(reading, Figure::disk_write, static_cast<double>(counters.written_bytes));
    add_to_origin(reading, disk);
  }
}

void KernelUsage::add_host_traffic(UsageReading& reading) const {
  const auto add_interfaces = [&](const auto& counts) {
    for (const auto& [name, traffic] : interfaces_) {
      if (name == "lo" || !counts(root_ + "/sys/class/net/" + name)) continue;
      add_to_figure(reading, Figure::network_in, traffic.received);
      add_to_figure(reading, Figure::network_out, traffic.sent);
      add_to_origin(reading, name);
    }
  };
  add_interfaces([](const std::string& path) { return has_sysfs_entry(path, "device"); });
  if (reading.values[Figure::network_in]) return;
  // A host in a network namespace, as in the quickstart, has only virtual uplinks.
  add_interfaces([](const std::string& path) {
    return !has_sysfs_entry(path, "bridge") && !has_sysfs_entry(path, "tun_flags");
  });
}

UsageReading KernelUsage::read_vm(std::int64_t pid, const std::set<std::string>& taps) const {
  UsageReading reading;
  const std::string process = root_ + "/proc/" + std::to_string(pid);
  const std::string stat = kernel_text(process + "/stat");
  // The numbers begin with field 4, after the name and the state. The times are fields 14 and 15.
  const auto numbers = numbers_at(stat, stat.rfind(") ") + 3);
  if (numbers.size() <= 11) return reading;
  reading.values[Figure::cpu] = seconds_of_ticks(numbers[10] + numbers[11]);
  // Unlike smaps, this file costs the same for any size of guest, and takes no lock of its memory.
  const std::string status = kernel_text(process + "/status");
  for (const char* key : {"\nRssAnon:", "\nRssShmem:", "\nHugetlbPages:"}) {
    if (const double bytes = bytes_after(status, key); bytes > 0)
      add_to_figure(reading, Figure::memory, bytes);
  }
  // A partial sum would make a spike when it is complete again.
  if (!std::ranges::all_of(taps, [&](const auto& tap) { return interfaces_.contains(tap); }))
    return reading;
  for (const std::string& tap : taps) {
    add_to_figure(reading, Figure::network_in, interfaces_.at(tap).sent);
    add_to_figure(reading, Figure::network_out, interfaces_.at(tap).received);
  }
  return reading;
}

}  // namespace cierzo::libvirt
