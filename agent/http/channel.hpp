// One end of the socket between cierzo-front and the agent. It never blocks, and runs on the
// io_context's single thread.
#pragma once
#include <deque>
#include <memory>

#include "agent/http/frame.hpp"
#include "agent/runtime/asio.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::api {

// The agent takes no frame from a front that has left more bytes than this unread.
inline constexpr std::size_t channel_backlog_max = 1024 * 1024;

class Channel : public std::enable_shared_from_this<Channel> {
 public:
  using Ended = std::function<void(const std::string& reason)>;

  // `ended` is called once, if the peer closes the socket or sends an invalid frame.
  Channel(asio::io_context& io, UniqueFd socket, FrameSender peer, FrameSink receive, Ended ended);

  void start() { read(); }
  void send(const Frame& frame);
  void close();  // No callback runs afterward.

 private:
  void read();
  void deliver();
  void write();
  void fail(const std::string& reason);

  asio::local::stream_protocol::socket socket_;
  const FrameSender peer_;
  const FrameSink receive_;
  const Ended ended_;
  std::vector<char> chunk_ = std::vector<char>(64 * 1024);
  std::string received_;
  std::deque<std::string> unsent_;  // The first is being written.
  std::size_t unsent_bytes_ = 0;
  bool is_paused_ = false;  // By channel_backlog_max.
};

}  // namespace cierzo::api
