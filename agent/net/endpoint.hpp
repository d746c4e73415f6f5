// A receiving ZeroMQ socket on the main loop. Its descriptor is edge-triggered and only a hint, so
// Endpoint polls the socket before it sleeps (PITFALLS.md, "Sockets in an Asio loop"). Include this
// only in agent/net.
#pragma once
#include <chrono>
#include <functional>
#include <memory>
#include <vector>
#include <zmq.hpp>

#include "agent/runtime/asio.hpp"

namespace cierzo {

// Not thread-safe: everything runs on one loop. (pitfall Z6: single-threaded sockets)
class Endpoint : public std::enable_shared_from_this<Endpoint> {
 public:
  using Frames = std::vector<zmq::message_t>;

  // `on_message` must not throw. It gets at most frames_max + 1 frames of a message.
  Endpoint(asio::io_context& io, zmq::socket_t socket, std::function<void(Frames)> on_message);
  ~Endpoint();
  Endpoint(const Endpoint&) = delete;
  Endpoint& operator=(const Endpoint&) = delete;

  static constexpr std::size_t frames_max = 16;
  // Limits on one batch of reads, after which timers and other sockets get their turn.
  // (pitfall Z4: starved timers)
  static constexpr int batch_max = 1024;  // Every host answers a heartbeat at the same time.
  static constexpr std::size_t batch_bytes_max = 1024 * 1024;
  // Some requests take long to answer, and peers decide how many of them arrive.
  static constexpr std::chrono::milliseconds batch_time_max{20};

  void start() { pump(); }
  // Closes the socket at once, so that the context can terminate. Pending handlers do nothing.
  void stop();

  // Returns false if the queue is full or no peer is connected.
  bool send(Frames frames);

  [[nodiscard]] zmq::socket_t& socket() { return socket_; }

 private:
  [[nodiscard]] bool readable();
  [[nodiscard]] bool drain();  // True if a batch limit was reached, so more may be queued.
  void drain_soon();
  void pump();

  zmq::socket_t socket_;
  asio::posix::stream_descriptor ready_;
  std::function<void(Frames)> on_message_;
  bool stopped_ = false;
};

// Calls libzmq and retries on EINTR.
template <class Call>
auto uninterrupted(Call call) {
  while (true) {
    try {
      return call();
    } catch (const zmq::error_t& error) {
      if (error.num() != EINTR) throw;
    }
  }
}

}  // namespace cierzo
