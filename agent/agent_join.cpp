// Hosts that come by a token: whom the door lets speak, who gets a vote, and what a new host's
// configuration is told. (join_tokens.hpp)
#include <algorithm>

#include "agent/agent.hpp"
#include "agent/cluster/join_tokens.hpp"
#include "agent/cluster/timing.hpp"
#include "agent/config/keys.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration vote_again = 5s;  // After a vote that could not be given.
constexpr double usual_brake = 0.5;  // Config's own defaults are not said.

}  // namespace

// By what this host has stored: the leader judges anew.
void Agent::tell_invited() {
  if (!seams_.invited) return;
  std::set<std::string> open = invitations(node_.local_view(), wall_seconds()).open;
  if (open == invited_) return;
  invited_ = std::move(open);
  seams_.invited(invited_);
}

// One change at a time, when nothing else is being stored; the next one when it is done.
void Agent::give_votes() {
  if (!writes_.empty() || !node_.ready(now()) || now() < next_vote_) return;
  const auto& entries = node_.committed().entries;
  std::set<HostId> waiting;
  std::vector<election::CatalogChange> settled;
  for (auto entry = entries.lower_bound(vote_prefix);
       entry != entries.end() && entry->first.starts_with(vote_prefix); ++entry) {
    const auto& all = node_.members().all();
    const auto host = std::find_if(all.begin(), all.end(), [&](const election::Member& member) {
      return vote_key(member.id) == entry->first && member.key == entry->second;
    });
    if (host == all.end() || host->voter) {
      settled.push_back({entry->first, std::nullopt});
    } else {
      const election::HostStatus status = node_.host(host->id, now());
      const bool alive = status.heard && status.liveness == election::Liveness::alive;
      if (alive && !status.marked) waiting.insert(host->id);
    }
  }
  const auto next = next_vote(node_.members(), waiting);
  if (next) {
    next_vote_ = now() + vote_again;
    std::vector<election::Member> members = node_.members().all();
    for (election::Member& member : members) member.voter = member.voter || member.id == *next;
    change_members(std::move(members), HostId{}, [this](WriteOutcome outcome, const std::string&) {
      if (outcome == WriteOutcome::committed) next_vote_ = now();
    });
  } else if (!settled.empty()) {
    write(std::move(settled), [](WriteOutcome, const std::string&) {});
  }
}

// Timing is the catalog's; in the file it is what a new site would begin with, and what
// `agentd --check` shows.
api::JoinView Agent::cluster_settings() const {
  api::JoinView view;
  for (const NetworkConfig& network : config_.networks) {
    view.networks.push_back(
        {network.name, network.cidr, network.bridge, network.gateway, network.dns});
  }
  const auto in_force = timing_rows(node_.timing()),
             usual = timing_rows(election::default_timing());
  for (std::size_t i = 0; i < in_force.size(); ++i) {
    if (in_force[i].value == usual[i].value) continue;
    view.settings.push_back({"timing." + in_force[i].key, in_force[i].value});
  }
  if (config_.brake_share != usual_brake) {
    view.settings.push_back({"recovery.brake", config::percent(config_.brake_share)});
  }
  if (config_.starts_max != 0) {
    view.settings.push_back({"recovery.starts", std::to_string(config_.starts_max)});
  }
  if (config_.reserve) {
    view.settings.push_back({"recovery.reserve", std::to_string(*config_.reserve)});
  }
  if (config_.boot_wait != Config().boot_wait) {
    view.settings.push_back({"recovery.boot_wait", config::length(config_.boot_wait)});
  }
  return view;
}

}  // namespace cierzo
