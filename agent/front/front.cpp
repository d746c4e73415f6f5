#include "agent/front/front.hpp"

#include <malloc.h>

#include <cstdio>

#include "agent/runtime/asio_ip.hpp"

namespace cierzo {
namespace {

// Returns the peer's IP address, without the scope of a link-local one.
std::string address_of(int socket) {
  asio::ip::tcp::endpoint peer;
  auto size = static_cast<socklen_t>(peer.capacity());
  if (::getpeername(socket, peer.data(), &size) != 0) return "?";
  const std::string text = peer.address().to_string();
  return text.substr(0, text.find('%'));
}

// The agent copies these lines to its log.
void print_warning(const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); }

}  // namespace

Front::Front(asio::io_context& io, UniqueFd agent, UniqueFd port, api::Channel::Ended ended)
    : channel_(std::make_shared<api::Channel>(io, std::move(agent), api::FrameSender::agent,
                                              std::bind_front(&Front::receive, this),
                                              std::move(ended))),
      listener_(io, std::move(port),
                {std::bind_front(&api::Channel::send, channel_), address_of, print_warning, true}) {
  channel_->start();
}

void Front::receive(api::Frame frame) {
  switch (frame.kind) {
    case api::Frame::Kind::ping:
      ::malloc_trim(0);  // Returns the memory of a past burst to the kernel.
      return channel_->send(frame);
    case api::Frame::Kind::serve:
      return listener_.serve(frame.fields[0], frame.fields[1]);
    default:
      return listener_.receive(std::move(frame));
  }
}

}  // namespace cierzo
