// The leader's decisions on hosts that join with a token (`agentctl host invite`, `host join`).
// Pure.
//
// A token contains a secret key, and the catalog stores the public key as an invitation. The token
// only allows a join request to a voter (join_listener.hpp). The first host that uses it claims the
// invitation. The claim is stored before any other step, so a second host is always refused, and
// the first host can safely repeat its request.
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

inline constexpr std::size_t invitations_max = 64;  // The limit on open invitations.
inline constexpr std::uint32_t invitation_seconds_max = 7 * 24 * 3600;

// Returns the catalog key "invitation/KEY".
[[nodiscard]] std::string invitation_key(const std::string& public_key);

// The public keys of the invitations. An unreadable invitation counts as expired.
struct Invitations {
  std::set<std::string> open, expired;
};
[[nodiscard]] Invitations invitations(const election::Catalog& catalog, std::int64_t now);

// The next step for a join request. The caller stores the step and calls decide_join() again.
struct JoinDecision {
  enum class Step {
    refuse,
    take,    // Record that this host has claimed the invitation.
    add,     // Add the host to the members.
    finish,  // Record that the host has joined.
    answer
  };
  Step step = Step::refuse;
  Invitation invitation;            // The value to store for `take` and `finish`.
  HostId id;                        // The host's ID, for `add`, `finish` and `answer`.
  std::vector<std::string> errors;  // The reasons for `refuse`.
  std::string next;                 // How to fix the errors.
};
[[nodiscard]] JoinDecision decide_join(const api::JoinRequest& request,
                                       const election::Catalog& catalog,
                                       const election::Members& members, std::int64_t now);

// Returns the catalog key "vote/ID", whose value is the host's public key. The entry asks to make a
// joined host a voter when the number of voters can grow. An administrator's `--voter no` ends it.
[[nodiscard]] std::string vote_key(HostId host);
inline constexpr const char* vote_prefix = "vote/";

// Returns the largest odd number that is at most `hosts` and at most 7.
[[nodiscard]] std::size_t recommended_voters(std::size_t hosts);

// Returns the next host to promote among the reachable `waiting` ones, if any. A promotion begins
// only if it can lead to an odd number, because an even number tolerates no more failures.
// More than three voters are not worth making quorum depend on one zone.
[[nodiscard]] std::optional<HostId> next_vote(const election::Members& members,
                                              const std::set<HostId>& waiting);

}  // namespace cierzo
