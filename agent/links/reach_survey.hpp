// Finds out for the leader which agents each voter reaches. Main loop only.
// (rule 36: leader handover)
//
//   leader --question--> voters --ping--> the hosts in question
//   only after a pong:   voter  --ping--> all other hosts;   voter --answer--> leader
#pragma once
#include <map>
#include <set>

#include "agent/proto/peer_sender.hpp"
#include "election/node.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class ReachSurvey {
 public:
  // All references outlive this.
  ReachSurvey(Executor& executor, const election::Node& node, PeerSender& peers, HostId self)
      : executor_(executor), node_(node), peers_(peers), self_(self) {}

  // Pings the hosts, and asks the other voters to do so.
  void ask(const std::set<HostId>& hosts);
  // A voter that is not `fit_to_lead` ignores questions.
  void received(HostId from, const ReachMessage& message, bool fit_to_lead);
  // Pings the voters, and returns whether those that have recently answered form a quorum.
  [[nodiscard]] bool probe_quorum_of_others();

  // Returns this host, and the hosts that have answered one of its recent pings.
  [[nodiscard]] std::set<HostId> reached() const;
  // Returns reached() of each voter that has answered a recent question.
  [[nodiscard]] std::map<HostId, std::set<HostId>> answers() const;

 private:
  void ping(HostId host);
  void survey_all_hosts();

  Executor& executor_;
  const election::Node& node_;
  PeerSender& peers_;
  const HostId self_;
  std::map<HostId, Time> reached_at_;  // When the last answered ping was sent.
  std::map<HostId, ReachMessage> answers_;
  ReachMessage question_;  // The last one received.
  HostId asker_;
  bool is_surveying_ = false;
};

}  // namespace cierzo
