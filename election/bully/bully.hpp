// One round of the bully algorithm's challenge, and the decision whether the candidate may proceed
// (rule 2: challenge and pre-vote; rule 3: becoming a candidate; rule 6: stalled candidates). These
// are pure functions; Node sends the messages.
#pragma once
#include <map>

#include "election/membership/members.hpp"
#include "election/message.hpp"

namespace cierzo::election {

// A candidate's timeouts. They grow with the measured round trip, to suit slow networks.
class ElectionTimeouts {
 public:
  void record_round_trip(Duration round_trip, const Timing& timing);
  // The wait for an Answer. (rule 3: becoming a candidate)
  Duration answer_timeout(const Timing& timing) const;
  // How long to wait for the Coordinator of a candidate with a lower ID. It grows with this host's
  // failed candidacies, so that two candidates cannot keep colliding. (rule 6: stalled candidates)
  Duration coordinator_timeout(const Timing& timing, int failures) const;
  Duration round_timeout(const Timing& timing) const;  // The wait before Election is resent.

 private:
  Duration round_trip_{};
};

struct Round {
  Time at{};  // The start time, which also identifies the round in messages.
  std::map<HostId, AnswerKind> answers;
};

struct RoundContext {
  const Members& members;
  HostId self;
  // The leader whose grant expired. The round does not wait for it. (rule 3: becoming a candidate)
  HostId just_expired;
  // When each lower ID began to stand in this election. (rule 6: stalled candidates)
  const std::map<HostId, Time>& stood;
  const Timing& timing;
  const ElectionTimeouts& timeouts;
  int failures = 0;  // This host's failed candidacies since the last leader.
};

// Whether this host may become a candidate (`go`). If not, `again` is the time of the next
// decision, unless a message arrives first.
struct RoundDecision {
  bool go = false;
  Time again = Time::max();
};
RoundDecision decide_candidacy(const Round& round, const RoundContext& context, Time now);

}  // namespace cierzo::election
