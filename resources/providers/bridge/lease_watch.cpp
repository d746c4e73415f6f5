#include "resources/providers/bridge/lease_watch.hpp"

#include <fmt/core.h>
#include <poll.h>
#include <sys/eventfd.h>

#include <chrono>
#include <sstream>

#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/filter/ruleset.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"
#include "resources/providers/bridge/neighbors.hpp"
#include "resources/providers/bridge/packet_socket.hpp"

namespace cierzo::bridge {
namespace {

constexpr int expiry_check_ms = 1000;
constexpr int frames_per_turn = 64;  // One guest's flood must not delay the leases of the others.
constexpr std::uint32_t dhcp_frame_max = 2048;

Time lease_clock() { return std::chrono::steady_clock::now().time_since_epoch(); }

// Accepts the guest's requests to a server, and the replies to it, if they are about its MAC.
std::vector<sock_filter> dhcp_filter(std::uint64_t mac) {
  const auto high = static_cast<std::uint32_t>(mac >> 16);
  const auto low = static_cast<std::uint32_t>(mac & 0xffff);
  constexpr auto direction = static_cast<std::uint32_t>(SKF_AD_OFF + SKF_AD_PKTTYPE);
  return {BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 12),
          BPF_JUMP(BPF_JMP | BPF_JEQ, ETH_P_IP, 0, 16),
          BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 23),
          BPF_JUMP(BPF_JMP | BPF_JEQ, IPPROTO_UDP, 0, 14),
          BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 20),
          BPF_JUMP(BPF_JMP | BPF_JSET, 0x1fff, 12, 0),  // A later fragment has no ports.
          BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, 14),      // The size of the IP header.
          BPF_STMT(BPF_LD | BPF_W | BPF_IND, 50),       // chaddr
          BPF_JUMP(BPF_JMP | BPF_JEQ, high, 0, 9),
          BPF_STMT(BPF_LD | BPF_H | BPF_IND, 54),
          BPF_JUMP(BPF_JMP | BPF_JEQ, low, 0, 7),
          BPF_STMT(BPF_LD | BPF_W | BPF_ABS, direction),
          BPF_JUMP(BPF_JMP | BPF_JEQ, PACKET_OUTGOING, 0, 2),
          BPF_STMT(BPF_LD | BPF_H | BPF_IND, 16),  // The destination port.
          BPF_JUMP(BPF_JMP | BPF_JEQ, 68, 2, 3),
          BPF_STMT(BPF_LD | BPF_H | BPF_IND, 16),
          BPF_JUMP(BPF_JMP | BPF_JEQ, 67, 0, 1),
          BPF_STMT(BPF_RET, dhcp_frame_max),
          BPF_STMT(BPF_RET, 0)};
}

}  // namespace

// Each tap has a socket of its own, so that a guest can overflow only its own buffer.
struct LeaseWatch::Tap {
  BridgePort port;
  unsigned index = 0;
  std::string cidr;
  bool may_probe = true;
  std::vector<std::string> own_macs;  // The MAC addresses of all interfaces of the tap's VM.
  UniqueFd socket;
  LeaseTracker tracker;

  void read_frames() {
    for (int count = 0; count < frames_per_turn; ++count) {
      const std::optional<Frame> frame = receive_frame(socket);
      if (!frame) break;
      frame->is_outgoing ? tracker.handle_dhcp_reply(frame->bytes, lease_clock())
                         : tracker.handle_dhcp_request(frame->bytes);
    }
    // A flood could hide the release of the lease.
    tpacket_stats counts{};
    socklen_t size = sizeof counts;
    ::getsockopt(socket.get(), SOL_PACKET, PACKET_STATISTICS, &counts, &size);
    if (counts.tp_drops > 0) tracker.end();
  }

  // The frame passes no filter, and the socket does not receive it. A server on this host leaves
  // the UDP checksum to the device, so it is removed.
  void relay(std::string frame) const {
    if (frame.size() <= ETH_HLEN) return;
    const std::size_t checksum = ETH_HLEN + static_cast<std::size_t>(frame[ETH_HLEN] & 0xf) * 4 + 6;
    if (frame.size() < checksum + 2) return;
    frame[checksum] = frame[checksum + 1] = 0;
    ::send(socket.get(), frame.data(), frame.size(), 0);  // The guest repeats its request.
  }
};

LeaseWatch::LeaseWatch(std::string file, std::function<void(const Leases&)> changed)
    : file_(std::move(file)),
      changed_(std::move(changed)),
      written_(file_text(file_)),
      wakeup_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {
  std::istringstream in(written_);
  std::string name;
  for (Stored stored;
       in >> name >> stored.index >> stored.mac >> stored.lease.address >> stored.lease.seconds;)
    stored_[name] = stored;
  publish();
}

LeaseWatch::~LeaseWatch() {
  {
    const std::lock_guard lock(mutex_);
    stops_ = true;
  }
  ::eventfd_write(wakeup_.get(), 1);
  if (thread_.joinable()) thread_.join();
}

void LeaseWatch::watch(const BridgePort& port, const NetworkConfig& network,
                       const std::vector<std::string>& own_macs, const Lease& known) {
  {
    const std::lock_guard lock(mutex_);
    (void)held_replies_.open(dhcp_log_group);  // state() reports a failure.
    const unsigned index = ::if_nametoindex(port.interface.c_str());
    std::shared_ptr<Tap> tap = value_or(taps_, port.interface);
    // The network's addresses are not those of another VLAN on its bridge.
    const std::string cidr =
        port.vlan == network.vlan && !is_ipv6(network.cidr) ? network.cidr : "";
    const LeaseRules rules{port.mac, network.dhcp_servers, cidr, network.gateway};
    if (tap && tap->index == index) {  // The network may have been changed.
      tap->cidr = cidr;
      tap->may_probe = network.probe;
      tap->tracker.set_rules(rules);
    }
    if (index == 0 || (tap && tap->index == index && known.address.empty())) return;
    if (!tap || tap->index != index) {
      UniqueFd opened =
          open_packet_socket(port.interface, dhcp_filter(parse_mac(port.mac).value_or(0)));
      if (!opened) return;
      tap = taps_[port.interface] = std::make_shared<Tap>(
          Tap{port, index, cidr, network.probe, own_macs, std::move(opened), LeaseTracker(rules)});
      const Stored stored = value_or(stored_, port.interface);
      if (stored.index == index) tap->tracker.adopt(stored.lease, lease_clock());
      stored_.erase(port.interface);
    }
    tap->tracker.adopt(known, lease_clock());
    if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  }
  publish();
  ::eventfd_write(wakeup_.get(), 1);
}

ObservedInterface LeaseWatch::state(const BridgePort& port) const {
  const std::lock_guard lock(mutex_);
  const std::shared_ptr<Tap> tap = value_or(taps_, port.interface);
  if (!tap || tap->port.mac != port.mac) return {port.mac};
  ObservedInterface found = tap->tracker.state();
  if (found.lease.address.empty() && held_replies_.descriptor() < 0) {
    found.problem = fmt::format(
        "its host cannot relay DHCP replies. Load the module nfnetlink_log there, and end any "
        "other program that uses NFLOG group {}",
        dhcp_log_group);
  }
  return found;
}

void LeaseWatch::run() {
  for (bool stops = false; !stops;) {
    std::vector<pollfd> readable{{wakeup_.get(), POLLIN, 0}};
    std::unique_lock lock(mutex_);
    const auto taps = taps_;  // The copy keeps the sockets open.
    readable.push_back({held_replies_.descriptor(), POLLIN, 0});
    lock.unlock();
    for (const auto& [name, tap] : taps) readable.push_back({tap->socket.get(), POLLIN, 0});
    ::poll(readable.data(), readable.size(), expiry_check_ms);
    eventfd_t ignored = 0;
    ::eventfd_read(wakeup_.get(), &ignored);
    lock.lock();
    stops = stops_;
    std::size_t at = 1;
    for (const auto& [name, tap] : taps) {
      if (readable[++at].revents != 0) tap->read_frames();
      tap->tracker.expire(lease_clock());
    }
    std::vector<std::pair<std::shared_ptr<Tap>, std::string>> replies;
    for (PacketLog::Entry& held : held_replies_.receive()) {
      const std::shared_ptr<Tap> tap = value_or(taps_, held.prefix);
      if (!tap) continue;
      tap->read_frames();  // The request must be known first.
      tap->tracker.handle_dhcp_reply(held.frame, lease_clock());
      replies.emplace_back(tap, std::move(held.frame));
    }
    lock.unlock();
    check_new_leases();
    publish();
    for (auto& [tap, frame] : replies) tap->relay(std::move(frame));
    std::this_thread::sleep_for(std::chrono::milliseconds(10));  // Caps a packet flood's CPU use.
  }
}

// A server gives out the address of a system that it does not know, and the lease of any client
// whose ID a guest sends. That system answers for the address, and the guest cannot yet.
void LeaseWatch::check_new_leases() {
  std::vector<std::pair<std::shared_ptr<Tap>, Neighbor>> pending;
  NeighborRequests requests;
  std::unique_lock lock(mutex_);
  for (const auto& [name, tap] : taps_) {
    const std::optional<Lease>& lease = tap->tracker.unchecked();
    if (!lease) continue;
    const Neighbor target{tap->port.bridge, tap->port.vlan, parse_address(lease->address).value()};
    pending.emplace_back(tap, target);
    if (tap->may_probe) requests[target] = unused_arp_sender_addresses(tap->cidr);
  }
  lock.unlock();
  if (pending.empty()) return;
  const NeighborReplies replies = NeighborProbe().ask(requests, 1);
  lock.lock();
  for (const auto& [tap, target] : pending) {
    std::set<std::uint64_t> macs = value_or(replies, target);
    // Another interface of the same guest answers too, if it is on the same link.
    for (const std::string& own : tap->own_macs) macs.erase(parse_mac(own).value_or(0));
    const std::string address = target.address.text();
    const std::string other = !macs.empty() ? print_mac(*macs.begin())
                              : target.vlan == 0 && is_own_address(address) ? "its host"
                                                                            : "";
    tap->tracker.record_conflict_check(address, other, lease_clock());
  }
}

void LeaseWatch::publish() {
  const std::lock_guard publishing(publish_mutex_);
  std::unique_lock lock(mutex_);
  const auto is_gone = [](const std::string& name, unsigned index) {
    return ::if_nametoindex(name.c_str()) != index;
  };
  std::erase_if(taps_,
                [&](const auto& entry) { return is_gone(entry.first, entry.second->index); });
  std::erase_if(stored_,
                [&](const auto& entry) { return is_gone(entry.first, entry.second.index); });
  std::map<std::string, Stored> all = stored_;
  std::map<std::string, ObservedInterface> states;
  for (const auto& [name, tap] : taps_) {
    states[name] = tap->tracker.state();
    all[name] = {tap->index, tap->port.mac, states[name].lease};
  }
  lock.unlock();
  std::string text;
  Leases leases;
  for (const auto& [name, stored] : all) {
    if (stored.lease.address.empty()) continue;
    states.try_emplace(name, ObservedInterface{stored.mac, stored.lease});
    leases[stored.mac] = stored.lease;
    text += fmt::format("{} {} {} {} {}\n", name, stored.index, stored.mac, stored.lease.address,
                        stored.lease.seconds);
  }
  // The filter lets the replies for a lease pass, so the next agent must know it by then.
  if (text != written_ && guarded([&] { write_whole_file(file_, text); }).ok()) written_ = text;
  if (std::exchange(published_, states) != states) changed_(leases);
}

}  // namespace cierzo::bridge
