#include "agent/http/channel.hpp"

#include "agent/runtime/asio_ip.hpp"

namespace cierzo::api {

using boost::system::error_code;

Channel::Channel(asio::io_context& io, UniqueFd socket, FrameSender peer, FrameSink receive,
                 Ended ended)
    : socket_(io, asio::local::stream_protocol(), socket.release()),
      peer_(peer),
      receive_(std::move(receive)),
      ended_(std::move(ended)) {}

void Channel::read() {
  socket_.async_read_some(asio::buffer(chunk_),
                          [self = shared_from_this()](error_code error, std::size_t bytes) {
                            if (error) return self->fail("it has ended");
                            self->received_.append(self->chunk_.data(), bytes);
                            self->deliver();
                          });
}

void Channel::deliver() {
  std::string_view rest = received_;
  while (socket_.is_open()) {
    is_paused_ = peer_ == FrameSender::front && unsent_bytes_ > channel_backlog_max;
    std::optional<Frame> frame;
    try {
      if (!is_paused_) frame = decode_frame(rest, peer_);
    } catch (const std::runtime_error& error) {
      return fail(error.what());
    }
    if (!frame) break;
    receive_(std::move(*frame));
  }
  received_.erase(0, received_.size() - rest.size());
  if (received_.empty()) received_.shrink_to_fit();
  if (!is_paused_ && socket_.is_open()) read();
}

// Small frames share a write. Each write takes a turn of the event loop, as every client does.
void Channel::send(const Frame& frame) {
  if (!socket_.is_open()) return;
  std::string bytes = encode_frame(frame);
  unsent_bytes_ += bytes.size();
  if (unsent_.size() > 1 && unsent_.back().size() + bytes.size() <= chunk_.size()) {
    unsent_.back() += bytes;
  } else {
    unsent_.push_back(std::move(bytes));
  }
  if (unsent_.size() == 1) write();
}

void Channel::write() {
  asio::async_write(socket_, asio::buffer(unsent_.front()),
                    [self = shared_from_this()](error_code error, std::size_t bytes) {
                      if (error) return self->fail("it has ended");
                      self->unsent_bytes_ -= bytes;
                      self->unsent_.pop_front();
                      if (!self->unsent_.empty()) self->write();
                      if (self->is_paused_) self->deliver();
                    });
}

void Channel::fail(const std::string& reason) {
  if (!socket_.is_open()) return;
  close();
  ended_(reason);
}

void Channel::close() {
  error_code ignored;
  socket_.close(ignored);
}

}  // namespace cierzo::api
