// A host that joins with a token starts without a vote and may leave a request for one in the
// catalog (agent/cluster/join_tokens.hpp). This controller grants the requests, one at a time.
// A host that still waits takes over a vote of a zone that has too many.
#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "agent/cluster/join_tokens.hpp"
#include "agent/cluster/zones.hpp"
#include "agent/leader/controllers/controllers.hpp"

namespace cierzo {
namespace {

constexpr Duration promotion_retry = std::chrono::seconds(5);

class VoterPromotionController final : public Controller {
 public:
  VoterPromotionController(const ControllerContext& context, Time& not_before)
      : context_(context), not_before_(not_before) {}

  void tick() override {
    const election::Node& node = context_.node;
    if (context_.catalog.is_writing() || !node.is_ready_to_lead(context_.now())) return;
    if (context_.now() < not_before_) return;
    std::set<HostId> candidates;
    std::vector<election::CatalogChange> obsolete;
    for (const CatalogEntry& entry : entries_under(node.committed(), vote_prefix)) {
      const auto& all = node.members().all();
      const auto host = std::find_if(all.begin(), all.end(), [&](const election::Member& member) {
        return vote_key(member.id) == entry.key && member.key == entry.value;
      });
      if (host == all.end() || host->voter) {
        obsolete.push_back({entry.key, std::nullopt});
      } else if (is_online(host->id)) {
        candidates.insert(host->id);
      }
    }
    if (auto members = next_members(candidates)) {
      change(std::move(*members));
    } else if (!obsolete.empty()) {
      context_.catalog.write(std::move(obsolete), {});
    }
  }

 private:
  [[nodiscard]] bool is_online(HostId host) const {
    const election::HostStatus status = context_.node.host(host, context_.now());
    return status.seen && status.liveness == election::Liveness::online &&
           !status.has_fencing_record;
  }

  [[nodiscard]] std::optional<std::vector<election::Member>> next_members(
      const std::set<HostId>& candidates) const {
    const election::Members& members = context_.node.members();
    if (const auto next = next_vote(members, candidates)) {
      std::vector<election::Member> all = members.all();
      for (election::Member& member : all) member.voter = member.voter || member.id == *next;
      return all;
    }
    const HostId self = context_.node.term().owner;
    const auto is_away = [&](HostId voter) { return voter != self && !is_online(voter); };
    if (candidates.empty() || members.is_changing_voters() ||
        std::ranges::any_of(members.voters(), is_away))
      return std::nullopt;
    return move_vote(members.all(), candidates, self);
  }

  void change(std::vector<election::Member> members) {
    not_before_ = context_.now() + promotion_retry;
    // The outcome may arrive after the term has ended, so this must not capture the controller.
    const auto done = [&context = context_, &not_before = not_before_](WriteOutcome outcome,
                                                                       const std::string&) {
      if (outcome == WriteOutcome::committed) not_before = context.now();
    };
    context_.catalog.change_members(std::move(members), HostId{}, done);
  }

  const ControllerContext& context_;
  Time& not_before_;
};

}  // namespace

std::unique_ptr<Controller> make_voter_promotion_controller(const ControllerContext& context,
                                                            Time& not_before) {
  return std::make_unique<VoterPromotionController>(context, not_before);
}

}  // namespace cierzo
