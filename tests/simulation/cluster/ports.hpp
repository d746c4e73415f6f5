// The switch ports that half work (fault::ImpairPort). They have their own random numbers, so that
// probes do not change a schedule.
#pragma once
#include <map>

#include "agent/proto/codec.hpp"
#include "tests/simulation/cluster/fault.hpp"
#include "tests/simulation/random.hpp"

namespace cierzo::simulation {

class SimulatedPorts {
 public:
  explicit SimulatedPorts(std::uint64_t seed) : random_(seed) {}

  void impair(const fault::ImpairPort& port, Time now) {
    ports_[port.host] = port;
    if (port.mtu > 0) small_segments_from_ = now + std::chrono::seconds(2);
  }
  void repair_all() { ports_.clear(); }

  // Returns whether one packet arrives.
  bool carry_packet(HostId from, HostId to, std::size_t bytes, Time now) {
    for (const auto& [host, port] : ports_) {
      if (host != from && host != to) continue;
      const bool is_silent = port.period > Duration{} && now % port.period < port.silent_for;
      if (is_silent || (port.mtu > 0 && bytes > port.mtu) || random_.chance(port.loss))
        return false;
    }
    return true;
  }

  // Returns whether a message arrives. As with TCP, a lost packet also stalls its connection, for
  // twice as long after each further loss, and at most until the connection is reopened.
  bool carry_message(HostId from, HostId to, const PeerMessage& message, Time now) {
    using namespace std::chrono_literals;
    if (from == to || (!ports_.contains(from) && !ports_.contains(to))) return true;
    Time& stalled_until = stalled_until_[{from, to}];
    if (now < stalled_until) return false;
    const bool has_mtu = now < small_segments_from_;
    const std::size_t bytes = has_mtu ? encode(message).size() : 0;
    Duration stall{};
    while (stall < 1s && !carry_packet(from, to, bytes, now + stall)) stall = 2 * stall + 200ms;
    stalled_until = now + stall;
    return stall == Duration{};
  }

 private:
  Random random_;
  Time small_segments_from_{};  // When the transport has adapted to an MTU.
  std::map<HostId, fault::ImpairPort> ports_;
  std::map<std::pair<HostId, HostId>, Time> stalled_until_;
};

}  // namespace cierzo::simulation
