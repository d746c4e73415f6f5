// HTTP/1.1 with JSON: on the control socket, for agentctl, scripts and `curl --unix-socket`, and
// over TCP, for browsers and Prometheus. It knows nothing of the agent: requests go to one handler.
//
// Thread: everything on the io_context's one thread. Limits, beyond which it refuses or waits, are
// the constants below. A connection stays open for further requests until it idles too long.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "agent/api/authorization.hpp"
#include "agent/api/token_auth.hpp"
#include "agent/proto/request.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo::api {

// Bytes; beyond: 413. A request travels to the leader in one message (message_bytes_max, 8 MiB),
// and what it declares is sent on to voters in one: half of that leaves room for what is around it.
inline constexpr std::size_t body_max = 4 * 1024 * 1024;
inline constexpr std::size_t header_max = 16 * 1024;  // bytes; beyond: the connection is closed
// Beyond: further ones wait in the kernel's queue until one closes.
inline constexpr std::size_t connections_max = 64;
// Of those, of users other than root and the agent's own, or over TCP; beyond: 429. So nobody keeps
// root out.
inline constexpr std::size_t connections_of_others_max = 48;
// Of those, of any one of these users, or addresses; beyond: 429. So no reader keeps the others
// out.
inline constexpr std::size_t connections_of_one_max = 16;
// For a whole request to arrive, from the first byte or since the last answer; and for an answer to
// be taken.
inline constexpr auto request_timeout = std::chrono::seconds(30);

// Of the live view, in bytes: what one client has not taken yet. Beyond: it is hung up on.
inline constexpr std::size_t unsent_max = 8 * 1024 * 1024;

class EventStream;

// Where to listen over TCP. Port 0: any free one.
struct TcpEndpoint {
  std::string address;  // "127.0.0.1"
  std::uint16_t port = 0;
  std::string certificate, key;  // Files, PEM; empty: without TLS.
};

class Server {
 public:
  // Listens on `path`; its group and mode are those of socket_owner(). What a caller's role does
  // not allow is refused here (403) and never reaches the handler. A socket that nobody listens on
  // any more is removed first. Throws std::runtime_error, with what to do, where another process
  // listens or the path cannot be used.
  Server(boost::asio::io_context& io, std::string path, Access access, Handler handler);
  // The same over TCP. `feed`: the live view; null: none.
  Server(boost::asio::io_context& io, const TcpEndpoint& place, WebAccess access, Handler handler,
         std::shared_ptr<EventStream> feed);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Accepts nothing more, closes every connection and removes the socket. Answers that come later
  // go nowhere.
  void close();

  [[nodiscard]] std::uint16_t port() const;  // Over TCP.

  struct State;  // In server.cpp, with the heavy headers.

 private:
  std::shared_ptr<State> state_;  // Shared with what is under way on the io_context.
};

}  // namespace cierzo::api
