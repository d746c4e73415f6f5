// Sends this host's report to the leader when it has changed. The report's digest also goes out
// with each heartbeat acknowledgment, so that the leader notices a lost report. Main loop only.
#pragma once
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "agent/cluster/election_driver.hpp"
#include "agent/proto/peer_sender.hpp"
#include "agent/worker/worker.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class ReportPublisher {
 public:
  ReportPublisher(const Executor& executor, ElectionDriver& election, const Worker& worker,
                  PeerSender& peers, std::function<std::int64_t()> wall_seconds)
      : executor_(executor),
        election_(election),
        worker_(worker),
        peers_(peers),
        wall_seconds_(std::move(wall_seconds)) {}

  // Both functions update the digest and send the report to the current leader, if there is one.
  void publish() { update(true); }
  void publish_if_changed() { update(false); }
  // Builds the report only if the term or the epoch of the host lease has changed, so it is cheap.
  void publish_if_lease_changed();
  // Keeps the leader's copy of this host's wall clock current. Call it about twice a second.
  void publish_if_clock_changed();
  // The members of Report that describe the agent itself.
  struct AgentHealth {
    std::string certificate_problem, safe_mode, crashed_for;
    bool crashed_despite_quarantine = false;
    std::string console_url{}, http_problem{};
    bool operator==(const AgentHealth&) const = default;
  };
  // Publishes a change.
  void set_health(const AgentHealth& health);
  [[nodiscard]] const AgentHealth& health() const { return health_; }

  void send_to(HostId leader) { peers_.send(leader, next_report()); }
  // Returns the report that send_to() would send, for a caller that delivers it itself.
  [[nodiscard]] Report next_report() { return with_number_and_time(current_report()); }
  [[nodiscard]] const std::string& digest() const { return digest_; }

 private:
  void update(bool even_if_unchanged);
  [[nodiscard]] Report current_report() const;
  [[nodiscard]] Report with_number_and_time(Report report);

  const Executor& executor_;
  ElectionDriver& election_;
  const Worker& worker_;
  PeerSender& peers_;
  const std::function<std::int64_t()> wall_seconds_;
  std::uint64_t sent_ = 0;  // The number of the last report.
  Time sent_at_{};
  std::int64_t sent_wall_seconds_ = 0;
  AgentHealth health_;
  // The next three members have their values from the last update.
  std::string digest_;
  Term lease_term_;
  std::uint64_t lease_epoch_ = 0;
};

}  // namespace cierzo
