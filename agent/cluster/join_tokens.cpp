#include "agent/cluster/join_tokens.hpp"

#include <algorithm>

#include "agent/cluster/catalog_view.hpp"
#include "agent/cluster/membership.hpp"
#include "agent/cluster/zones.hpp"
#include "agent/config/address.hpp"
#include "agent/config/config.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/proto/api.pb.h"
#include "resources/common/lookup.hpp"
#include "resources/common/shell.hpp"
#include "resources/common/socket_address.hpp"

namespace cierzo {
namespace {

constexpr const char* invitation_prefix = "invitation/";
constexpr const char* invite_again = "create a new token on a cluster member: agentctl host invite";

JoinDecision refuse(const std::string& why, const std::string& next) {
  JoinDecision decision;
  decision.errors.push_back(why);
  decision.next = next;
  return decision;
}

// Returns a refusal if the request's name, key or address is invalid or already in use.
std::optional<JoinDecision> check_request(const api::JoinRequest& request,
                                          const Invitation& invitation,
                                          const election::Members& members) {
  if (!is_name(request.name())) {
    return refuse("name: must have at most 63 letters, digits, '.', '-' and '_'",
                  "choose a valid name: agentctl host join --name NAME");
  }
  if (!invitation.name.empty() && request.name() != invitation.name) {
    return refuse("the token is for a host named " + invitation.name + ", not " + request.name(),
                  "use that name: agentctl host join --name " + invitation.name);
  }
  if (const auto problem = key_error(request.key())) {
    return refuse("key: " + *problem, "create a valid key: agentctl keygen");
  }
  if (const auto problem = zone_error(request.zone(), members.all()))
    return refuse(*problem, "choose a valid zone: agentctl host join --zone ZONE");
  const auto endpoint = endpoint_of(request.address());
  if (!endpoint || is_wildcard_address(host_of(*endpoint))) {
    return refuse("address: '" + request.address() + "' is not a valid address",
                  "give this host's address: agentctl host join --address ADDRESS[:PORT]");
  }
  if (has_redundant_links(members.all()) && has_dns_name(request.address())) {
    return refuse("address: " + dns_name_error(request.address()),
                  "give this host's address: agentctl host join --address ADDRESS[:PORT]");
  }
  for (const election::Member& member : members.all()) {
    if (member.name == request.name()) {
      return refuse("a host named " + member.name + " already exists",
                    "choose another name with `agentctl host join --name NAME`. To replace that "
                    "host instead, run this on a cluster member, and then join again: agentctl "
                    "host replace " +
                        member.name + " --key " + shell_quote(request.key()) +
                        (endpoint_of(member.address) == endpoint
                             ? ""
                             : " --address " + shell_quote(request.address())));
    }
    for (const std::string& address : member.addresses()) {
      if (endpoint_of(address) != endpoint) continue;
      return refuse(request.address() + " is already the address of " + member.name,
                    "give this host's address: agentctl host join --address ADDRESS[:PORT]");
    }
  }
  return std::nullopt;
}

}  // namespace

std::string invitation_key(const std::string& public_key) { return invitation_prefix + public_key; }

Invitations invitations(const election::Catalog& catalog, std::int64_t now) {
  Invitations found;
  for (const CatalogEntry& entry : entries_under(catalog, invitation_prefix)) {
    const auto invitation = decode_invitation(entry.value);
    auto& keys = invitation && invitation->expires > now ? found.open : found.expired;
    keys.insert(entry.name);
  }
  return found;
}

JoinDecision decide_join(const api::JoinRequest& request, const election::Catalog& catalog,
                         const election::Members& members, std::int64_t now) {
  const auto entry = catalog.entries.find(invitation_key(request.invitation()));
  const auto stored =
      entry == catalog.entries.end() ? std::nullopt : decode_invitation(entry->second);
  if (!stored || stored->expires <= now) {
    return refuse("the token has expired or is unknown", invite_again);
  }
  if (!stored->key.empty() && stored->key != request.key()) {
    return refuse("the token was already used by another host", invite_again);
  }
  const election::FormatLevels levels{request.lowest_format_level(),
                                      request.highest_format_level()};
  if (const auto level = election::format_level(catalog);
      levels.highest != 0 && !levels.supports(level)) {
    return refuse(election::explain_unsupported_level(level, levels),
                  "then join again with the same token");
  }
  JoinDecision decision;
  decision.invitation = *stored;
  for (const election::Member& member : members.all()) {
    decision.id = std::max(decision.id, HostId{member.id.value + 1});
  }
  const auto same =
      std::find_if(members.all().begin(), members.all().end(), [&](const election::Member& member) {
        return member.key == request.key() && !member.leaving;
      });
  if (same != members.all().end()) {
    if (same->name != request.name()) {
      return refuse("this host is already a cluster member, named " + same->name,
                    "use that name: agentctl host join --name " + same->name);
    }
    decision.id = same->id;
    decision.step = stored->done ? JoinDecision::Step::answer : JoinDecision::Step::finish;
    decision.invitation.key = request.key();
    decision.invitation.done = true;
    return decision;
  }
  if (stored->done)
    return refuse("this host was removed from the cluster after it used the token", invite_again);
  if (auto refused = check_request(request, *stored, members)) return std::move(*refused);
  decision.step = stored->key.empty() ? JoinDecision::Step::take : JoinDecision::Step::add;
  decision.invitation.key = request.key();
  return decision;
}

std::string vote_key(HostId host) { return vote_prefix + std::to_string(host.value); }

std::size_t recommended_voters(std::size_t hosts) {
  const std::size_t most = std::min(hosts, voters_max);
  return most % 2 == 0 && most > 0 ? most - 1 : most;
}

std::optional<HostId> next_vote(const election::Members& members, const std::set<HostId>& waiting) {
  const std::size_t voters = members.present_voters().size();
  const std::size_t needed = voters % 2 == 0 ? 1 : 2;  // To reach an odd number again.
  if (members.is_changing_voters() || voters >= recommended_voters(members.all().size()))
    return std::nullopt;
  if (waiting.size() < needed) return std::nullopt;
  std::vector<election::Member> after = members.all();
  for (std::set<HostId> left = waiting; left.size() + needed > waiting.size();) {
    const HostId next = choose_voter(after, left);
    find_by(after, &election::Member::id, next)->voter = true;
    left.erase(next);
  }
  if (find_zone_with_quorum(members.all()).empty() && !find_zone_with_quorum(after).empty() &&
      voters > 2)
    return std::nullopt;
  return choose_voter(members.all(), waiting);
}

}  // namespace cierzo
