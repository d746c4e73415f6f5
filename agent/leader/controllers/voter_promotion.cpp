// A host that joins with a token starts without a vote and may leave a request for one in the
// catalog (agent/cluster/join_tokens.hpp). This controller grants the requests, one at a time.
#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "agent/cluster/join_tokens.hpp"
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
    if (context_.catalog.is_writing() || !node.ready(context_.now())) return;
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
      } else {
        const election::HostStatus status = node.host(host->id, context_.now());
        const bool online = status.seen && status.liveness == election::Liveness::online;
        if (online && !status.has_fencing_record) candidates.insert(host->id);
      }
    }
    if (const auto next = next_vote(node.members(), candidates)) {
      promote(*next);
    } else if (!obsolete.empty()) {
      context_.catalog.write(std::move(obsolete), {});
    }
  }

 private:
  void promote(HostId host) {
    not_before_ = context_.now() + promotion_retry;
    std::vector<election::Member> members = context_.node.members().all();
    for (election::Member& member : members) member.voter = member.voter || member.id == host;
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
