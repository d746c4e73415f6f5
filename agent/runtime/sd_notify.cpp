#include "agent/runtime/sd_notify.hpp"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>

#include "manifests/number.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::systemd {
namespace {

std::string_view variable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? std::string_view() : value;
}

}  // namespace

void notify(std::string_view state) {
  const std::string_view path = variable("NOTIFY_SOCKET");
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.empty() || path.size() >= sizeof address.sun_path) return;
  path.copy(address.sun_path, path.size());
  if (path[0] == '@') address.sun_path[0] = '\0';  // An abstract socket.
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  const UniqueFd fd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (!fd) return;
  // Errors are ignored: WATCHDOG is repeated, and systemd times out a start or a stop.
  (void)::sendto(fd.get(), state.data(), state.size(), MSG_DONTWAIT | MSG_NOSIGNAL,
                 reinterpret_cast<const sockaddr*>(&address), size);
}

std::optional<Duration> watchdog_every() {
  const auto length = manifests::parse_number<std::int64_t>(variable("WATCHDOG_USEC"));
  const std::string_view whose = variable("WATCHDOG_PID");
  const bool ours = whose.empty() || manifests::parse_number<pid_t>(whose) == ::getpid();
  if (!length || *length <= 0 || !ours) return std::nullopt;
  return std::chrono::microseconds(*length / 2);
}

}  // namespace cierzo::systemd
