// The control socket: a Listener and a Gateway in the agent itself. It passes all requests to one
// handler, and runs on the io_context's single thread.
#pragma once

#include <memory>
#include <string>

#include "agent/api/authorization.hpp"
#include "agent/api/token_auth.hpp"
#include "agent/http/limits.hpp"
#include "agent/proto/request.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo::api {

class Server {
 public:
  // Listens on `path` with the permissions of socket_owner(), replacing a stale socket.
  // Unauthorized requests get status 403 and never reach the handler. Throws std::runtime_error if
  // another process listens there or the path is unusable.
  Server(boost::asio::io_context& io, std::string path, Access access, Handler handler);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Stops listening, closes all connections and removes the socket. Later responses are dropped.
  void close();

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace cierzo::api
