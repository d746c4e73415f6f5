// Facts about this host, mostly from its kernel.
#pragma once
#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <string>

namespace cierzo {

// Returns true if this process can open `count` more files. It opens none to find out.
[[nodiscard]] bool has_free_descriptors(int count);

// Returns when a process started, in ticks since boot, or 0 if it does not exist.
[[nodiscard]] std::uint64_t process_start_ticks(std::int64_t pid);

// Returns how much a process has read and written so far, or 0 if it does not exist.
[[nodiscard]] std::uint64_t process_io_bytes(std::int64_t pid);

// Returns the state of the process or thread with this directory in /proc, as a letter of proc(5),
// or 0 if it does not exist.
[[nodiscard]] char process_state(const std::string& directory);

// True when a thread of the process stays in one uninterruptible sleep, as it does for a dead NFS
// server or a suspended device. It may take 0.2 s to tell that from ordinary disk requests.
// With a `wait_ms` of 0, any such sleep counts.
[[nodiscard]] bool has_blocked_thread(std::int64_t pid, int wait_ms = 200);

// False if the kernel's pressure stall information shows that hardly any thread waits for a CPU.
// It is true on a kernel without that information.
[[nodiscard]] bool may_have_cpu_pressure();

// Returns how long each thread of the process has waited for a CPU, by its ID. It is empty on a
// kernel without CONFIG_SCHED_INFO. (the kernel's scheduler/sched-stats.rst)
[[nodiscard]] std::map<std::string, std::chrono::nanoseconds> read_cpu_waits(std::int64_t pid);

// Returns this number of hexadecimal digits from the kernel's random numbers.
[[nodiscard]] std::string random_hex(std::size_t digits);

// The CPU properties on which a guest with host-passthrough depends.
struct Processor {
  std::string kind;  // Vendor, family and model.
  std::set<std::string> flags;
};
[[nodiscard]] Processor host_processor();

// Returns the socket of the libvirt daemon behind the URI, to which the source of a live migration
// connects. With modular daemons it is the socket of virtqemud.
[[nodiscard]] std::string hypervisor_socket(const std::string& uri);

// Returns why this host cannot use KVM and what to do, or an empty string.
[[nodiscard]] std::string find_kvm_problem();

// Resolves `auto` for this host to "kvm" or "qemu".
[[nodiscard]] std::string detect_virtualization();

}  // namespace cierzo
