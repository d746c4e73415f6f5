#include "agent/worker/checks/socket_probe.hpp"

#include <net/if.h>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string_view>

#include "agent/runtime/asio_ip.hpp"
#include "manifests/number.hpp"
#include "resources/common/text.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/bridge/packet_socket.hpp"

namespace cierzo {
namespace {

using ReplyKind = CheckReply::Kind;
using SocketError = boost::system::error_code;

constexpr std::size_t http_head_max = 8 * 1024;  // Up to the end of the final status line.
// A server logs an error if its client resets the connection, so a short response is read in full.
constexpr std::size_t http_response_max = 64 * 1024;
constexpr Duration http_drain_limit = std::chrono::milliseconds(200);
constexpr int icmp_packets_max = 1000;  // A raw socket gets all ICMP packets of its peer.
// A deadline that is noticed this late shows that the host was stalled, and not the guest.
constexpr Duration host_stall = std::chrono::seconds(1);
constexpr Duration trace_limit = std::chrono::seconds(1);
constexpr int traced_frames_max = 64;  // For each tap.

// Returns the final status of an HTTP/1 response: none if more must be read, and 0 if it is no such
// response. Like a browser, it accepts the lax headers of embedded servers.
std::optional<int> read_http_status(std::string_view received) {
  bool is_status_line = true;
  for (std::size_t end = 0; (end = received.find('\n')) != received.npos;
       received.remove_prefix(end + 1)) {
    const std::string_view line = received.substr(0, end);
    if (!is_status_line) {
      is_status_line = line.empty() || line == "\r";  // An interim response ends.
      continue;
    }
    const bool has_form = line.starts_with("HTTP/1.") && line.size() >= 12 && line[8] == ' ' &&
                          (line.size() == 12 || line[12] == ' ' || line[12] == '\r');
    const int status =
        has_form ? manifests::parse_number<int>(std::string(line.substr(9, 3))).value_or(0) : 0;
    if (status < 100 || status > 199) return std::max(status, 0);
    is_status_line = false;
  }
  return std::nullopt;
}

// Returns an echo request (RFC 792, RFC 4443) whose bytes after the checksum are random.
std::string make_echo_request(bool is_v6) {
  std::string packet = std::string{static_cast<char>(is_v6 ? 128 : 8), 0, 0, 0} + random_hex(20);
  if (is_v6) return packet;  // The kernel adds the checksum.
  std::uint32_t sum = 0;
  for (std::size_t i = 0; i < packet.size(); ++i)
    sum += std::uint32_t{static_cast<unsigned char>(packet[i])} << (i % 2 == 0 ? 8 : 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  packet[2] = static_cast<char>(~sum >> 8);
  packet[3] = static_cast<char>(~sum);
  return packet;
}

bool is_plugged_in(const BridgePort& port) {
  const long flags = read_interface_number(port.interface, "flags");
  return flags < 0 || ((flags & IFF_UP) != 0 && has_interface_entry(port.interface, "master"));
}

// Accepts the TCP segments from or to the port `token`, or the echo packets with that identifier.
std::vector<sock_filter> trace_filter(bool is_v6, bool pings, std::uint16_t token) {
  constexpr std::uint32_t tcp = IPPROTO_TCP, icmp = IPPROTO_ICMP, icmp6 = IPPROTO_ICMPV6;
  const std::uint32_t protocol = !pings ? tcp : is_v6 ? icmp6 : icmp;
  const sock_filter v4_size = BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, 14);
  const sock_filter v6_size = BPF_STMT(BPF_LDX | BPF_IMM, 40);
  return {BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 12),
          BPF_JUMP(BPF_JMP | BPF_JEQ, is_v6 ? 0x86ddU : 0x0800U, 0, 8),
          BPF_STMT(BPF_LD | BPF_B | BPF_ABS, is_v6 ? 20U : 23U),
          BPF_JUMP(BPF_JMP | BPF_JEQ, protocol, 0, 6),
          is_v6 ? v6_size : v4_size,
          BPF_STMT(BPF_LD | BPF_H | BPF_IND, pings ? 18U : 14U),
          BPF_JUMP(BPF_JMP | BPF_JEQ, token, 2, 0),
          BPF_STMT(BPF_LD | BPF_H | BPF_IND, pings ? 18U : 16U),
          BPF_JUMP(BPF_JMP | BPF_JEQ, token, 0, 1),
          BPF_STMT(BPF_RET, 1),
          BPF_STMT(BPF_RET, 0)};
}

// One check. Its pending handlers keep it alive.
class CheckAttempt : public std::enable_shared_from_this<CheckAttempt> {
 public:
  CheckAttempt(asio::io_context& io, CheckRequest request, SocketProbe::FindRoute find,
               std::function<void(const CheckReply&)> done)
      : request_(std::move(request)),
        find_route_(std::move(find)),
        done_(std::move(done)),
        timer_(io),
        stream_(io),
        raw_(io) {}

  // This callback is called before the first packet, with the source port or the identifier of the
  // echo.
  std::function<void(std::uint16_t token)> before_sending{};

  void start() {
    if (std::string problem = find_host_problem(); !problem.empty())
      return finish({ReplyKind::not_sent, std::move(problem)});
    SocketError error;
    const asio::ip::address address = asio::ip::make_address(request_.address, error);
    if (error) return fail_locally(error);
    const std::string host = address.is_v6() ? "[" + request_.address + "]" : request_.address;
    const bool pings = request_.check.kind == HostCheck::Kind::ping;
    peer_ = pings ? request_.address : host + ":" + std::to_string(request_.check.port);
    end_after(request_.timeout, {ReplyKind::no_reply, peer_ + " did not reply within " +
                                                          format_duration(request_.timeout)});
    pings ? send_echo({address, 0}) : connect({address, request_.check.port});
  }

 private:
  [[nodiscard]] std::string find_host_problem() const {
    const std::string& address = request_.address;
    const std::string problem = describe_route_problem(find_route_(address), address);
    if (!problem.empty())
      return "its host " + problem + ". Give that host an address in the guest's network";
    if (request_.ports.empty() || std::ranges::any_of(request_.ports, is_plugged_in)) return {};
    return "its interface " + request_.ports.front().interface +
           " is down or on no bridge. Repair the network of its host";
  }

  // Sets the result for the case that nothing else ends the check in time.
  void end_after(Duration delay, CheckReply reply) {
    fallback_ = std::move(reply);
    timer_.expires_after(delay);
    timer_.async_wait([self = shared_from_this()](SocketError error) {
      if (error) return;
      const auto late = asio::steady_timer::clock_type::now() - self->timer_.expiry();
      if (late < host_stall || self->has_status_) return self->finish(self->fallback_);
      self->finish({ReplyKind::not_sent, "its host was stalled. Check the load of that host"});
    });
  }

  void finish(CheckReply reply) {
    if (!done_) return;
    SocketError ignored;
    timer_.cancel();
    stream_.close(ignored);
    raw_.close(ignored);
    if (reply.kind == ReplyKind::no_reply) {  // The route may have gone meanwhile.
      if (std::string problem = find_host_problem(); !problem.empty())
        reply = {ReplyKind::not_sent, std::move(problem)};
    }
    std::exchange(done_, nullptr)(reply);
  }

  void fail_locally(const SocketError& error) {
    finish({ReplyKind::not_sent, "its host cannot send to " + request_.address + ": " +
                                     error.message() + ". Check the network of that host"});
  }

  // A guest can cause most error codes with ICMP. Only an immediate error is the host's own, which
  // async_connect() would not tell apart.
  void connect(const asio::ip::tcp::endpoint& to) {
    SocketError error;
    stream_.open(to.protocol(), error);
    if (!error) stream_.non_blocking(true, error);
    if (!error && before_sending) stream_.bind({to.protocol(), 0}, error);
    if (!error && before_sending) before_sending(stream_.local_endpoint(error).port());
    if (error) return fail_locally(error);
    const int number =
        ::connect(stream_.native_handle(), to.data(), static_cast<socklen_t>(to.size())) == 0
            ? 0
            : errno;
    if (number == 0 || number == ECONNREFUSED) return connected(number);
    if (number != EINPROGRESS) return fail_locally({number, boost::system::system_category()});
    stream_.async_wait(asio::socket_base::wait_write, [self = shared_from_this()](SocketError) {
      if (!self->done_) return;
      int result = 0;
      socklen_t size = sizeof result;
      ::getsockopt(self->stream_.native_handle(), SOL_SOCKET, SO_ERROR, &result, &size);
      self->connected(result);
    });
  }

  void connected(int error) {
    if (error == ECONNREFUSED) return finish({ReplyKind::failed, peer_ + " refused to connect"});
    // A server may reset a connection as soon as it has accepted it.
    if (error != 0 && error != ECONNRESET && error != EPIPE)
      return finish({ReplyKind::no_reply, peer_ + " is unreachable"});
    if (request_.check.kind == HostCheck::Kind::tcp) return finish({ReplyKind::passed});
    fallback_ = {ReplyKind::failed,
                 describe_get(" got no response within ") + format_duration(request_.timeout)};
    sent_ = "GET " + request_.check.path + " HTTP/1.1\r\nHost: " + peer_ +
            "\r\nUser-Agent: cierzo-health-check\r\nAccept: */*\r\nConnection: close\r\n\r\n";
    // A server may respond and close before it has read the request.
    asio::async_write(stream_, asio::buffer(sent_),
                      [self = shared_from_this()](SocketError, std::size_t) { self->read_http(); });
  }

  [[nodiscard]] std::string describe_get(const std::string& outcome) const {
    return "GET http://" + peer_ + request_.check.path + outcome;
  }

  void read_http() {
    if (!done_) return;
    stream_.async_read_some(asio::buffer(buffer_),
                            [self = shared_from_this()](SocketError error, std::size_t count) {
                              if (self->done_) self->take_http(count, error.failed());
                            });
  }

  void take_http(std::size_t count, bool has_ended) {
    bytes_read_ += count;
    if (!has_status_) {
      received_.append(buffer_.data(), count);
      const auto status = read_http_status(has_ended ? received_ + "\n" : received_);
      if (!status && !has_ended && received_.size() < http_head_max) return read_http();
      if (status.value_or(0) == 0) {
        return finish({ReplyKind::failed,
                       describe_get(received_.empty() ? " was closed without a response"
                                                      : " got a response that is not HTTP")});
      }
      has_status_ = true;
      const bool passes = *status >= 200 && *status < 400;
      end_after(http_drain_limit,
                passes ? CheckReply{ReplyKind::passed}
                       : CheckReply{ReplyKind::failed,
                                    describe_get(" got the status ") + std::to_string(*status)});
    }
    has_ended || bytes_read_ >= http_response_max ? finish(fallback_) : read_http();
  }

  void send_echo(const asio::ip::icmp::endpoint& to) {
    is_v6_ = to.address().is_v6();
    sent_ = make_echo_request(is_v6_);
    if (before_sending) {
      before_sending(static_cast<std::uint16_t>(static_cast<unsigned char>(sent_[4]) << 8 |
                                                static_cast<unsigned char>(sent_[5])));
    }
    SocketError error;
    raw_.open(to.protocol(), error);
    // The socket then receives only the packets of that address.
    if (!error) raw_.connect(to, error);
    if (!error) raw_.non_blocking(true, error);
    if (!error) raw_.send(asio::buffer(sent_), 0, error);
    error ? fail_locally(error) : read_echo(icmp_packets_max);
  }

  void read_echo(int packets_left) {
    if (packets_left == 0) return;  // The deadline ends the check.
    raw_.async_receive(asio::buffer(buffer_), [self = shared_from_this(), packets_left](
                                                  SocketError error, std::size_t count) {
      if (!self->done_) return;
      if (!error && self->is_echo_reply({self->buffer_.data(), count}))
        return self->finish({ReplyKind::passed});
      self->read_echo(packets_left - 1);
    });
  }

  // An IPv4 packet begins with its IP header.
  [[nodiscard]] bool is_echo_reply(std::string_view packet) const {
    if (packet.size() < sent_.size()) return false;
    packet.remove_prefix(packet.size() - sent_.size());
    return static_cast<unsigned char>(packet[0]) == (is_v6_ ? 129 : 0) &&
           packet.substr(4) == std::string_view(sent_).substr(4);
  }

  const CheckRequest request_;
  const SocketProbe::FindRoute find_route_;
  std::function<void(const CheckReply&)> done_;  // The callback is empty once the check has ended.
  asio::steady_timer timer_;
  asio::ip::tcp::socket stream_;
  asio::ip::icmp::socket raw_;
  std::string peer_;  // "10.0.0.5:80"
  CheckReply fallback_;
  std::string sent_, received_;
  std::array<char, 4096> buffer_{};
  std::size_t bytes_read_ = 0;
  bool has_status_ = false, is_v6_ = false;
};

}  // namespace

void SocketProbe::send(const CheckRequest& request, std::function<void(const CheckReply&)> done) {
  std::make_shared<CheckAttempt>(io_, request, find_route_, std::move(done))->start();
}

// A packet socket on a tap sees the request after the host's firewall, and the reply before it.
CheckLoss SocketProbe::trace(const CheckRequest& request) {
  CheckRequest traced = request;
  const bool pings = request.check.kind == HostCheck::Kind::ping;
  if (!pings) traced.check.kind = HostCheck::Kind::tcp;
  traced.timeout = std::min(request.timeout, trace_limit);
  asio::io_context io;
  ReplyKind result = ReplyKind::not_sent;
  std::vector<UniqueFd> taps;
  const auto attempt = std::make_shared<CheckAttempt>(
      io, traced, find_route_, [&](const CheckReply& reply) { result = reply.kind; });
  attempt->before_sending = [&](std::uint16_t token) {
    const bool is_v6 = request.address.contains(':');
    for (const BridgePort& port : request.ports)
      taps.push_back(bridge::open_packet_socket(port.interface, trace_filter(is_v6, pings, token)));
  };
  attempt->start();
  io.run();
  if (result == ReplyKind::passed || result == ReplyKind::not_sent || taps.empty())
    return CheckLoss::none;
  bool has_request = false, has_reply = false;
  for (const UniqueFd& tap : taps) {
    if (!tap) return CheckLoss::none;
    for (int count = 0; count < traced_frames_max; ++count) {
      const auto frame = bridge::receive_frame(tap);
      if (!frame) break;
      (frame->is_outgoing ? has_request : has_reply) = true;
    }
  }
  if (!has_request) return CheckLoss::request;
  return has_reply && result == ReplyKind::no_reply ? CheckLoss::reply : CheckLoss::none;
}

CheckReply send_check_and_wait(const CheckRequest& request, SocketProbe::FindRoute find) {
  asio::io_context io;
  CheckReply result;
  SocketProbe(io, std::move(find)).send(request, [&](const CheckReply& reply) { result = reply; });
  io.run();
  return result;
}

}  // namespace cierzo
