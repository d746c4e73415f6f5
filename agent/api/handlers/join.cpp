// Letting hosts in by a token, on the leader: `agentctl host invite` and what `agentctl host join`
// leads to. What may be done is in join_tokens.hpp.
#include <utility>

#include "agent/api/router.hpp"
#include "agent/cluster/join_tokens.hpp"
#include "agent/cluster/membership.hpp"
#include "agent/config/config.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/proto/json.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration join_poll_interval =
    50ms;  // Between two looks whether another change has been stored.

std::vector<api::MemberRow> rows(const election::Members& members) {
  std::vector<api::MemberRow> all;
  for (const election::Member& member : members.all()) {
    if (member.leaving) continue;
    api::MemberRow& row = all.emplace_back();
    row.set_id(member.id.value);
    row.set_name(member.name);
    row.set_address(member.address);
    row.set_key(member.key);
    row.set_voter(member.voter);
    row.set_witness(member.witness);
  }
  return all;
}

std::string expiry(std::int64_t seconds) {
  return wall_clock(std::chrono::system_clock::time_point(std::chrono::seconds(seconds)));
}

// What ended a step before its time; nothing of the step may be taken for done.
api::ApiResponse unfinished(WriteOutcome outcome, const std::string& why) {
  if (outcome == WriteOutcome::unknown) return api::outcome_unknown(why);
  return api::no_leader(why);
}

}  // namespace

void Requests::invite(const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::InviteRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const auto& request = std::get<api::InviteRequest>(parsed);
  if (request.revoke()) return take_back(request.name(), answer);
  std::vector<std::string> mistakes;
  if (const auto mistake = key_error(request.key())) mistakes.push_back("key: " + *mistake);
  if (!request.name().empty() && !is_name(request.name())) {
    mistakes.emplace_back("name: must be letters, digits, '.', '-' and '_', 63 at most");
  }
  if (request.seconds() == 0 || request.seconds() > invitation_seconds_most) {
    mistakes.emplace_back("how long it is good for: must be from 1 second to 7 days");
  }
  const election::Members members = hooks_.members();
  for (const election::Member& member : members.all()) {
    if (!request.name().empty() && member.name == request.name()) {
      mistakes.push_back("there is a host " + request.name() + " already");
    }
  }
  const std::int64_t now = hooks_.wall_seconds();
  const Invitations known = invitations(hooks_.committed(), now);
  if (known.open.size() >= invitations_most) {
    mistakes.push_back(std::to_string(invitations_most) +
                       " invitations are open: wait until one has expired");
  }
  if (!mistakes.empty()) return answer(api::refused("nobody was invited", std::move(mistakes)));
  api::InviteView view;
  const Invitation invitation{now + request.seconds(), request.name(), {}, false};
  view.set_expires(expiry(invitation.expires));
  // Voters keep the catalog, so they know whom to let in.
  for (api::MemberRow& row : rows(members)) {
    if (row.voter()) *view.add_members() = std::move(row);
  }
  std::vector<election::CatalogChange> changes = {
      {invitation_key(request.key()), encode_invitation(invitation)}};
  for (const std::string& key : known.over) changes.push_back({invitation_key(key), std::nullopt});
  hooks_.write(std::move(changes),
               [text = api::to_json(view), answer](WriteOutcome outcome, const std::string& why) {
                 if (outcome != WriteOutcome::committed) return answer(unfinished(outcome, why));
                 answer({200, text});
               });
}

// One that a machine has taken is left: it may be a host by now.
void Requests::take_back(const std::string& name, const api::Answer& answer) {
  const election::Catalog& catalog = hooks_.committed();
  api::InviteView view;
  std::vector<election::CatalogChange> changes;
  for (const std::string& key : invitations(catalog, hooks_.wall_seconds()).open) {
    const auto open = decode_invitation(catalog.entries.at(invitation_key(key)));
    if (!open || !open->key.empty() || (!name.empty() && open->name != name)) continue;
    view.add_revoked("for " + (open->name.empty() ? "any host" : open->name) + ", good until " +
                     expiry(open->expires));
    changes.push_back({invitation_key(key), std::nullopt});
  }
  const std::string text = api::to_json(view);
  if (changes.empty()) return answer({200, text});
  hooks_.write(std::move(changes), [text, answer](WriteOutcome outcome, const std::string& why) {
    if (outcome != WriteOutcome::committed) return answer(unfinished(outcome, why));
    answer({200, text});
  });
}

void Requests::join(const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::JoinRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  let_in(std::get<api::JoinRequest>(parsed), answer);
}

// One step at a time, each judged on what is stored.
void Requests::let_in(const api::JoinRequest& request, const api::Answer& answer) {
  if (hooks_.leader() == nullptr) return answer(api::no_leader(hooks_.who_is_missing()));
  if (hooks_.writing()) {
    return executor_.after(join_poll_interval,
                           [this, request, answer] { let_in(request, answer); });
  }
  JoinJudged judged =
      judge_join(request, hooks_.committed(), hooks_.members(), hooks_.wall_seconds());
  const WriteDone next = [this, request, answer](WriteOutcome outcome, const std::string& why) {
    if (outcome != WriteOutcome::committed) return answer(unfinished(outcome, why));
    let_in(request, answer);
  };
  std::vector<election::CatalogChange> changes = {
      {invitation_key(request.invitation()), encode_invitation(judged.invitation)}};
  switch (judged.step) {
    case JoinJudged::Step::refuse:
      return answer(
          api::refused("this host was not let in", std::move(judged.mistakes), judged.next));
    case JoinJudged::Step::take:
      return hooks_.write(std::move(changes), next);
    case JoinJudged::Step::add: {
      std::vector<election::Member> members = hooks_.members().all();
      members.push_back(
          {judged.id, request.name(), false, false, request.address(), request.key()});
      return hooks_.change_members(std::move(members), HostId{}, next);
    }
    case JoinJudged::Step::finish:
      changes.push_back({vote_key(judged.id), request.key()});
      return hooks_.write(std::move(changes), next);
    case JoinJudged::Step::answer: {
      api::JoinView view = hooks_.cluster_settings();
      view.set_id(judged.id.value);
      api::append(*view.mutable_members(), rows(hooks_.members()));
      return answer({200, api::to_json(view)});
    }
  }
}

}  // namespace cierzo
