// A TCP connection with TLS 1.3, whose ends authenticate each other with a pre-shared key (RFC
// 8446, section 2.2). No call blocks. Every call throws Refused if the connection has failed. Only
// one thread at a time may use a connection.
#pragma once
#include <poll.h>

#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "resources/os/unique_fd.hpp"

struct ssl_st;
struct ssl_ctx_st;

namespace cierzo::tunnel {

// The most bytes that one system call moves. A call for each TLS record of 16 KiB would cost more
// than the encryption.
inline constexpr std::size_t batch_bytes = 256 * 1024;

// The key of a tunnel, which has 1 to 256 bytes. It must outlive its connections.
class TlsKey {
 public:
  explicit TlsKey(std::string key);
  TlsKey(const TlsKey&) = delete;
  TlsKey& operator=(const TlsKey&) = delete;

 private:
  friend class TlsConnection;
  std::string key_;
  std::unique_ptr<ssl_ctx_st, void (*)(ssl_ctx_st*)> context_;
};

class TlsConnection {
 public:
  enum class Side { client, server };

  // The socket must be nonblocking. It may still be connecting.
  TlsConnection(UniqueFd socket, const TlsKey& key, Side side);

  // Continues the handshake. Returns true once the peer has proved that it has the key. Data may be
  // read and written only after that.
  [[nodiscard]] bool shake_hands();

  // Returns the number of bytes read. After a full buffer, more may wait that poll(2) cannot see.
  [[nodiscard]] std::size_t read(std::span<char> into);
  // True once read() has met the end of the peer's data. A connection that is cut fails instead.
  [[nodiscard]] bool has_peer_ended() const;

  // Sends the bytes, and keeps those that the socket does not take for flush(). The caller limits
  // that buffer by waiting for is_flushed().
  void write(std::string_view bytes);
  // Ends this direction after the written data.
  void end();
  void flush();
  [[nodiscard]] bool is_flushed() const;

  // Returns how long the peer's kernel has been silent, or zero unless TCP has had to repeat a
  // segment or a probe. An idle connection is probed every second. A slow reader is not silent.
  [[nodiscard]] std::chrono::milliseconds silence() const;

  // Returns what poll(2) must wait for.
  [[nodiscard]] pollfd interest(bool wants_to_read = true) const;

 private:
  void check(int result);

  UniqueFd socket_;
  std::unique_ptr<ssl_st, void (*)(ssl_st*)> ssl_;
  std::size_t flushed_ = 0;  // The part of the write buffer that the socket has taken.
  std::size_t written_with_key_ = 0;
};

// Returns an entry for poll(2). One without events is disabled, or a hangup would end every wait.
[[nodiscard]] inline pollfd poll_entry(const UniqueFd& socket, bool reads, bool writes) {
  return {reads || writes ? socket.get() : -1,
          static_cast<short>((reads ? POLLIN : 0) | (writes ? POLLOUT : 0)), 0};
}

}  // namespace cierzo::tunnel
