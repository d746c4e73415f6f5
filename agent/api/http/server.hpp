// The HTTP/1.1 server for the control socket and for TCP. It passes all requests to one handler and
// keeps connections alive until they time out. It runs on the io_context's single thread.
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

// A larger body gets status 413. A request must fit into one peer message (message_bytes_max, 8
// MiB), both when it is forwarded and when it is replicated. The other half is for overhead.
inline constexpr std::size_t body_max = 4 * 1024 * 1024;
// The same for strangers and students, who must not be able to fill the agent's memory.
inline constexpr std::size_t untrusted_body_max = 16 * 1024;
inline constexpr std::size_t header_max = 16 * 1024;  // A larger header ends the connection.
// Further connections wait in the kernel's queue.
inline constexpr std::size_t connections_max = 64;
// The limit for users other than root and the agent's own. A further one
// replaces an idle one, or else gets status 429. Root can therefore always connect.
inline constexpr std::size_t non_root_connections_max = 48;
// The limit for each such user, so that one client cannot lock out the others.
inline constexpr std::size_t client_connections_max = 16;
// Over TCP, where a client is an address, these three limits are so many times higher. A browser
// opens six connections, and a classroom or a reverse proxy is one address.
inline constexpr std::size_t tcp_limit_factor = 12;
// The time limit for receiving a request, including idle time, and for sending a response.
inline constexpr auto request_timeout = std::chrono::seconds(30);

// A client of the live view is disconnected when more bytes than this are queued for it.
inline constexpr std::size_t unsent_max = 8 * 1024 * 1024;

class EventStream;
struct ConsoleHub;

// A TCP address to listen on. Port 0 means any free port.
struct TcpEndpoint {
  std::string address;  // "127.0.0.1"
  std::uint16_t port = 0;
  std::string certificate, key;  // PEM files. Empty without TLS.
};

class Server {
 public:
  // Listens on `path` with the permissions of socket_owner(), replacing a stale socket.
  // Unauthorized requests get status 403 and never reach the handler. Throws std::runtime_error if
  // another process listens there or the path is unusable.
  Server(boost::asio::io_context& io, std::string path, Access access, Handler handler);
  // Listens on TCP. `feed` serves the live view and `consoles` the WebSockets. Both may be null.
  Server(boost::asio::io_context& io, const TcpEndpoint& place, WebAccess access, Handler handler,
         std::shared_ptr<EventStream> feed, std::shared_ptr<ConsoleHub> consoles = nullptr);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Stops listening, closes all connections and removes the socket. Later responses are dropped.
  void close();

  [[nodiscard]] std::uint16_t port() const;  // TCP only.

  struct State;  // Defined in server.cpp, which includes Asio.

 private:
  std::shared_ptr<State> state_;  // Shared with pending operations on the io_context.
};

}  // namespace cierzo::api
