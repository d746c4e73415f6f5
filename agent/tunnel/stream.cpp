#include "agent/tunnel/stream.hpp"

#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <cerrno>

#include "resources/os/error.hpp"
#include "resources/os/files.hpp"

namespace cierzo::tunnel {

void Stream::advance(Instant now) {
  send();
  receive(now);
}

void Stream::send() {
  remote_.flush();
  if (has_local_ended_ || !remote_.is_flushed()) return;
  const ssize_t size = ::recv(local_.get(), outgoing_.data(), outgoing_.size(), 0);
  if (size < 0 && errno != EAGAIN) refuse_errno("cannot read from the hypervisor");
  if (size > 0) remote_.write({outgoing_.data(), static_cast<std::size_t>(size)});
  has_local_ended_ = size == 0;
  if (has_local_ended_) remote_.end();
}

void Stream::receive(Instant now) {
  if (undelivered_.empty()) {
    if (remote_.has_peer_ended()) return;
    undelivered_ = std::span(incoming_).first(remote_.read(incoming_));
    may_have_input_ = undelivered_.size() == incoming_.size();
  }
  if (!undelivered_.empty()) {
    const ssize_t size =
        ::send(local_.get(), undelivered_.data(), undelivered_.size(), MSG_NOSIGNAL);
    if (size < 0 && errno == EAGAIN) return;
    if (size < 0) refuse_errno("cannot write to the hypervisor");
    undelivered_ = undelivered_.subspan(static_cast<std::size_t>(size));
    read_at_ = now;
  }
  if (undelivered_.empty() && remote_.has_peer_ended()) ::shutdown(local_.get(), SHUT_WR);
}

void Stream::check_reader(Instant now) {
  int unread = 0;
  if (::ioctl(local_.get(), SIOCOUTQ, &unread) != 0 || unread == 0) read_at_ = now;
  if (now - read_at_ >= unread_timeout) refuse("the hypervisor on this host stopped reading");
}

bool Stream::is_done() const {
  return has_local_ended_ && remote_.is_flushed() && remote_.has_peer_ended() &&
         undelivered_.empty();
}

pollfd Stream::local_interest() const {
  return poll_entry(local_, !has_local_ended_ && remote_.is_flushed(),
                    !undelivered_.empty() || may_have_input_);
}

}  // namespace cierzo::tunnel
