#include "agent/net/echo_probe.hpp"

#include <linux/filter.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <bitset>
#include <cerrno>
#include <cstring>
#include <random>
#include <vector>

namespace cierzo {
namespace {

constexpr std::uint16_t round_probes_max = 32;
constexpr std::size_t segment_bytes_max = 9216;  // Only a loopback interface exceeds jumbo frames.
constexpr std::size_t tcp_header_bytes = 20, tcp_timestamps_bytes = 12;
constexpr std::uint8_t echo_request_v4 = 8, echo_reply_v4 = 0;
constexpr std::uint8_t echo_request_v6 = 128, echo_reply_v6 = 129;

struct EchoPacket {
  std::uint8_t type, code;
  std::uint16_t checksum, identifier, sequence;
  std::uint32_t secret, unused;
  std::int64_t sent_at;  // Nanoseconds of the wall clock, which the kernel's timestamps use.
};

// RFC 1071. The zeros that pad a large probe do not change it.
std::uint16_t internet_checksum(const EchoPacket& packet) {
  std::uint16_t words[sizeof packet / 2];
  std::memcpy(words, &packet, sizeof packet);
  std::uint32_t sum = 0;
  for (const std::uint16_t word : words) sum += word;
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return static_cast<std::uint16_t>(~sum);
}

// Calls getsockname() or getpeername(). Returns an empty string on failure.
std::string read_socket_address(int socket, auto get) {
  sockaddr_storage storage{};
  auto* address = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof storage;
  char text[NI_MAXHOST] = {};
  if (get(socket, address, &size) == 0)
    ::getnameinfo(address, size, text, sizeof text, nullptr, 0, NI_NUMERICHOST);
  const std::string_view whole = text, mapped = "::ffff:";
  return std::string(whole.substr(whole.starts_with(mapped) ? mapped.size() : 0));
}

// Calls bind() or connect().
bool set_socket_address(int socket, auto set, const std::string& address) {
  addrinfo wanted{};
  wanted.ai_flags = AI_NUMERICHOST;
  wanted.ai_socktype = SOCK_RAW;
  addrinfo* found = nullptr;
  if (::getaddrinfo(address.c_str(), nullptr, &wanted, &found) != 0) return false;
  const bool is_set = set(socket, found->ai_addr, found->ai_addrlen) == 0;
  ::freeaddrinfo(found);
  return is_set;
}

// Makes the kernel drop all but the replies with the secret, so that forged packets neither count
// nor fill the socket's buffer. Only an IPv4 socket gets the IP header.
bool accept_only_replies(int socket, bool is_ipv6, std::uint32_t secret) {
  sock_filter code[] = {
      is_ipv6 ? sock_filter{BPF_LDX | BPF_IMM, 0, 0, 0}
              : sock_filter{BPF_LDX | BPF_B | BPF_MSH, 0, 0, 0},
      {BPF_LD | BPF_B | BPF_IND, 0, 0, offsetof(EchoPacket, type)},
      {BPF_JMP | BPF_JEQ | BPF_K, 0, 3, is_ipv6 ? echo_reply_v6 : echo_reply_v4},
      {BPF_LD | BPF_W | BPF_IND, 0, 0, offsetof(EchoPacket, secret)},
      {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, ntohl(secret)},
      {BPF_RET | BPF_K, 0, 0, UINT32_MAX},
      {BPF_RET | BPF_K, 0, 0, 0},
  };
  const sock_fprog program{std::size(code), code};
  return ::setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0;
}

}  // namespace

std::optional<EchoPath> echo_path_of(int connection) {
  tcp_info info{};
  socklen_t size = sizeof info;
  if (::getsockopt(connection, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return std::nullopt;
  const std::size_t options = info.tcpi_options & TCPI_OPT_TIMESTAMPS ? tcp_timestamps_bytes : 0;
  EchoPath path{read_socket_address(connection, ::getsockname),
                read_socket_address(connection, ::getpeername),
                std::clamp(info.tcpi_snd_mss + tcp_header_bytes + options, sizeof(EchoPacket),
                           segment_bytes_max)};
  return path.remote.empty() ? std::nullopt : std::optional(std::move(path));
}

void EchoProbe::open(const EchoPath& path) {
  path_ = path;
  is_ipv6_ = path.remote.contains(':');
  secret_ = std::random_device()();
  constexpr int type = SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, on = 1;
  socket_ = UniqueFd(is_ipv6_ ? ::socket(AF_INET6, type, IPPROTO_ICMPV6)
                              : ::socket(AF_INET, type, IPPROTO_ICMP));
  const int fd = socket_.get();
  const bool is_ready = socket_ && accept_only_replies(fd, is_ipv6_, secret_) &&
                        ::setsockopt(fd, SOL_SOCKET, SO_TIMESTAMPNS, &on, sizeof on) == 0 &&
                        set_socket_address(fd, ::bind, path.local) &&
                        set_socket_address(fd, ::connect, path.remote);
  if (!is_ready) socket_ = UniqueFd();
}

void EchoProbe::send(const EchoPath& path, ProbeCount count) {
  if (!socket_ || path != path_) open(path);
  if (!socket_) return;
  sequence_ += round_probes_max;
  const std::size_t ip_header_bytes = is_ipv6_ ? 40 : 20;
  round_ = {
      count, {}, Duration::max(), static_cast<std::uint16_t>(path.segment_bytes + ip_header_bytes)};
  std::vector<char> bytes(path.segment_bytes);
  for (unsigned i = 0; i < count.small + count.large; ++i) {
    EchoPacket packet{};
    packet.type = is_ipv6_ ? echo_request_v6 : echo_request_v4;
    packet.identifier = static_cast<std::uint16_t>(secret_);
    packet.sequence = htons(static_cast<std::uint16_t>(sequence_ + i));
    packet.secret = secret_;
    packet.sent_at = Duration(std::chrono::system_clock::now().time_since_epoch()).count();
    if (!is_ipv6_)
      packet.checksum = internet_checksum(packet);  // The kernel computes that of ICMPv6.
    std::memcpy(bytes.data(), &packet, sizeof packet);
    // A probe that cannot be sent, as without a carrier, is lost.
    (void)::send(socket_.get(), bytes.data(), i < count.small ? sizeof packet : bytes.size(), 0);
  }
}

std::optional<ProbeRound> EchoProbe::collect() {
  std::bitset<round_probes_max> answered;
  // Late replies to earlier rounds may be waiting too.
  for (int reads = 0; round_ && reads < 8 * round_probes_max; ++reads) {
    unsigned char bytes[128] = {};
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof(timespec))];
    iovec data{bytes, sizeof bytes};
    msghdr message{nullptr, 0, &data, 1, control, sizeof control, 0};
    if (::recvmsg(socket_.get(), &message, 0) < 0) {
      if (errno == EAGAIN) break;
      continue;  // An ICMP error is reported once, ahead of the replies.
    }
    EchoPacket packet{};
    std::memcpy(&packet, bytes + (is_ipv6_ ? 0 : 4 * (bytes[0] & 0xf)), sizeof packet);
    const auto i = static_cast<std::uint16_t>(ntohs(packet.sequence) - sequence_);
    const cmsghdr* stamp = CMSG_FIRSTHDR(&message);
    if (packet.secret != secret_ || packet.sent_at < 0 || stamp == nullptr) continue;
    if (i >= round_->sent.small + round_->sent.large || answered[i]) continue;
    answered[i] = true;
    ++(i < round_->sent.small ? round_->answered.small : round_->answered.large);
    timespec at{};
    std::memcpy(&at, CMSG_DATA(stamp), sizeof at);
    // The wall clock may have been set back meanwhile.
    const Duration took = std::chrono::seconds(at.tv_sec) + Duration(at.tv_nsec - packet.sent_at);
    round_->round_trip = std::min(round_->round_trip, std::chrono::abs(took));
  }
  return std::exchange(round_, std::nullopt);
}

}  // namespace cierzo
