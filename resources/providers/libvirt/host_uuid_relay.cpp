#include "resources/providers/libvirt/host_uuid_relay.hpp"

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <string_view>
#include <utility>

#include "resources/os/unix_socket.hpp"

namespace cierzo::libvirt {
namespace {

// One direction of the connection. It forwards whole messages, so that no cookie is split.
class CookieRewriter {
 public:
  CookieRewriter(const UniqueFd& from, const UniqueFd& to, const std::string& uuid)
      : from_(from.get()), to_(to.get()), element_("<hostuuid>" + uuid) {}

  // Reads once. Returns false when either end is closed, or the stream is not libvirt's.
  bool forward() {
    std::array<char, 65536> buffer{};
    const ssize_t count = ::recv(from_, buffer.data(), buffer.size(), 0);
    if (count <= 0) return count < 0 && errno == EINTR;
    pending_.append(buffer.data(), static_cast<std::size_t>(count));
    // A message begins with its length, which includes that field. (libvirt's virnetprotocol.x)
    for (std::uint32_t length = 0; pending_.size() >= sizeof length;) {
      std::memcpy(&length, pending_.data(), sizeof length);
      length = ntohl(length);
      if (length < sizeof length || length > message_bytes_max) return false;
      if (pending_.size() < length) break;
      if (!send_all(rewrite(pending_.substr(0, length)))) return false;
      pending_.erase(0, length);
    }
    return true;
  }

 private:
  static constexpr std::uint32_t message_bytes_max = (32U << 20U) + 4;

  // Changes the last digit of the UUID, which keeps all lengths.
  [[nodiscard]] std::string rewrite(std::string message) const {
    for (std::size_t at = 0; (at = message.find(element_, at)) != std::string::npos;) {
      at += element_.size();
      message[at - 1] = element_.back() == '0' ? '1' : '0';
    }
    return message;
  }

  [[nodiscard]] bool send_all(std::string_view bytes) const {
    while (!bytes.empty()) {
      const ssize_t sent = ::send(to_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent < 0 && errno != EINTR) return false;
      if (sent > 0) bytes.remove_prefix(static_cast<std::size_t>(sent));
    }
    return true;
  }

  const int from_, to_;
  const std::string element_;
  std::string pending_;
};

}  // namespace

HostUuidRelay::HostUuidRelay(const std::string& destination, const std::string& uuid)
    : socket(destination + "u") {
  if (socket.size() >= sizeof(sockaddr_un{}.sun_path)) refuse(socket + ": the name is too long");
  listener_ = listen_unix(socket);
  task_.emplace(
      [this, destination, uuid](const TaskControl& control) { relay(destination, uuid, control); });
}

void HostUuidRelay::relay(const std::string& destination, const std::string& uuid,
                          const TaskControl& control) {
  constexpr int poll_ms = 100;
  const UniqueFd listener = std::move(listener_);  // After a failure, libvirtd must not wait on it.
  for (pollfd waiting{listener.get(), POLLIN, 0}; ::poll(&waiting, 1, poll_ms) <= 0;)
    control.check();
  const UniqueFd near(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
  (void)std::remove(socket.c_str());
  if (!near) return;
  const UniqueFd far = connect_unix(destination);
  CookieRewriter requests(near, far, uuid), replies(far, near, uuid);
  for (;; control.check()) {
    std::array<pollfd, 2> ends{{{near.get(), POLLIN, 0}, {far.get(), POLLIN, 0}}};
    if (::poll(ends.data(), ends.size(), poll_ms) <= 0) continue;
    if (ends[0].revents != 0 && !requests.forward()) return;
    if (ends[1].revents != 0 && !replies.forward()) return;
  }
}

}  // namespace cierzo::libvirt
