#include "agent/agent.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "agent/api/access/login.hpp"
#include "agent/api/token_auth.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/cluster/join_tokens.hpp"
#include "agent/cluster/networks.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/login/urls.hpp"
#include "agent/problem_observer.hpp"
#include "agent/runtime/clock.hpp"
#include "agent/runtime/log.hpp"

namespace cierzo {
namespace {

constexpr Duration agent_tick_every = std::chrono::milliseconds(500);
// For so long after a crash, its resource or route is reported to the leader, and the route is
// refused.
constexpr Duration crash_remembered = std::chrono::minutes(1);
// The key of the cluster's policy in the Notes of each host.
constexpr const char* settings_note = "settings";

bool names_route(const std::string& subject) { return subject.contains(" /"); }

Duration time_since_1970() { return std::chrono::system_clock::now().time_since_epoch(); }

void log_event(const Event& event) {
  log::info(event.message, {{"kind", event.kind}, {"subject", event.subject}});
}

void log_audit_entry(const Event& entry) {
  log::info("audit: " + entry.kind + " from " + entry.subject + ": " + entry.message);
}

}  // namespace

// ---- Wiring

Agent::Agent(Config config, std::string boot, AgentDependencies dependencies, Mutations mutations)
    : config_(std::move(config)),
      deps_(std::move(dependencies)),
      mutations_(mutations),
      boot_(std::move(boot)),
      process_(deps_.process.random_id()),
      events_(process_, config_.name, time_since_1970, log_event),
      audit_(process_, config_.name, time_since_1970, log_audit_entry),
      election_(deps_.executor, deps_.store, deps_.guard, deps_.network, *this, election_config()),
      node_(election_.node()),
      catalog_(deps_.executor, election_, events_, config_.name),
      hosts_(deps_.executor, node_, catalog_, config_.self),
      telemetry_(deps_.executor, node_, hosts_, catalog_, config_.name, deps_.hooks),
      event_replication_(deps_.executor, events_, config_.self, node_.members(), deps_.network,
                         deps_.event_archive),
      audit_replication_(deps_.executor, audit_, config_.self, node_.members(), deps_.network,
                         deps_.audit_archive, true),
      links_(deps_.executor, node_, deps_.network, events_, config_.self),
      paths_(node_, deps_.network, config_.self, config_.replication_link),
      reach_(deps_.executor, node_, deps_.network, config_.self),
      succession_({deps_.executor, election_, catalog_, events_, paths_, reach_, config_.self}),
      address_tester_(deps_.executor, deps_.network, process_),
      worker_({deps_.executor, deps_.drivers, deps_.guard, deps_.store, deps_.network, events_,
               log_, *this},
              worker_config()),
      guests_(deps_.executor, deps_.drivers.console, config_.name, worker_,
              [this] { return deps_.process.random_id(); }),
      guard_(deps_.executor, deps_.guard, election_, worker_, telemetry_),
      reports_(deps_.executor, election_, worker_, deps_.network, deps_.autoscale.wall_seconds),
      usage_({deps_.executor, deps_.drivers.usage, UsageFiles(config_.state + "/usage"),
              deps_.autoscale.wall_seconds, [this] { return worker_.report().instances; }},
             deps_.network),
      notifier_({deps_.executor, events_, config_.name, deps_.send_notification,
                 deps_.autoscale.wall_seconds, [this] { return deps_.process.random_id(); }},
                deps_.store, [this] { return api_backend_.explain_no_leader(); }),
      leadership_({deps_.executor, hosts_, deps_.network, catalog_, leader_events_, telemetry_},
                  {deps_.executor,
                   config_,
                   node_,
                   catalog_,
                   events_,
                   boot_,
                   process_,
                   {deps_.clouds, [this] { return deps_.process.random_id(); },
                    deps_.autoscale.wall_seconds},
                   {&notifier_.outlet(),
                    [this](const auto& done) { observe_problems(router_.dependencies(), done); }},
                   &paths_.faults()},
                  deps_.run_fence_agent, deps_.autoscale, safe_mode_, mutations_),
      api_backend_({config_, deps_, mutations_, process_, election_, hosts_, leadership_, worker_,
                    guests_, guard_, telemetry_, &router_, &stop_, &refused_peers_, links_,
                    address_tester_}),
      router_({deps_.executor, api_backend_, catalog_, api_backend_, events_,
               deps_.audit_archive != nullptr ? &audit_ : nullptr, &notifier_, &usage_,
               deps_.logins, deps_.may_fork, deps_.doctor},
              deps_.network),
      stop_(deps_.executor, election_, worker_, router_, deps_.process) {}

// The compute driver outlives the agent, and its threads keep reporting events.
Agent::~Agent() { deps_.drivers.compute.listen({}); }

election::Config Agent::election_config() const {
  election::Config made;
  made.self = config_.self;
  for (const HostConfig& host : config_.hosts) {
    made.members.push_back({host.id, host.name, host.voter, host.witness, host.address, host.key,
                            false, host.more_addresses});
    if (host.id == config_.self) made.key = host.key;
  }
  if (const auto& former = deps_.former_membership) {
    made.members = choose_initial_members(config_.self, made.members, *former);
    made.former_cluster = former->cluster;
  }
  made.timing = config_.timing;
  made.boot = boot_;
  made.fresh_cluster_id = deps_.process.random_id();
  made.fresh_state_id = deps_.process.random_id();
  made.run = process_;
  made.guard_deadline = deps_.guard.deadline();
  made.mutations = mutations_;
  made.format_levels = deps_.format_levels;
  return made;
}

WorkerConfig Agent::worker_config() const {
  const StoredState& stored = deps_.store.loaded();
  WorkerConfig worker;
  worker.self = config_.self;
  worker.boot = boot_;
  worker.state_id = node_.record().state_id;
  worker.process = process_;
  worker.fresh_boot = !stored.last_boot.empty() && stored.last_boot != boot_;
  worker.high_water = stored.command_high_water;
  worker.unfinished = stored.unfinished;
  worker.mutations = mutations_;
  worker.tunnel = deps_.tunnel;
  worker.name = config_.name;
  worker.has_guests = config_.has_guests();
  worker.retention.min_free = config_.retention_min_free;
  worker.is_witness = [this] {
    const election::Member* self = node_.members().find(config_.self);
    return self != nullptr && self->witness;
  };
  worker.gateway = deps_.gateway;
  return worker;
}

election::CommandContext Agent::host_lease() const {
  election::CommandContext context;
  context.leader_term = node_.host_lease_term();
  context.host_lease_valid = node_.host_lease_valid(now());
  context.lease_epoch = node_.lease_epoch(now());
  return context;
}

void Agent::report_changed() {
  guard_.check();  // A poll may have given the guard the VMs that it was missing.
  reports_.publish_if_changed();
}

bool Agent::choose_link(Action& action) {
  return links_.choose_link_for(action, config_.migration_link, config_.replication_link);
}

void Agent::start() {
  networks_record_ = value_or(deps_.store.loaded().notes, networks_key);
  use_networks();
  for (const NetworkConfig& network : config_.networks) {
    if (std::ranges::count(deps_.networks.list(), network) > 0) continue;
    log::info("the cluster's settings replace those of the network " + network.name +
              " in agentd.yaml; see `agentctl network list`");
  }
  deps_.drivers.compute.listen([this](const VmEvent& event) {
    deps_.executor.post([this, event] { worker_.handle_vm_event(event); });
  });
  deps_.network.set_members(node_.members());
  shared_.tokens = api_tokens(node_.local_view());  // Until a leader sends them.
  shared_.login_epoch = value_or(node_.local_view().entries, login_epoch_key);
  shared_.notify_targets = notifier_.stored_targets();
  SharedState noted = decode_shared_state(value_or(deps_.store.loaded().notes, settings_note));
  shared_.settings = std::move(noted.settings);
  shared_.instances = std::move(noted.instances);
  if (!shared_.tokens.empty() || !shared_.notify_targets.empty() || !shared_.settings.empty() ||
      !shared_.instances.empty())
    worker_.set_shared_digest("unconfirmed");
  use_shared_state();
  // The disks may be those of a former cluster, whose longer period has yet to be imported.
  if (deps_.store.loaded().created) worker_.storage().restart_retention();
  worker_.migrator().on_departure = deps_.on_departure;
  worker_.start();
  // A request that meets the bug of a resource is served again, so that the status can name the
  // quarantine. It is suspended if that has not helped.
  if (const CrashNote& note = deps_.crashes.last;
      !note.route.empty() && (note.subject == note.route || deps_.crashes.is_repeated))
    router_.suspend(note.route, crash_remembered);
  publish_health();
  if (safe_mode_->is_on(now())) {
    deps_.executor.after(safe_mode_->until() - now(), [this] { usage_.start(); });
  } else {
    usage_.start();
  }
  leaderless_since_ = now();
  if (node_.timing() != config_.timing) {
    log::info(
        "the timing in agentd.yaml is ignored, because the cluster has its own; see `agentctl "
        "cluster set`");
  }
  guard_.run();
  election_.tick();
  tick();
}

// Handles changes that no message announces, such as a lost report.
void Agent::tick() {
  reports_.publish_if_clock_changed();
  publish_health();
  paths_.tick(now());
  succession_.tick();
  if (const auto relief = leadership_.find_safe_mode_successor()) election_.hand_over(*relief);
  if (Leader* leader = leadership_.leader()) {
    for (const election::HostStatus& host : node_.hosts(now())) {
      if (host.seen && host.liveness == election::Liveness::online) check_report(host);
    }
    leader->request_report_if_outdated(config_.self, reports_.digest());
    leader->tick();
  }
  leader_events_.tick();
  links_.tick();
  // A host that was removed has no leader for good.
  notifier_.tick(node_.members().is_member(config_.self) ? leaderless_since_ : std::nullopt);
  deps_.drivers.storage.set_owner({node_.record().cluster, node_.record().state_id,
                                   election::former_clusters(node_.local_view())});
  if (deps_.membership_file) deps_.membership_file->update(node_.record(), node_.members());
  // The local catalog may be outdated. The leader checks each invitation again.
  std::set<std::string> open = invitations(node_.local_view(), wall_seconds()).open;
  if (open != invited_) {
    invited_ = std::move(open);
    deps_.network.set_invited(invited_);
  }
  deps_.executor.after(agent_tick_every, [this] { tick(); });
}

void Agent::publish_health() {
  const CrashHistory& crashes = deps_.crashes;
  const auto is_in = [&](WorkKind kind) { return crashes.last.kind == to_string(kind); };
  // A driver also works for a quarantined resource, so only a repetition suggests that.
  const bool despite_quarantine =
      is_in(WorkKind::quarantine) || (is_in(WorkKind::driver) && crashes.is_repeated);
  // A later leader must not undo an administrator's retry.
  is_crash_settled_ = is_crash_settled_ || now() >= crashes.started + crash_remembered ||
                      (!despite_quarantine &&
                       node_.local_view().entries.contains(quarantine_key({crashes.last.subject})));
  const std::string safe_mode = safe_mode_->describe(now());
  if (safe_mode != reports_.health().safe_mode) {
    events_.add(
        "safe-mode", config_.name,
        config_.name + ": " + (safe_mode.empty() ? "its agent has left safe mode" : safe_mode));
  }
  const election::Member* self = node_.members().find(config_.self);
  const bool has_console =
      self != nullptr && deps_.logins && deps_.logins->fingerprint && !config_.http.is_loopback();
  reports_.set_health({deps_.logins ? deps_.logins->certificate_problem : "", safe_mode,
                       is_crash_settled_ ? "" : crashes.last.subject, despite_quarantine,
                       has_console ? login::console_url(config_.http, self->address) : "",
                       deps_.logins ? deps_.logins->http_problem : ""});
}

// ---- Messages

void Agent::received(HostId from, PeerMessage message) {
  if (const auto* election_message = std::get_if<election::Message>(&message)) {
    // Only the loss of this host lets its VMs fail over. (rule 37.8: agent restart on hung disks)
    if (worker_.cannot_fence_hung_vms() && reach_.probe_quorum_of_others()) return;
    election_.receive(from, *election_message);
    if (node_.leader_term() && node_.leader_term()->owner == from) last_leader_message_ = now();
    return;
  }
  Leader* leader = leadership_.leader();
  if (auto* report = std::get_if<Report>(&message)) {
    report->host = from;
    // The client that has crashed the last leader is about to try the next one.
    if (from != config_.self && names_route(report->crashed_for))
      router_.suspend(report->crashed_for, crash_remembered);
    // A delayed report may come from an earlier run of that agent. The newest acknowledgment names
    // the current run.
    const std::string run = from == config_.self ? process_ : node_.host(from, now()).run;
    const bool of_this_run = run.empty() || run == report->process;
    if (leader != nullptr && of_this_run) leader->handle_report(*report);
  } else if (auto* command = std::get_if<Command>(&message)) {
    // The UUID of a VM may depend on the cluster ID, which can be newer than the last tick.
    deps_.drivers.storage.set_owner({node_.record().cluster, node_.record().state_id,
                                     election::former_clusters(node_.local_view())});
    // Only the owner of a term may send its commands.
    if (command->id.term.owner == from) worker_.handle_command(*command);
  } else if (const auto* result = std::get_if<CommandResult>(&message)) {
    if (leader != nullptr) leader->handle_command_result(from, *result);
  } else if (const auto* request = std::get_if<ReportRequest>(&message)) {
    if (node_.leader_term() && node_.leader_term()->owner == from) {
      take_shared_state(request->shared);
      worker_.storage().confirm_period(request->expendable);
    }
    worker_.set_imported_originals(request->originals);
    worker_.storage().set_questions(*request);
    reports_.send_to(from);
  } else if (const auto* wanted = std::get_if<ImageRequest>(&message)) {
    worker_.copier().serve_chunk(from, *wanted);
  } else if (auto* part = std::get_if<ImageBytes>(&message)) {
    worker_.copier().received(from, std::move(*part));
  } else if (const auto* coming = std::get_if<ExpectVm>(&message)) {
    worker_.migrator().received(from, *coming);
  } else if (const auto* expected = std::get_if<VmExpected>(&message)) {
    worker_.migrator().received(from, *expected);
  } else if (const auto* forward = std::get_if<Forward>(&message)) {
    router_.forwarded(from, *forward);
  } else if (const auto* answer = std::get_if<ForwardAnswer>(&message)) {
    router_.forward_answered(from, *answer);
  } else if (const auto* replicated = std::get_if<ReplicatedEvents>(&message)) {
    (replicated->audit ? audit_replication_ : event_replication_).receive(from, *replicated);
  } else if (const auto* job = std::get_if<JobMessage>(&message)) {
    if (leader != nullptr) leader->jobs().received(from, *job);
    if (deps_.tasks != nullptr) deps_.tasks->receive_signal(from, *job);
    if (!node_.leader_term() || node_.leader_term()->owner != from) return;
    if (deps_.tasks != nullptr) deps_.tasks->received(from, *job);
    answer_upgrade_order(deps_.executor, deps_.network, deps_.upgrade, from, *job);
  } else if (const auto* question = std::get_if<UsageQuestion>(&message)) {
    usage_.received(from, *question);
  } else if (const auto* figures = std::get_if<UsageAnswer>(&message)) {
    usage_.received(from, *figures);
  } else if (const auto* failures = std::get_if<LinkReport>(&message)) {
    links_.received(from, *failures);
  } else if (const auto* measured = std::get_if<PathReport>(&message)) {
    paths_.received(from, *measured, now());
  } else if (const auto* reach = std::get_if<ReachMessage>(&message)) {
    // Two such hosts must not each count on the vote of the other.
    if (worker_.cannot_fence_hung_vms() && reach->kind != ReachMessage::Kind::pong) return;
    reach_.received(from, *reach, !safe_mode_->is_on(now()));
  } else if (const auto* test = std::get_if<AddressTest>(&message)) {
    if (node_.leader_term() && node_.leader_term()->owner == from)
      address_tester_.received(from, *test);
  } else if (const auto* tested = std::get_if<AddressTested>(&message)) {
    address_tester_.received(from, *tested);
  }
}

void Agent::take_shared_state(const std::string& text) {
  if (shared_text_ == text) return;
  shared_text_ = text;
  const SharedState before = std::exchange(shared_, decode_shared_state(text));
  if (deps_.logins && shared_.login_epoch != before.login_epoch) deps_.logins->sessions.end_all();
  worker_.set_shared_digest(shared_state_digest(text));
  use_shared_state();
  if (shared_.settings != before.settings || shared_.instances != before.instances) {
    // The next run watches the disks and filters packets before there is a leader.
    Batch batch;
    batch.notes[settings_note] =
        encode_shared_state({.settings = shared_.settings, .instances = shared_.instances});
    deps_.store.commit(std::move(batch), [] {});
  }
  if (shared_.networks == networks_record_ || !decode_networks(shared_.networks)) return;
  // The packet filter of the next run needs them before there is a leader.
  Batch batch;
  batch.notes[networks_key] = networks_record_ = shared_.networks;
  deps_.store.commit(std::move(batch), [] {});
  use_networks();
  worker_.storage().refresh_answers();
}

void Agent::use_networks() {
  deps_.networks.replace(networks_in_force(decode_networks(networks_record_), config_.networks));
  worker_.set_networks(deps_.networks.list());
}

void Agent::use_shared_state() {
  deps_.drivers.compute.set_protected_host_addresses(protected_hosts(node_.members(), shared_));
  worker_.set_host_count(node_.members().all().size());
  if (deps_.tokens != nullptr) deps_.tokens->replace(shared_.tokens);
  notifier_.set_targets(shared_.notify_targets);
  worker_.set_policy(read_policy(shared_.settings, config_.policy_defaults));
}

void Agent::handle(const election::MembersChanged& fact) {
  deps_.network.set_members(fact.members);
  use_shared_state();
}

void Agent::peer_refused(HostId peer, const std::string& reason) {
  if (reason.empty()) {
    refused_peers_.erase(peer);
    return;
  }
  refused_peers_[peer] = reason;
  events_.add("members", node_.members().name(peer), reason);
}

// ---- Facts of the election

void Agent::on_fact(const election::Fact& fact) {
  std::visit([this](const auto& kind) { handle(kind); }, fact);
}

void Agent::handle(const election::LeaderChanged& fact) {
  telemetry_.leader_changed();
  if (!fact.leader) {
    if (!leaderless_since_) leaderless_since_ = now();
    events_.note("leader", config_.name, config_.name + " has no leader");
  } else {
    const std::string name = node_.members().name(fact.leader->owner);
    std::string text = name + " leads in term " + std::to_string(fact.leader->counter);
    if (leaderless_since_) {
      // A follower notices the loss of its leader only when the lease ends.
      const std::chrono::duration<double> gap =
          now() - last_leader_message_.value_or(*leaderless_since_);
      text += fmt::format(" (after {:.1f} s without a leader)", gap.count());
    }
    leaderless_since_.reset();
    last_leader_message_.reset();
    // Only the leader's own event is replicated.
    if (fact.leader->owner == config_.self) {
      events_.add("leader", name, text);
      load_host_events();
    } else {
      events_.note("leader", name, text);
      event_replication_.leader_changed(fact.leader->owner);
      if (deps_.audit_archive != nullptr) audit_replication_.leader_changed(fact.leader->owner);
    }
    reports_.publish();
  }
  router_.leader_changed();
}

void Agent::handle(const election::LeadershipReady& fact) {
  // Other work waits for this host's report, which names the crash. The expansions and the
  // controllers' reading of the catalog precede that report. The steps of an expansion that are not
  // named after a resource get a second chance, because nothing retries them.
  const CrashHistory& crashes = deps_.crashes;
  const bool was_retried = is_crash_settled_ && !node_.local_view().entries.contains(
                                                    quarantine_key({crashes.last.subject}));
  const bool was_expanding = crashes.last.kind == to_string(WorkKind::expansion) && !was_retried &&
                             (crashes.is_repeated || !crashes.last.subject.contains(' '));
  const bool is_avoided = (was_expanding || crashes.last.kind == to_string(WorkKind::controller)) &&
                          now() < crashes.started + crash_remembered;
  // The report does not go through the transport, where a waiting request could overtake it.
  leadership_.begin_term(fact.term, is_avoided ? crashes.last.subject : "",
                         [this] { received(config_.self, reports_.next_report()); });
  telemetry_.elected();
}

void Agent::handle(const election::LeaderLeaseEnded&) {
  if (leadership_.leader() != nullptr) telemetry_.demoted();
  leadership_.end_term();
  leader_events_.drop_suppressed_events();
}

void Agent::handle(const election::CatalogCommitted&) {
  if (Leader* leader = leadership_.leader()) leader->catalog_changed(node_.committed());
}

void Agent::handle(const election::HostOnline& fact) {
  if (Leader* leader = leadership_.leader()) {
    leader->host_acknowledged(fact.host, fact.boot, fact.state_id, fact.run);
  }
  host_changed(fact.host, HostState::online, "is online");
  deps_.executor.post([this] { leadership_.clear_fencing_records(); });
}

void Agent::handle(const election::HostUnreachable& fact) {
  host_changed(fact.host, HostState::unreachable, "is unreachable");
  succession_.ask_about_missing_hosts();
}

void Agent::handle(const election::HostStopped& fact) {
  host_changed(fact.host, HostState::stopped,
               stopped_host_record(node_.committed(), fact.host).vacated
                   ? "is stopped, and runs no VMs"
                   : "is stopped: its agent was shut down, and its VMs keep running");
}

void Agent::handle(const election::HostLost& fact) {
  const election::HostStatus status = node_.host(fact.host, now());
  const bool never_seen = status.fencing_record && status.fencing_record->added;
  host_changed(
      fact.host, HostState::lost,
      never_seen ? "was added and has not connected yet" : "is lost: " + explain_loss(status));
  const election::Member* member = node_.members().find(fact.host);
  if (!never_seen && member != nullptr) telemetry_.host_lost(member->name);
}

std::string Agent::explain_loss(const election::HostStatus& host) const {
  if (host.fencing_record && host.fencing_record->fenced) return "its fence agent cut its power";
  const std::chrono::duration<double> silence = now() - host.last_seen;
  const std::string text =
      "no heartbeat " +
      (host.seen ? fmt::format("for {:.1f} s", silence.count()) : "since the election");
  // A confirmation cuts an extended lease short, so the lease may not have expired.
  // (rule 34.8: fencing during maintenance)
  if (host.fencing_record) return text + ". An administrator confirmed that it is down.";
  const auto is_there = [&](const auto& entry) { return entry.second.host == host.id; };
  const bool has_released =
      leader() && std::ranges::any_of(leader()->desired().releases(), is_there);
  return text + ". Its lease has expired, so its VMs are fenced" +
         (has_released ? ", except those that cannot fail over and may still run." : ".");
}

void Agent::handle(const election::InventoryDigest& fact) {
  check_report(node_.host(fact.host, now()));
}

void Agent::handle(const election::ClusterFounded&) {
  events_.add("start", config_.name, config_.name + " created a new cluster");
}

void Agent::handle(const election::StateJoined&) {
  events_.add("start", config_.name, config_.name + " received the cluster's state");
}

// A recovery must leave a trace in the event log. (rule 22: bootstrap and recovery)
void Agent::handle(const election::ClusterRecovered& fact) {
  const char* what =
      fact.here ? "recovered the cluster and is its only voter" : "joined the recovered cluster";
  events_.add("members", config_.name,
              fmt::format("{} {} (cluster ID {}, previously {})", config_.name, what, fact.cluster,
                          fact.former));
  // The recovered catalog may lack a longer period, which the administrator has yet to set again.
  worker_.storage().restart_retention();
}

void Agent::handle(const election::RivalCluster& fact) {
  events_.add("members", config_.name, rival_cluster(node_.members().name(fact.by)));
}

void Agent::handle(const election::FormatLevelUnsupported& fact) {
  deps_.process.agent_excluded(
      election::explain_unsupported_level(fact.level, deps_.format_levels));
}

void Agent::load_host_events() {
  EventLog::Filter filter;
  filter.only = [](const Event& event) {
    return event.kind == "host" || event.kind == "host-lost";
  };
  host_events_.clear();
  for (const Event& event : events_.list(filter)) host_events_[event.subject] = event.message;
}

void Agent::host_changed(HostId host, HostState state, const std::string& text) {
  if (!node_.members().is_member(host)) return;
  const std::string name = node_.members().name(host);
  const std::string message = name + " " + text;
  // The election reports every host to each new leader, even if its state has not changed.
  const bool repeated = std::exchange(host_events_[name], message) == message;
  if (state == HostState::lost) {
    leader_events_.add("host-lost", name, message);
  } else if (!repeated) {
    if (state == HostState::unreachable) leader_events_.note_host_unreachable(name);
    leader_events_.add("host", name, message);
  }
  if (Leader* leader = leadership_.leader()) leader->host_changed(host, state);
}

// Lets the leader compare the host's last acknowledgment with the report that it has.
void Agent::check_report(const election::HostStatus& host) {
  Leader* leader = leadership_.leader();
  if (leader == nullptr) return;
  leader->host_acknowledged(host.id, host.stamp.boot, host.state_id, host.run);
  // Asking for a report that the acknowledgment has overtaken would add to a busy leader's work.
  if (!deps_.network.has_waiting_report(host.id))
    leader->request_report_if_outdated(host.id, host.inventory_digest);
}

}  // namespace cierzo
