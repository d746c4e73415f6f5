// What people, scripts and the leader's plan see of this agent: hosts, resources, who is missing.
#include "agent/agent.hpp"
#include "agent/api/handlers/disks.hpp"
#include "agent/api/handlers/hosts_view.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/api/type_list.hpp"
#include "agent/cluster/timing.hpp"
#include "agent/config/address.hpp"
#include "agent/config/keys.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

constexpr Duration forward_valid_max = std::chrono::minutes(1);  // Whatever its sender says.

// Of the leader: its site was recovered, and nobody else keeps what is declared. (rule 22)
std::string votes_alone(const election::Members& members, const election::Catalog& committed) {
  const bool alone = members.voters().size() < 2 && members.all().size() > 1;
  if (!alone || !election::first_term(committed)) return {};
  return "votes alone since the site was recovered: when others have joined, agentctl host set "
         "NAME --voter yes";
}

}  // namespace

std::vector<api::HostRow> Agent::host_rows() const {
  const Leader* leader = leadership_.leader();
  std::map<HostId, Time> heard;
  for (const election::HostStatus& host : node_.hosts(now())) {
    if (host.heard) heard[host.id] = host.last_heard;
  }
  std::vector<api::HostRow> rows;
  const HostMaintenance upkeep =
      leader ? leader->desired().upkeep() : maintenance_of(node_.local_view());
  for (const HostFacts& facts : hosts_.all_hosts()) {
    const election::Member* member = node_.members().find(facts.id);
    const Report* report = leader ? leader->report_of(facts.id) : nullptr;
    const auto last = heard.find(facts.id);
    const Duration silent = last == heard.end() ? Duration::zero() : now() - last->second;
    const std::string error = leader ? leader->hypervisor_error(facts.id) : std::string();
    api::HostRow& row = rows.emplace_back(
        host_row(facts, node_.members().is_voter(facts.id), report, error, silent));
    row.set_witness(member != nullptr && member->witness);
    row.set_well(facts.state == HostState::alive && row.reason().empty());
    if (report != nullptr) row.set_version(report->software);
    add_upkeep(row, upkeep, leader ? leader->maintenance_left(facts.id) : Duration::zero());
    const auto add = [&row](api::HostReason::Value code, const std::string& text) {
      add_reason(row, code, text);
      if (!text.empty() && code != api::HostReason::image_copy) row.set_well(false);
    };
    const bool witness = row.witness() && facts.state == HostState::alive;
    if (witness) clear_reason(row);  // Its hypervisor is nobody's concern.
    if (witness) continue;
    if (refused_peers_.contains(facts.id))
      add(api::HostReason::incompatible_version, refused_peers_.at(facts.id));
    if (leader) add(api::HostReason::undeclared_vms, kept_on(facts.id, leader->kept()));
    if (report != nullptr && facts.state == HostState::alive) {
      for (const ImageCopy& copy : report->copies) {
        if (report->images.contains(copy.image)) continue;  // It is there by now.
        add(copy.under_way ? api::HostReason::image_copy : api::HostReason::image_copy_failed,
            copying(copy, node_.members().name(copy.from)));
      }
    }
    add(api::HostReason::fencing, leadership_.fencing_progress(facts.id));
    if (node_.is_rival(facts.id, now()))
      add(api::HostReason::rival_cluster, rival_cluster(facts.name));
    if (leader && facts.id == config_.self)
      add(api::HostReason::sole_voter, votes_alone(node_.members(), node_.committed()));
    if (leader == nullptr && facts.id == config_.self) {
      const Report own = worker_.report();
      clear_reason(row);
      if (!own.hypervisor_answers) add_hypervisor_error(row, own.hypervisor_error);
      row.set_well(own.hypervisor_answers);
    }
  }
  return rows;
}

// What this host itself knows: its own report beside the catalog as it is stored here. (rule 21)
std::vector<ResourceStatus> Agent::local_status() const {
  Desired desired;
  desired.update(node_.local_view());
  Inventory inventory;
  inventory.take(worker_.report(), now());
  const auto hosts = hosts_.all_hosts();
  ClusterState cluster;
  cluster.now = now();
  cluster.desired = desired.list();
  cluster.unreadable = desired.unreadable();
  cluster.recovered = desired.recovered();
  cluster.hosts = inventory.views(hosts);
  cluster.observed = inventory.observed(hosts);
  return status(cluster, plan(cluster));
}

// The networks of this host's configuration, and those that others report: they need not be the
// same everywhere.
ClusterAddresses Agent::cluster_addresses() const {
  const Leader* leader = leadership_.leader();
  ClusterAddresses site;
  site.networks = config_.networks;
  for (const election::Member& host : node_.members().all()) {
    const auto endpoint = endpoint_of(host.address);
    if (endpoint && read_ipv4(host_of(*endpoint))) site.hosts[host_of(*endpoint)] = host.name;
    const Report* report = leader ? leader->report_of(host.id) : nullptr;
    if (!report) continue;
    site.cidrs.insert(site.cidrs.end(), report->networks.begin(), report->networks.end());
  }
  return site;
}

// Where this host is no member any more, by the newest members that it has heard of: what to do.
std::string Agent::taken_out() const {
  std::string key;
  for (const HostConfig& host : config_.hosts)
    if (host.id == config_.self) key = host.key;
  const election::Members& members = node_.members();
  const bool replaced = members.is_member(config_.self);
  if (replaced && members.key(config_.self) == key) return {};
  return std::string(replaced ? "another machine has this host's number now"
                              : "this host was removed from the site") +
         "; to bring it back stop its agent, rm " + config_.state +
         "/state.db*, add it on a host of the site (agentctl host add" +
         (replaced ? ", under another number" : " " + config_.name) + "), and start it";
}

std::string Agent::who_is_missing() const {
  if (const std::string out = taken_out(); !out.empty()) return out;
  const auto state = node_.state_status(now());
  const election::Shortage shortage = node_.shortage(now());
  std::string text = election::to_string(shortage, node_.members());
  if (!state.has_state && !state.silent.empty()) {
    text +=
        "; this host has no state, and a new site starts only when every voter answers; silent:";
    for (const HostId host : state.silent) text += " " + node_.members().name(host);
  }
  return text;
}

HostProblem Agent::ailment() const {
  if (stop_.in_progress())
    return {"the agent is being stopped", "start it: systemctl start agentd"};
  if (!node_.leader()) {
    return {"no leader: " + who_is_missing(), "see who answers with: agentctl hosts"};
  }
  const election::Member* self = node_.members().find(config_.self);
  if (self != nullptr && self->witness) return {};
  if (!guard_.error().empty()) {
    return {"no VM may run on this host: " + guard_.error(), "systemctl status cierzo-guard"};
  }
  const Report own = worker_.report();
  if (own.hypervisor_answers) return {};
  return {"its hypervisor does not answer: " + own.hypervisor_error, "systemctl status libvirtd"};
}

// Returns the settings that a joining host copies to its configuration file, without defaults.
api::JoinView Agent::cluster_settings() const {
  api::JoinView view;
  for (const NetworkConfig& network : config_.networks) {
    api::NetworkRow& row = *view.add_networks();
    row.set_name(network.name);
    row.set_cidr(network.cidr);
    row.set_bridge(network.bridge);
    row.set_gateway(network.gateway);
    api::append(*row.mutable_dns(), network.dns);
  }
  const auto in_force = timing_rows(node_.timing()),
             usual = timing_rows(election::default_timing());
  for (std::size_t i = 0; i < in_force.size(); ++i) {
    if (in_force[i].value() == usual[i].value()) continue;
    *view.add_settings() = setting_row("timing." + in_force[i].key(), in_force[i].value());
  }
  if (config_.brake_share != Config().brake_share) {
    *view.add_settings() = setting_row("recovery.brake", config::percent(config_.brake_share));
  }
  if (config_.starts_max != 0) {
    *view.add_settings() = setting_row("recovery.starts", std::to_string(config_.starts_max));
  }
  if (config_.reserve) {
    *view.add_settings() = setting_row("recovery.reserve", std::to_string(*config_.reserve));
  }
  if (config_.boot_wait != Config().boot_wait) {
    *view.add_settings() = setting_row("recovery.boot_wait", config::length(config_.boot_wait));
  }
  return view;
}

RequestHooks Agent::request_hooks() {
  RequestHooks hooks;
  hooks.leader = [this] { return leadership_.active_leader(); };
  hooks.leader_elsewhere = [this]() -> std::optional<HostId> {
    const auto leader = node_.leader();
    if (!leader || leader->owner == config_.self) return std::nullopt;
    return leader->owner;
  };
  hooks.leader_term = [this] { return node_.leader(); };
  hooks.newest_beat = [this] { return node_.newest_beat(); };
  hooks.timing = [this] { return node_.timing(); };
  hooks.in_time = [this](const Forward& forward) {
    const auto age = node_.age_of({forward.term, forward.heard}, now());
    const Duration valid = std::min(forward.valid, forward_valid_max);
    return (age && *age <= node_.timing().at_least(valid)) ||
           has(mutations_, election::Mutation::rule_10_late);
  };
  hooks.own_run = [this] { return process_; };
  hooks.metrics = [this] {
    return telemetry_.render_metrics(leadership_.active_leader(), requests_.waiting(),
                                     guard_.is_alive());
  };
  hooks.ailment = [this] { return ailment(); };
  hooks.fresh_id = [this] { return deps_.process.random_id(); };
  hooks.fresh_secret = [this] { return deps_.process.random_id() + deps_.process.random_id(); };
  hooks.who_is_missing = [this] { return who_is_missing(); };
  hooks.send = [this](HostId to, const PeerMessage& message) {
    return deps_.network.send(to, message);
  };
  hooks.write = [this](std::vector<election::CatalogChange> changes, WriteDone done) {
    catalog_.write(std::move(changes), std::move(done));
  };
  hooks.hosts = [this] { return host_rows(); };
  hooks.host_facts = [this] { return hosts_.all_hosts(); };
  hooks.leader_view = [this]() -> std::optional<api::LeaderView> {
    const auto leader = node_.leader();
    if (!leader) return std::nullopt;
    api::LeaderView view;
    view.set_id(leader->owner.value);
    view.set_name(node_.members().name(leader->owner));
    view.set_term(api::to_number(leader->counter));
    return view;
  };
  hooks.members = [this] { return node_.members(); };
  hooks.change_members = [this](std::vector<election::Member> members, HostId leaves,
                                WriteDone done) {
    catalog_.change_members(std::move(members), leaves, std::move(done));
  };
  hooks.local_status = [this] { return local_status(); };
  hooks.addresses = [this] { return cluster_addresses(); };
  hooks.types = [this] { return types_view(config_.types); };
  hooks.writing = [this] { return catalog_.is_writing(); };
  hooks.catalog = [this]() -> const election::Catalog& { return node_.committed(); };
  hooks.catalog_bytes = [this] {
    std::size_t bytes = 0;
    for (const auto& [key, value] : node_.committed().entries) bytes += key.size() + value.size();
    return bytes;
  };
  hooks.hand_over = [this](HostId successor) { election_.hand_over(successor); };
  hooks.guest = [this](const api::Target& target, const std::string& body,
                       const api::Answer& answer) {
    if (target.route != api::Route::purge_disk) return guests_.handle(target, body, answer);
    purge_here(worker_.storage(), body, answer);
  };
  hooks.confirm_lost = [this](const std::vector<HostId>& hosts, const WriteDone& done) {
    const Leader* leader = leadership_.leader();
    catalog_.confirm_lost(hosts, leader != nullptr && leader->brake().on, done);
  };
  hooks.committed = [this]() -> const election::Catalog& { return node_.committed(); };
  hooks.wall_seconds = wall_seconds;
  hooks.cluster_settings = [this] { return cluster_settings(); };
  hooks.stored = [this] { return node_.local_view().stamp; };
  hooks.recovery_refused = [this](const std::set<HostId>& lost) {
    return node_.recovery_refused(now(), lost);
  };
  hooks.recover = [this](const election::Recovery& recovery) { election_.recover(recovery); };
  hooks.held_run = [this](HostId host) {
    if (host == config_.self) return process_;
    return node_.host(host, now()).run;
  };
  return hooks;
}

}  // namespace cierzo
