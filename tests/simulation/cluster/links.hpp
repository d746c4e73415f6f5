// The redundant links of a simulated cluster. A link fails silently: the hosts notice a failure or
// a repair only after `detection`, which is longer than a host lease.
#pragma once
#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "resources/common/ids.hpp"

namespace cierzo::simulation {

class SimulatedLinks {
 public:
  static constexpr Duration detection = std::chrono::milliseconds(2700);

  // Breaks or repairs the cable of a host, or with HostId{} the switch of the link. With
  // `incoming_only`, the host can still send.
  void set_failed(HostId host, std::uint32_t link, bool is, Time now, bool incoming_only = false) {
    State& state = states_[{host, link}];
    if (state.failed == is) return;
    state = {is, has_failed(state, now - detection), now, is ? incoming_only : state.incoming_only};
  }
  void repair_all(Time now) {
    for (const auto& [place, state] : states_) set_failed(place.first, place.second, false, now);
  }

  [[nodiscard]] bool works(HostId from, HostId to, std::uint32_t link, Time at) const {
    for (const HostId host : {HostId{}, from, to}) {
      const auto found = states_.find({host, link});
      if (found == states_.end() || (found->second.incoming_only && host == from)) continue;
      if (has_failed(found->second, at)) return false;
    }
    return true;
  }
  [[nodiscard]] bool seems_up(HostId from, HostId to, std::uint32_t link, Time now) const {
    return works(from, to, link, now - detection);
  }

  // A host has the address "node2" on link 0. With several links, it has "192.168.LINK.2".
  static std::string address(HostId host, std::uint32_t link) {
    return "192.168." + std::to_string(link) + "." + std::to_string(host.value);
  }
  static std::pair<HostId, std::uint32_t> parse(const std::string& text) {
    const auto number = [&text](std::size_t at) {
      return static_cast<std::uint32_t>(std::stoul(text.substr(at)));
    };
    if (text.starts_with("node")) return {HostId{number(4)}, 0};
    return {HostId{number(text.rfind('.') + 1)}, number(8)};
  }

 private:
  struct State {
    bool failed = false, failed_before = false;
    Time since{};
    bool incoming_only = false;
  };
  static bool has_failed(const State& state, Time at) {
    return at >= state.since ? state.failed : state.failed_before;
  }

  std::map<std::pair<HostId, std::uint32_t>, State> states_;
};

}  // namespace cierzo::simulation
