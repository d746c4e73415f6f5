// The network between agents, with the state of its redundant links. Link N connects two hosts if
// both have an address at position N.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "agent/proto/peer_sender.hpp"

namespace cierzo {

// This host's view of its links to one peer.
struct PeerLinks {
  HostId host;
  std::vector<bool> up{};  // By link. Empty while an on-demand connection is not in use.
};

// Returns `preferred` if that link is up, or else the first link that is up, or else 0.
[[nodiscard]] inline std::uint32_t choose_link(const std::vector<bool>& up,
                                               std::uint32_t preferred) {
  if (preferred < up.size() && up[preferred]) return preferred;
  for (std::uint32_t link = 0; link < up.size(); ++link) {
    if (up[link]) return link;
  }
  return 0;
}

// Main loop only.
class LinkNetwork : public PeerSender {
 public:
  [[nodiscard]] virtual std::vector<PeerLinks> peer_links() const { return {}; }

  // Opens the connection to `host` if it is on demand and has several links. Returns the time until
  // peer_links() shows which of them work, which is usually zero. See topology.hpp.
  virtual Duration discover_links(HostId /*host*/) { return {}; }

  // Sends a round of probes to `host`, which its kernel answers.
  virtual void send_probes(HostId /*host*/, std::uint32_t /*link*/, ProbeCount /*count*/) {}
  // Returns the result of the last round, or nothing if that could not be sent.
  [[nodiscard]] virtual std::optional<ProbeRound> collect_probes(HostId /*host*/) { return {}; }

  // Finds out whether the agent that has the key of `host` accepts a connection at `address`. Calls
  // `done` once, within address_test_timeout and a little more.
  virtual void test_address(HostId /*host*/, const std::string& /*address*/,
                            std::function<void(bool reached)> done) {
    done(false);
  }
};

inline constexpr Duration address_test_timeout = std::chrono::seconds(2);

}  // namespace cierzo
