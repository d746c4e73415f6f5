#include "election/invariants.hpp"

#include <cstdio>
#include <cstdlib>

#include "election/state.hpp"

namespace cierzo::election {

struct Inspection {
  static const Node::State& of(const Node& node) { return *node.state_; }
};

// Returns a description of each violated invariant.
static std::vector<std::string> broken_invariants(const Node& node, Time now) {
  std::vector<std::string> broken;
  const auto& s = Inspection::of(node);
  const auto require = [&](bool holds, const char* message_text) {
    if (!holds) broken.emplace_back(message_text);
  };
  const Record& record = s.record;
  require(record.promised_before <= record.promised, "promised_before is above promised (rule 15)");
  require(!s.has_state() || s.catalog.stamp.term <= record.promised || !s.voter,
          "the catalog's term is above the promise (rule 20)");
  require(!s.grant.held(now) || s.grant.term <= record.promised,
          "the lease grant's term is above the promise (rule 4)");
  require(s.host_lease.term() <= record.last_led,
          "the host lease's term is above last_led (rule 12)");
  require(
      s.host_lease.ordinary_deadline() <= now + record.longest.host_lease + s.timing.leader_lease ||
          s.host_lease.ordinary_deadline() <= s.config.guard_deadline,
      "the deadline is beyond the longest host lease (rule 12)");
  require(!s.candidacy || s.candidacy->term.owner == s.config.self,
          "the candidacy uses another host's term (rule 3)");
  require(!s.voter || s.members.is_member(s.config.self), "a voter is not a member (rule 23)");
  if (s.lead) {
    const Leadership& lead = *s.lead;
    require(s.has_state() && s.voter, "the leader has no vote (rule 22)");
    require(lead.term.owner == s.config.self, "the leader uses another host's term (rule 5)");
    require(lead.term <= record.promised, "the leader's term is above its promise (rule 4)");
    require(!s.grant.held_by_other(s.config.self, now),
            "the leader grants to another host (rule 9)");
    require(lead.committed.stamp <= s.catalog.stamp,
            "the committed catalog is not stored (rule 20)");
    require(s.catalog.stamp.term <= lead.term,
            "the catalog's term is above the leader's (rule 20)");
    require(lead.phase != Phase::ready || lead.committed.stamp.term == lead.term,
            "the leader acts before re-stamping the catalog (rule 5)");
  }
  return broken;
}

void check_invariants(const Node& node, Time now) {
  if (Inspection::of(node).config.mutations.any()) return;
  const std::vector<std::string> broken = broken_invariants(node, now);
  if (broken.empty()) return;
  const auto& s = Inspection::of(node);
  for (const std::string& message_text : broken)
    std::fprintf(stderr, "host %u: invariant violated: %s\n", s.config.self.value,
                 message_text.c_str());
  std::fprintf(stderr, "  promised (%llu,%u), last led (%llu,%u), now %lld ns\n",
               static_cast<unsigned long long>(s.record.promised.counter),
               s.record.promised.owner.value,
               static_cast<unsigned long long>(s.record.last_led.counter),
               s.record.last_led.owner.value, static_cast<long long>(now.count()));
  std::abort();
}

}  // namespace cierzo::election
