#include "resources/providers/libvirt/console.hpp"

#include <fcntl.h>
#include <sys/socket.h>
#include <termios.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <fstream>
#include <utility>

#include "resources/domain_xml/devices/display.hpp"
#include "resources/os/files.hpp"
#include "resources/os/unix_socket.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::size_t unsent_bytes_max = 1 << 20;

// `device` is a path such as "/dev/pts/3".
UniqueFd open_terminal(const std::string& device) {
  UniqueFd terminal(::open(device.c_str(), O_RDWR | O_NOCTTY | O_NONBLOCK | O_CLOEXEC));
  if (!terminal) refuse_errno("the console " + device);
  // Raw mode passes every key through, and leaves the echo to the guest.
  termios mode{};
  if (::tcgetattr(terminal.get(), &mode) != 0) refuse_errno(device + " is not a terminal");
  ::cfmakeraw(&mode);
  if (::tcsetattr(terminal.get(), TCSANOW, &mode) != 0) refuse_errno(device);
  return terminal;
}

}  // namespace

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

Outcome LibvirtConsole::open(const ConsoleName& console, bool take) {
  return guarded([&] {
    const std::string& name = console.vm.value;
    const auto domain = hypervisor_.find_guest(console.vm);
    if (!domain) refuse(FailureKind::not_found, "VM " + name + " does not exist on this host");
    const Text xml(virDomainGetXMLDesc(domain->handle.get(), 0));
    if (!xml)
      hypervisor_.throw_last_libvirt_error(domain->connection, "looking up the console of " + name);
    const std::string path =
        console.is_vnc ? find_vnc_socket(xml.get()) : console_device(xml.get());
    if (path.empty()) {
      refuse(name + (console.is_vnc ? " was started without `display: vnc`; add that, and apply"
                                    : " was started without an interactive serial console"));
    }
    const std::lock_guard guard(mutex_);
    if (open_.contains(console) && !take)
      refuse(FailureKind::already_exists, "the console of " + name + " is in use");
    open_.erase(console);
    open_[console] = {console.is_vnc ? connect_unix(path, SOCK_NONBLOCK) : open_terminal(path)};
  });
}

Outcome LibvirtConsole::exchange(const ConsoleName& console, const std::string& input,
                                 std::string* output) {
  const InstanceName& name = console.vm;
  const std::lock_guard guard(mutex_);
  const auto found = open_.find(console);
  if (found == open_.end()) {
    return {FailureKind::not_found, "the console of " + name.value + " is closed"};
  }
  Device& device = found->second;
  if (device.unsent.size() > unsent_bytes_max) {
    open_.erase(found);
    return {FailureKind::other, name.value + " takes no input"};
  }
  device.unsent += input;
  if (!device.unsent.empty()) {
    const ssize_t sent = ::write(device.fd.get(), device.unsent.data(), device.unsent.size());
    if (sent > 0) device.unsent.erase(0, static_cast<std::size_t>(sent));
  }
  std::array<char, 16 * 1024> part;
  while (output != nullptr && output->size() < console_part_max) {
    const ssize_t got = ::read(device.fd.get(), part.data(), part.size());
    if (got > 0) {
      output->append(part.data(), static_cast<std::size_t>(got));
      continue;
    }
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) return {};
    if (!output->empty()) return {};  // The next call reports the end.
    open_.erase(found);
    return {FailureKind::not_found,
            name.value + (console.is_vnc ? " has closed the connection" : " has stopped")};
  }
  return {};
}

void LibvirtConsole::close(const ConsoleName& console) {
  const std::lock_guard guard(mutex_);
  open_.erase(console);
}

}  // namespace cierzo::libvirt
