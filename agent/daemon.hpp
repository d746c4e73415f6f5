// The agent of a real host, as agentd runs it. Connects an Agent to ZeroMQ, SQLite, libvirt and the
// control socket.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "agent/config/config.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

// Messages about configured groups and files that do not exist on this host, for `agentd --check`.
// A missing group prevents the start. A missing file only causes a failure later.
struct MissingPrerequisites {
  std::vector<std::string> groups, files;
};
[[nodiscard]] MissingPrerequisites missing_prerequisites(const Config& config);

class Daemon {
 public:
  // Locks the state directory, binds the sockets and connects to the hypervisor. Throws
  // std::runtime_error with a message for the user.
  Daemon(boost::asio::io_context& io, const Config& config);
  ~Daemon();
  Daemon(const Daemon&) = delete;
  Daemon& operator=(const Daemon&) = delete;

  void start();

  // Stops the agent gracefully, and then the event loop.
  void stop();

  // Returns 0, or 2 if the agent stopped because it could not write its state.
  [[nodiscard]] int exit_code() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace cierzo
