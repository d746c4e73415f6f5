#include "tests/simulation/cluster/operator.hpp"

#include <algorithm>

#include "agent/proto/json.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration answer_limit = 3s;  // Per attempt.
constexpr Duration pause = 200ms;      // Between attempts.
constexpr Duration change_limit = 8s;  // Per change, while faults are active.
constexpr Duration finish_limit = 60s;

}  // namespace

std::optional<api::ApiResponse> Operator::ask(const Ask& how, Duration limit) {
  const Time give_up = cluster_.now() + limit;
  while (cluster_.now() < give_up) {
    const auto leads = cluster_.leader();
    const auto someone = static_cast<std::uint32_t>(1 + cluster_.random.below(cluster_.hosts()));
    const auto reply = how(leads && cluster_.random.chance(0.5) ? *leads : HostId{someone});
    const bool answered = cluster_.run_until([&] { return reply->has_value(); }, answer_limit);
    if (answered && (**reply).status < 500) return **reply;
    cluster_.run_for(pause);
  }
  return std::nullopt;
}

void Operator::confirm_lost() {
  (void)ask(
      [this](HostId at) {
        api::ConfirmRequest request;
        for (std::uint32_t id = 1; id <= cluster_.hosts(); ++id) {
          const auto leads = cluster_.leader();
          const bool member =
              leads && cluster_.agent(*leads)->node().members().is_member(HostId{id});
          if (!member || cluster_.is_up(HostId{id})) continue;
          request.add_hosts(node_name(HostId{id}));
        }
        return cluster_.request(at, "POST", "/v1/hosts/confirm-lost", api::to_json(request));
      },
      change_limit);
}

bool Operator::is_so(const api::HostChange& change) const {
  const auto leads = cluster_.leader();
  if (!leads) return false;
  for (const election::Member& member : cluster_.agent(*leads)->node().members().all()) {
    if (member.name == change.name())
      return change.action() == "replace" && member.key == change.key();
  }
  return change.action() == "remove";
}

bool Operator::change(const api::HostChange& change, Duration limit) {
  const Time give_up = cluster_.now() + limit;
  while (cluster_.now() < give_up) {
    if (is_so(change)) return true;  // An unanswered earlier attempt succeeded.
    const auto answer = ask(
        [&](HostId at) {
          return cluster_.request(at, "POST", "/v1/hosts/change", api::to_json(change));
        },
        limit);
    if (answer && (answer->status == 200 || answer->status == 404)) return true;
    refusal_ = answer ? answer->body : "no answer";
    cluster_.run_for(1s);  // Refusals may be temporary.
  }
  return false;
}

void Operator::assign_zones(unsigned hosts, unsigned zones) {
  for (unsigned id = 1; id <= hosts; ++id) {
    api::HostChange wanted;
    wanted.set_action("set");
    wanted.set_name(node_name(HostId{id}));
    wanted.set_zone("rack" + std::to_string(id % zones));
    (void)change(wanted, change_limit);
  }
}

void Operator::set_vote(HostId host, bool votes) {
  api::HostChange wanted;
  wanted.set_action("set");
  wanted.set_name(node_name(host));
  wanted.set_voter(votes ? "yes" : "no");
  (void)change(wanted, change_limit);
}

// Does not retry a refusal, because the host may always have VMs.
void Operator::make_witness(HostId host) {
  api::HostChange wanted;
  wanted.set_action("set");
  wanted.set_name(node_name(host));
  wanted.set_witness(true);
  (void)ask(
      [&](HostId at) {
        return cluster_.request(at, "POST", "/v1/hosts/change", api::to_json(wanted));
      },
      change_limit);
}

void Operator::set_timing(const std::pair<std::string, std::string>& setting) {
  (void)ask(
      [&](HostId at) {
        return cluster_.request(at, "POST", "/v1/cluster/settings",
                                test::setting_json("timing." + setting.first, setting.second));
      },
      change_limit);
}

void Operator::add(HostId spare) {
  cluster_.inject(fault::Boot{spare});
  api::HostChange wanted;
  wanted.set_action("add");
  wanted.set_name(node_name(spare));
  wanted.set_address(wanted.name());
  wanted.set_id(spare.value);
  wanted.set_key(cluster_.key(spare));
  (void)change(wanted, change_limit);
}

void Operator::drain(HostId host, bool drained) {
  drained_[host] = drained;
  auto wanted = test::make<api::DrainRequest>(node_name(host), !drained, false, false);
  // The schedules draw the host, and so get both kinds.
  wanted.set_for_reboot(host.value % 2 == 0);
  (void)ask(
      [&](HostId at) {
        wanted.set_force(true);
        return cluster_.request(at, "POST", "/v1/hosts/drain", api::to_json(wanted));
      },
      change_limit);
}

void Operator::drain_again() {
  const auto leads = cluster_.leader();
  std::size_t in_use = 0;
  for (std::uint32_t id = 1; leads && id <= cluster_.hosts(); ++id) {
    const HostId host{id};
    const auto requested = drained_.find(host);
    const bool drained = requested != drained_.end() && requested->second;
    if (!drained && cluster_.agent(*leads)->node().members().is_member(host)) ++in_use;
  }
  const auto wanted = drained_;
  for (const auto& [host, drained] : wanted) {
    const bool needed = drained && 2 * in_use < cluster_.hosts();
    if (needed) ++in_use;
    drain(host, drained && !needed);
  }
}

std::string Operator::could_leave() const {
  const auto leads = cluster_.leader();
  const Leader* leader = leads ? cluster_.agent(*leads)->leader() : nullptr;
  if (leader == nullptr) return "no leader";
  std::string names;
  for (const Leaving& leaving : plan(leader->cluster()).leaving) {
    if (leaving.state != Leaving::State::blocked)
      names += leaving.instance.value + " (" + leaving.reason + ") ";
  }
  return names;
}

void Operator::replace(HostId host) {
  cluster_.inject(fault::NewMachine{host});
  const Gone gone{host, true};
  if (!give_up(gone, change_limit)) open_.push_back(gone);
  cluster_.inject(fault::Boot{host});
}

void Operator::scrap(HostId host) {
  cluster_.inject(fault::NewMachine{host});
  cluster_.scrap(host);
  const Gone gone{host, false};
  if (!give_up(gone, change_limit)) open_.push_back(gone);
}

void Operator::restore_a_disk(const std::set<InstanceName>& names) {
  const auto leads = cluster_.leader();
  const Leader* leader = leads ? cluster_.agent(*leads)->leader() : nullptr;
  if (leader == nullptr) return;
  const ClusterState state = leader->cluster();
  for (const HostView& host : state.hosts) {
    for (const RetainedDisk& disk : host.retained) {
      if (!names.contains(disk.instance)) continue;
      api::DiskRequest request;
      request.set_instance(disk.instance.value);
      request.set_id(disk.id);
      (void)cluster_.request(*leads, "POST", "/v1/disks/restore", api::to_json(request));
      return;
    }
  }
}

bool Operator::drill(const std::string& resource, const InstanceName& vm) {
  api::DrillRequest request;
  if (const auto host = cluster_.host_of_vm(vm)) request.set_host(node_name(*host));
  for (const bool dry_run : {true, false}) {
    request.set_dry_run(dry_run);
    const auto reply =
        cluster_.request(cluster_.leader().value_or(HostId{1}), "POST",
                         "/v1/resources/" + resource + "/drill", api::to_json(request));
    // Short steps let the caller strike before the kill.
    for (const Time end = cluster_.now() + answer_limit; !*reply && cluster_.now() < end;)
      cluster_.run_for(1ms);
    if (!*reply || (**reply).status >= 300) {
      refusal_ = *reply ? (**reply).body : "no answer";
      return false;
    }
    *request.mutable_accepted_losses() =
        std::get<api::DrillAnswer>(api::from_json<api::DrillAnswer>((**reply).body)).losses();
  }
  return true;
}

void Operator::abandon_destroyed_disks() {
  const auto leads = cluster_.leader();
  const Leader* leader = leads ? cluster_.agent(*leads)->leader() : nullptr;
  if (leader == nullptr) return;
  for (const Blocked& blocked : plan(leader->cluster()).blocked) {
    const auto mentions = [&](const char* text) {
      return blocked.reason.text.find(text) != std::string::npos;
    };
    // A promoted replica may be destroyed before a VM has run on it, and a replica may outlive the
    // disk of a deleted resource.
    const auto record = cluster_.disk_record(blocked.instance);
    const bool is_gone = record && record->host != HostId{}
                             ? cluster_.has_lost_disks(record->host) && mentions("is missing")
                             : cluster_.data().is_excused(blocked.instance);
    const bool in_vain = cluster_.data().is_destroyed(blocked.instance) || is_gone ||
                         mentions("was removed") || mentions("which is lost");
    if (!mentions("agentctl disk abandon") || !in_vain) continue;
    api::DiskRequest request;
    request.set_instance(blocked.instance.value);
    request.set_force(mentions("agentctl disk promote") && cluster_.random.chance(0.7));
    const std::string target = request.force() ? "/v1/disks/promote" : "/v1/disks/abandon";
    (void)ask(
        [&](HostId at) { return cluster_.request(at, "POST", target, api::to_json(request)); },
        change_limit);
  }
}

bool Operator::finish() {
  return std::all_of(open_.begin(), open_.end(),
                     [this](const Gone& gone) { return give_up(gone, finish_limit); });
}

// Confirms the host as lost, and then replaces or removes it.
bool Operator::give_up(const Gone& gone, Duration limit) {
  api::HostChange wanted;
  wanted.set_action(gone.replaced ? "replace" : "remove");
  wanted.set_name(node_name(gone.host));
  if (gone.replaced) wanted.set_key(cluster_.key(gone.host));
  wanted.set_force(true);
  (void)ask(
      [&](HostId at) {
        return cluster_.request(at, "POST", "/v1/hosts/confirm-lost",
                                test::json<api::ConfirmRequest>(test::Texts{wanted.name()}, false));
      },
      limit);
  return change(wanted, limit);
}

}  // namespace cierzo::simulation
