// What the machine is and has, as its kernel says it.
#pragma once
#include <cstdint>
#include <set>
#include <string>

namespace cierzo {

// Memory that could be given away now.
[[nodiscard]] std::uint64_t memory_available_kib();

// What a guest relies on that was given the host's own processor.
struct Processor {
  std::string kind;  // Vendor, family and model.
  std::set<std::string> flags;
};
[[nodiscard]] Processor host_processor();

// The socket of the daemon behind that URI: another host's daemon speaks to it when a domain comes
// from there. Of a host with one daemon for each kind of hypervisor it is QEMU's.
[[nodiscard]] std::string hypervisor_socket(const std::string& uri);

// What `auto` comes to on this machine: "kvm" or "qemu".
[[nodiscard]] std::string detect_virtualization();

}  // namespace cierzo
