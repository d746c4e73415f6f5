#include "resources/filter/lease_tracker.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo {
namespace {

enum class DhcpType : std::uint64_t {
  discover = 1,
  offer = 2,
  request = 3,
  ack = 5,
  nak = 6,
  inform = 8
};
enum class DhcpOption : unsigned char {
  dns = 6,
  seconds = 51,
  overload = 52,
  type = 53,
  server = 54,
  client_id = 61
};

constexpr std::uint64_t dhcp_magic_number = 0x63825363;

std::uint64_t read_big_endian(std::string_view bytes) {
  std::uint64_t value = 0;
  for (const char byte : bytes) value = value << 8 | static_cast<unsigned char>(byte);
  return value;
}

std::string ipv4_text(std::string_view bytes) {
  return print_ipv4(static_cast<std::uint32_t>(read_big_endian(bytes)));
}

struct DhcpMessage {
  std::string source, transaction, offered;
  bool is_reply = false;
  std::map<DhcpOption, std::string> options{};  // Repeated ones are concatenated. (RFC 3396)

  void read_options(std::string_view bytes) {
    while (bytes.size() >= 2 && bytes[0] != '\xff') {
      const std::size_t size = static_cast<unsigned char>(bytes[1]);
      if (bytes[0] != 0) options[static_cast<DhcpOption>(bytes[0])] += bytes.substr(2, size);
      bytes.remove_prefix(bytes[0] == 0 ? 1 : std::min(bytes.size(), 2 + size));
    }
  }
  [[nodiscard]] bool is(DhcpType type) const {
    const std::string value = value_or(options, DhcpOption::type);
    return value.size() == 1 && static_cast<DhcpType>(read_big_endian(value)) == type;
  }
};

std::optional<DhcpMessage> read_dhcp_payload(const std::string& source, std::string_view body) {
  constexpr std::size_t fixed = 240;
  if (body.size() < fixed || read_big_endian(body.substr(236, 4)) != dhcp_magic_number)
    return std::nullopt;
  DhcpMessage message{source, std::string(body.substr(4, 4)), ipv4_text(body.substr(16, 4)),
                      body[0] == 2};
  message.read_options(body.substr(fixed));
  const std::uint64_t overload = read_big_endian(value_or(message.options, DhcpOption::overload));
  if ((overload & 1) != 0) message.read_options(body.substr(108, 128));
  if ((overload & 2) != 0) message.read_options(body.substr(44, 64));
  return message;
}

// Returns none for a fragment, and for anything that is truncated or is not DHCP.
std::optional<DhcpMessage> read_dhcp(std::string_view frame) {
  constexpr std::size_t ethernet = 14, udp = 8;
  if (frame.size() < ethernet + 20) return std::nullopt;
  std::string_view ip = frame.substr(ethernet);
  const std::size_t header = (read_big_endian(ip.substr(0, 1)) & 0xf) * 4;
  const std::size_t total = read_big_endian(ip.substr(2, 2));
  const bool is_fragment = (read_big_endian(ip.substr(6, 2)) & 0x3fff) != 0;
  if (read_big_endian(ip.substr(0, 1)) >> 4 != 4 || header < 20) return std::nullopt;
  if (is_fragment || total > ip.size() || total < header + udp) return std::nullopt;
  return read_dhcp_payload(ipv4_text(ip.substr(12, 4)),
                           ip.substr(header + udp, total - header - udp));
}

}  // namespace

std::string make_dhcp_discover(std::uint64_t mac, std::uint32_t transaction) {
  std::string payload(300, '\0');  // Relays may drop a shorter one. (RFC 1542)
  const auto put = [&](std::size_t offset, std::size_t size, std::uint64_t value) {
    for (; size > 0; value >>= 8) payload[offset + --size] = static_cast<char>(value & 0xff);
  };
  put(0, 3, 0x01'01'06);  // A request over Ethernet.
  put(4, 4, transaction);
  put(10, 2, 0x8000);  // The broadcast flag.
  put(28, 6, mac);
  put(236, 4, dhcp_magic_number);
  put(240, 7, 0x350101'370106'ff);  // The type, a request for the DNS servers, and the end.
  return payload;
}

void add_dhcp_offer(DhcpSurvey& survey, const std::string& source, std::string_view payload,
                    std::uint32_t transaction) {
  const auto message = read_dhcp_payload(source, payload);
  if (!message || !message->is(DhcpType::offer) ||
      read_big_endian(message->transaction) != transaction)
    return;
  const auto add = [](std::vector<std::string>& list, const std::string& address) {
    constexpr std::size_t entries_max = 8;
    if (address != "0.0.0.0" && list.size() < entries_max && std::ranges::count(list, address) == 0)
      list.push_back(address);
  };
  add(survey.servers, source);
  // A server behind a relay answers renewals itself.
  add(survey.servers, ipv4_text(value_or(message->options, DhcpOption::server)));
  add(survey.addresses, message->offered);
  const std::string dns = value_or(message->options, DhcpOption::dns);
  for (std::size_t at = 0; at + 4 <= dns.size(); at += 4)
    add(survey.dns, ipv4_text(dns.substr(at, 4)));
}

// The server may read anything but the three harmless messages as a release, and give the address
// to another system.
void LeaseTracker::handle_dhcp_request(std::string_view frame) {
  const auto message = read_dhcp(frame);
  if (message && message->is(DhcpType::inform)) return;
  if (!message || !(message->is(DhcpType::discover) || message->is(DhcpType::request)))
    return end();
  transaction_ = message->transaction;
  const std::string id = value_or(message->options, DhcpOption::client_id);
  poses_as_other_ =
      id.size() == 7 && id[0] == 1 && print_mac(read_big_endian(id.substr(1))) != rules_.mac;
}

void LeaseTracker::handle_dhcp_reply(std::string_view frame, Time now) {
  const auto message = read_dhcp(frame);
  if (!message || !message->is_reply || message->transaction != transaction_ ||
      std::ranges::count(rules_.servers, message->source) == 0) {
    return;
  }
  if (message->is(DhcpType::nak)) return end();
  const std::string seconds = value_or(message->options, DhcpOption::seconds);
  if (!message->is(DhcpType::ack) || seconds.size() != 4) return;
  const Lease lease{message->offered, static_cast<std::uint32_t>(read_big_endian(seconds))};
  if (poses_as_other_)
    return reject(lease.address, "was requested with the client ID of another system");
  if (const std::string why = why_address_is_refused(lease.address); !why.empty())
    return reject(lease.address, why);
  if (lease.address == state_.lease.address) return grant(lease, now);
  unchecked_ = lease;
}

std::string LeaseTracker::why_address_is_refused(const std::string& address) const {
  const auto number = parse_ipv4(address);
  if (!number) return "is not an IPv4 address";
  if (const std::string_view why = why_address_is_unusable(*number); !why.empty())
    return std::string(why);
  if (address == rules_.gateway) return "is the gateway";
  if (std::ranges::count(rules_.servers, address) > 0) return "is that of a DHCP server";
  return rules_.cidr.empty() || in_network(address, rules_.cidr) ? "" : "is not in " + rules_.cidr;
}

void LeaseTracker::adopt(const Lease& lease, Time now) {
  if (!state_.lease.address.empty() || unchecked_ || !why_address_is_refused(lease.address).empty())
    return;
  grant(lease, now);
  unchecked_ = lease;
}

void LeaseTracker::record_conflict_check(const std::string& address, const std::string& other_user,
                                         Time now) {
  if (!unchecked_ || unchecked_->address != address) return;
  const Lease lease = *std::exchange(unchecked_, std::nullopt);
  if (other_user.empty()) return grant(lease, now);
  reject(address, "is in use by " + other_user);
}

void LeaseTracker::grant(const Lease& lease, Time now) {
  state_ = {rules_.mac, lease};
  expires_ = now + std::chrono::seconds(lease.seconds);
}

// The guest now has the refused address instead of its previous one.
void LeaseTracker::reject(const std::string& address, const std::string& why) {
  end();
  state_.problem = "its DHCP lease was refused, because " + address + " " + why +
                   ". Check the DHCP server, then restart the VM";
}

void LeaseTracker::expire(Time now) {
  if (!state_.lease.address.empty() && now >= expires_ && !unchecked_) end();
}

void LeaseTracker::end() {
  unchecked_.reset();
  state_.lease_ended = state_.lease_ended || !state_.lease.address.empty();
  state_.lease = {};
}

}  // namespace cierzo
