// Serial consoles and VNC, an optional capability of a compute driver. drivers.hpp has the rules
// for threads and errors.
#pragma once
#include <cstdint>
#include <optional>
#include <string>

#include "resources/common/ids.hpp"
#include "resources/common/outcome.hpp"

namespace cierzo {

// A part of what a guest has written to its serial console since its VM was started.
struct ConsoleText {
  Outcome outcome;
  std::string text;        // Arbitrary bytes, at most console_part_max.
  std::uint64_t next = 0;  // The offset of the byte after `text`.
};
inline constexpr std::size_t console_part_max = 64 * 1024;

struct ConsoleName {
  InstanceName vm;
  bool is_vnc = false;  // The VM's VNC server, and not its serial port.
  auto operator<=>(const ConsoleName&) const = default;
};

class Console {
 public:
  Console() = default;
  Console(const Console&) = delete;
  Console& operator=(const Console&) = delete;
  virtual ~Console() = default;

  // Reads from that offset, or from the start if the log is shorter. Without one, reads the end.
  [[nodiscard]] virtual ConsoleText read_log(const InstanceName& name,
                                             std::optional<std::uint64_t> from) = 0;
  // Opens the console for one user at a time. With `take`, the current user loses it.
  [[nodiscard]] virtual Outcome open(const ConsoleName& console, bool take) = 0;
  // Types `input` and gets the new output, without waiting. A null `output` leaves it for the next
  // call. Fails when the console is closed.
  [[nodiscard]] virtual Outcome exchange(const ConsoleName& console, const std::string& input,
                                         std::string* output) = 0;
  virtual void close(const ConsoleName& console) = 0;
};

}  // namespace cierzo
