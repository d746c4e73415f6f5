// The original of an imported VM: a libvirt domain that Cierzo has copied and does not manage. The
// copy has its addresses and its data, so the two must never run at once. Pure.
#pragma once
#include <string>

namespace cierzo {

// What one host knows of an original that the leader has asked about.
struct OriginalVm {
  std::string uuid{};
  std::string name{};  // Empty if the host has no such domain.
  bool running = false;
  bool autostart = false;
  bool operator==(const OriginalVm&) const = default;
};

}  // namespace cierzo
