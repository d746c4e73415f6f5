// The serial consoles of this host's guests: the file that keeps what each has written, and the
// terminal device that QEMU offers to whoever types.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "resources/providers/provider.hpp"

namespace cierzo {

// From that byte on, or from the beginning where the file is shorter; none: the end of it.
[[nodiscard]] ConsoleText read_console(const std::string& path, std::optional<std::uint64_t> from);

// Any thread. Whoever opens a console that is open already takes it, or is refused.
class Consoles {
 public:
  Consoles();
  ~Consoles();
  Consoles(const Consoles&) = delete;
  Consoles& operator=(const Consoles&) = delete;

  // `device`: "/dev/pts/3", as the domain says.
  [[nodiscard]] Outcome open(const InstanceName& name, const std::string& device, bool take);
  [[nodiscard]] Outcome talk(const InstanceName& name, const std::string& input,
                             std::string& output);
  void close(const InstanceName& name);

 private:
  class Device;
  std::mutex mutex_;
  std::map<InstanceName, std::unique_ptr<Device>> open_;
};

}  // namespace cierzo
