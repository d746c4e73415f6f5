#include "resources/providers/libvirt/console.hpp"

#include <fcntl.h>
#include <termios.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <fstream>
#include <utility>

#include "resources/os/files.hpp"

namespace cierzo::libvirt {

ConsoleText LibvirtConsole::read_log(const InstanceName& name, std::optional<std::uint64_t> from) {
  if (!is_file_name(name.value)) return {{FailureKind::not_found, "no such console"}, {}, 0};
  std::ifstream file(log_path(name), std::ios::binary | std::ios::ate);
  if (!file) return {{FailureKind::not_found, "the VM has no console log on this host"}, {}, 0};
  ConsoleText read;
  const auto size = static_cast<std::uint64_t>(file.tellg());
  std::uint64_t begin = size > console_part_max ? size - console_part_max : 0;
  if (from) begin = *from <= size ? *from : 0;  // Each start truncates the file.
  read.text.resize(std::min<std::uint64_t>(size - begin, console_part_max));
  file.seekg(static_cast<std::streamoff>(begin));
  file.read(read.text.data(), static_cast<std::streamsize>(read.text.size()));
  read.text.resize(static_cast<std::size_t>(file.gcount()));
  read.next = begin + read.text.size();
  return read;
}

Outcome LibvirtConsole::open(const InstanceName& name, bool take) {
  return guarded([&] {
    const auto domain = hypervisor_.find_guest(name);
    if (!domain)
      refuse(FailureKind::not_found, "VM " + name.value + " does not exist on this host");
    const Text xml(virDomainGetXMLDesc(domain->handle.get(), 0));
    if (!xml)
      hypervisor_.refuse_last(domain->connection, "looking up the console of " + name.value);
    const std::string device = console_device(xml.get());
    if (device.empty()) {
      refuse(name.value + " was started without an interactive serial console");
    }
    open_device(name, device, take);
  });
}

void LibvirtConsole::open_device(const InstanceName& name, const std::string& device, bool take) {
  const std::lock_guard guard(mutex_);
  if (open_.contains(name) && !take) {
    refuse(FailureKind::already_exists, "the console of " + name.value + " is in use");
  }
  open_.erase(name);
  const int fd = ::open(device.c_str(), O_RDWR | O_NOCTTY | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0) refuse_errno("the console of " + name.value + " (" + device + ")");
  Device made{UniqueFd(fd)};
  // Raw mode passes every key through, and leaves the echo to the guest.
  termios mode{};
  if (::tcgetattr(fd, &mode) != 0) refuse_errno(device + " is not a terminal");
  ::cfmakeraw(&mode);
  if (::tcsetattr(fd, TCSANOW, &mode) != 0) refuse_errno(device);
  open_[name] = std::move(made);
}

Outcome LibvirtConsole::exchange(const InstanceName& name, const std::string& input,
                                 std::string& output) {
  const std::lock_guard guard(mutex_);
  const auto found = open_.find(name);
  if (found == open_.end()) {
    return {FailureKind::not_found, "the console of " + name.value + " is closed"};
  }
  Device& device = found->second;
  device.unsent += input;
  if (!device.unsent.empty()) {
    const ssize_t sent = ::write(device.fd.get(), device.unsent.data(), device.unsent.size());
    if (sent > 0) device.unsent.erase(0, static_cast<std::size_t>(sent));
  }
  std::array<char, 16 * 1024> part;
  while (output.size() < console_part_max) {
    const ssize_t got = ::read(device.fd.get(), part.data(), part.size());
    if (got > 0) {
      output.append(part.data(), static_cast<std::size_t>(got));
      continue;
    }
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) return {};
    if (!output.empty()) return {};  // The next call reports the end.
    open_.erase(found);
    return {FailureKind::not_found, name.value + " has stopped"};
  }
  return {};
}

void LibvirtConsole::close(const InstanceName& name) {
  const std::lock_guard guard(mutex_);
  open_.erase(name);
}

}  // namespace cierzo::libvirt
