// One run of cierzo-front, from the agent's side. It runs on the TcpListener's thread.
#pragma once
#include "agent/http/channel.hpp"
#include "resources/os/child.hpp"

namespace cierzo::api {

// Returns the path of the cierzo-front that belongs to this program.
[[nodiscard]] std::string front_program();

// Returns a listening socket. Port 0 means any free port. Throws std::runtime_error.
[[nodiscard]] UniqueFd listen_on_tcp(const std::string& address, std::uint16_t port);

class FrontProcess {
 public:
  // Starts the program with the listening socket `port`. Throws Refused. `failed` is called if the
  // process ends or breaks the protocol, and may destroy this object.
  FrontProcess(asio::io_context& io, int port, FrameSink receive, Channel::Ended failed);
  ~FrontProcess();  // Kills the process.
  FrontProcess(const FrontProcess&) = delete;
  FrontProcess& operator=(const FrontProcess&) = delete;

  void send(const Frame& frame) { channel_->send(frame); }
  // Logs its output and pings it. Returns false if it has been silent since the second last call.
  // Counting calls instead of time never blames the front for a stall of the agent.
  [[nodiscard]] bool ping();

 private:
  void log_output();

  std::optional<Child> child_;
  std::shared_ptr<Channel> channel_;
  int unanswered_pings_ = 0;
};

}  // namespace cierzo::api
