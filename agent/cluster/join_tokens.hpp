// How hosts come into the cluster by a token (agentctl host invite, agentctl host join), judged by
// the leader. Pure.
//
// A token holds the secret half of a key pair; the public half is in the catalog, as an invitation.
// Whoever has the secret may say one thing to any voter: let this host in (join_listener.hpp). The
// first machine that does takes the invitation for itself; that is stored before anything else is
// done, so a second one is refused whatever happens meanwhile, and the first may ask again and
// again until it has heard the answer.
#pragma once
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/token.hpp"
#include "election/catalog/catalog.hpp"
#include "election/membership/members.hpp"

namespace cierzo {

namespace api {
class JoinRequest;
}  // namespace api

inline constexpr std::size_t invitations_max = 64;  // Open at once.
inline constexpr std::uint32_t invitation_seconds_max = 7 * 24 * 3600;

// The catalog's entry of an invitation, by the public half of its key: "invitation/KEY".
[[nodiscard]] std::string invitation_key(const std::string& public_key);

// Those that have not expired, and those that have or cannot be read, by their public keys.
struct Invitations {
  std::set<std::string> open, expired;
};
[[nodiscard]] Invitations invitations(const election::Catalog& catalog, std::int64_t now);

// What is to be done next for a host that asks to be let in. Each step is stored, and then it is
// judged again.
struct JoinDecision {
  enum class Step {
    refuse,
    take,    // Write down that the invitation is this machine's.
    add,     // Make it a member.
    finish,  // Write down that it is one.
    answer
  };
  Step step = Step::refuse;
  Invitation invitation;            // As it is to be stored: take, finish.
  HostId id;                        // Of the host: add, finish, answer.
  std::vector<std::string> errors;  // refuse
  std::string next;                 // What to do about them.
};
[[nodiscard]] JoinDecision decide_join(const api::JoinRequest& request,
                                       const election::Catalog& catalog,
                                       const election::Members& members, std::int64_t now);

// A host that was let in by a token gets a vote when the number of voters can grow: "vote/ID", with
// its key. An administrator who takes its vote ends that.
[[nodiscard]] std::string vote_key(HostId host);
inline constexpr const char* vote_prefix = "vote/";

// How many should vote in a cluster of so many hosts: all, up to 7, but an odd number.
[[nodiscard]] std::size_t recommended_voters(std::size_t hosts);

// Who is to vote next, of those that wait for it and answer; none: nobody now. An even number of
// voters survives no more than one less does, so it is only passed through.
[[nodiscard]] std::optional<HostId> next_vote(const election::Members& members,
                                              const std::set<HostId>& waiting);

}  // namespace cierzo
