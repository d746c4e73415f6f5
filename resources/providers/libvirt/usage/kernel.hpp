// Reads usage counters from /proc and /sys, as proc(5) and the kernel's block/stat.rst describe
// them. A figure that cannot be read is unset. Any thread may use this.
#pragma once
#include <map>
#include <set>
#include <string>

#include "resources/providers/usage.hpp"

namespace cierzo::libvirt {

class KernelUsage {
 public:
  // Reads the counters of all network interfaces. Tests give a `root` that has proc/ and sys/.
  explicit KernelUsage(std::string root = "");

  // Counts only physical disks and interfaces, because the devices above them repeat their traffic.
  [[nodiscard]] UsageReadings read_host() const;
  // Returns the CPU time and resident memory of a process, and the traffic of its tap devices.
  [[nodiscard]] UsageReading read_vm(std::int64_t pid, const std::set<std::string>& taps) const;

 private:
  struct Traffic {
    double received = 0, sent = 0;  // By the host, in bytes.
  };
  void add_host_disks(UsageReading& reading) const;
  void add_host_traffic(UsageReading& reading) const;

  std::string root_;
  std::map<std::string, Traffic> interfaces_;
};

}  // namespace cierzo::libvirt
