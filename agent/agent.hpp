// One host's agent: ties the cores (election, worker, leader, requests) to one another and to what
// they stand on. It knows no socket, no file and no hypervisor: those are its seams, which agentd
// fills with ZeroMQ, SQLite and libvirt (daemon.hpp), and the simulation with a network, disks and
// hosts in virtual time (tests/simulation). So both run the same wiring. Main loop only.
//
//   received() -> Node      -> Outbox -> Store (what must be on disk first) -> send, facts
//   received() -> Worker    <- Provider, Guard    (commands in, reports and results out)
//   Node       -> Guard     (deadlines out; no live guard, no stamps)
//   facts      -> Leader    -> send               (while this host leads)
//   request()  -> Requests  -> Leader or send;   Guests -> Provider
//   Events    <-> Chronicle -> send
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/api/router.hpp"
#include "agent/cluster/event_log.hpp"
#include "agent/cluster/event_replication.hpp"
#include "agent/cluster/outbox.hpp"
#include "agent/config/config.hpp"
#include "agent/guard/client/guard.hpp"
#include "agent/leader/fence_agent.hpp"
#include "agent/leader/leader.hpp"
#include "agent/proto/routes.hpp"
#include "agent/store/store.hpp"
#include "agent/worker/guest_sessions.hpp"
#include "agent/worker/migration_tunnel.hpp"
#include "agent/worker/worker.hpp"
#include "election/node.hpp"
#include "monitor/metrics/registry.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/provider.hpp"

namespace cierzo {

inline constexpr const char* software_version = CIERZO_VERSION;

// What an agent stands on. All of it outlives the agent; what the executor was given to do by it is
// not done any more once the agent is gone.
struct AgentSeams {
  Executor& executor;
  Store& store;
  Provider& provider;
  Guard& guard;
  // True: on its way, no more than that. What is sent to this host itself comes back.
  std::function<bool(HostId, const PeerMessage&)> send;
  std::function<std::string()> random_id;  // Of this process, its state, its requests: never twice.
  // A clean stop is through: no request is answered any more. What was sent last may still be on
  // its way.
  std::function<void()> left;
  election::Mutations mutations{};  // For tests only.
  FenceRun fence = {};              // Runs fence programs; empty: none is run.
  // For programs of hooks.d (event_hooks.hpp). May be empty.
  std::function<void(const api::HookView&)> happened{};
  // These are the members from now on: whom to listen to, and where they are. May be empty.
  std::function<void(const election::Members&)> members{};
  // What earlier agents of this host handed to `keep_events`, and that: event_replication.hpp.
  std::function<std::vector<Event>()> kept_events{};
  std::function<void(std::vector<Event>)> keep_events{};
  // The public keys of the open invitations from now on: whoever has one may ask to be let in, and
  // nothing else. May be empty.
  std::function<void(const std::set<std::string>&)> invited{};
  MigrationTunnel* passage =
      nullptr;  // None: no VM leaves this host, or comes to it, while it runs.
};

class Agent {
 public:
  // `boot`: the id of this boot of the host. Of the configuration it wants the host, the site, the
  // networks, the timing and the types; keys, paths and addresses are matters of the seams.
  Agent(Config config, std::string boot, AgentSeams seams);
  ~Agent();
  Agent(const Agent&) = delete;
  Agent& operator=(const Agent&) = delete;

  void start();

  // `from` is what the sender's key proves.
  void received(HostId from, PeerMessage message);
  void connection_broken(HostId peer);
  // The transport refuses the peer for its protocol version; an empty `reason` ends that. This is
  // only reported: the peer counts as unreachable, because none of its messages arrives.
  void peer_refused(HostId peer, const std::string& reason);
  // Of the control socket.
  void request(const api::ApiRequest& request, const api::Answer& answer);

  // A clean stop: asks that this host be held, so that its VMs run on and nothing of it is replaced
  // (rule 14), gives up leading (rule 8), and says `left`. Without a leader to ask it stops all the
  // same.
  void stop();

  // For whoever looks from outside: the simulation's checkers.
  [[nodiscard]] const election::Node& node() const { return node_; }
  [[nodiscard]] const Leader* leader() const { return leader_.get(); }  // Null: it does not lead.
  [[nodiscard]] const EventLog& events() const { return events_; }

 private:
  // From outside to the cores.
  void perform(election::Output output);
  void fact(const election::Fact& fact);
  void arm_timer();
  void timer_due(Time armed);
  void housekeeping();
  void keep_guard();
  void look_at_guard();
  void write_deadline(bool lower_only);
  void host_said(const election::HostStatus& host);

  // Reports of this host, wherever the leader is.
  void report_changed(bool always);
  void send_report(HostId leader);

  // While this host leads.
  void lead(Term term);
  void stop_leading();
  void leader_changed(const std::optional<Term>& leader);
  void cluster_recovered(const election::ClusterRecovered& it);
  void host_changed(HostId host, HostState state, const std::string& text);
  void tell_members();
  void forget_maintenance(HostId host);
  void write(std::vector<election::CatalogChange> changes, WriteDone done);
  void write_done(election::WriteId write, WriteOutcome outcome, const std::string& why);
  void unhold_returned();

  // Proof that hosts are off: agent_fencing.cpp. (rule 14)
  [[nodiscard]] election::FencingRecord fencing_record(HostId host, bool fenced) const;
  void write_lost(const std::map<HostId, election::FencingRecord>& marks, const WriteDone& done);
  void unmark(HostId host);
  void confirm_lost(const std::vector<HostId>& hosts, const WriteDone& done);
  void unmark_returned();
  [[nodiscard]] bool being_written(const std::string& key) const;
  [[nodiscard]] FencerHooks fencer_hooks();

  // Who was there before the site was down: agent_outage.cpp.
  struct BootsNow {
    BootRecord record;
    // It may be written down: every host has spoken or is lost. What is written before that cannot
    // be compared any more.
    bool settled = true;
    Time until{};  // So long the missing ones are waited for.
  };
  void begin_boots();
  [[nodiscard]] BootRecord boots() const;  // As leaders have written it down.
  [[nodiscard]] BootsNow boots_now(const BootRecord& before) const;
  [[nodiscard]] std::optional<FullOutage> blackout() const;
  void note_boots();

  // Hosts that come by a token: agent_join.cpp.
  void tell_invited();
  void give_votes();
  [[nodiscard]] api::JoinView cluster_settings() const;

  // What monitoring sees, and programs are told: agent_metrics.cpp.
  [[nodiscard]] std::string metrics() const;
  [[nodiscard]] HostProblem ailment() const;
  void measure(Time due);
  void happened(api::HookView what) const;
  void host_lost(HostId host, bool added);
  void count(LeaderHooks& hooks);

  void ask_hold(Time give_up);
  void leave(bool held);

  [[nodiscard]] WorkerHooks worker_hooks();
  [[nodiscard]] LeaderHooks leader_hooks();
  [[nodiscard]] RequestHooks request_hooks();
  [[nodiscard]] EventReplicationHooks chronicle_hooks();
  [[nodiscard]] GuestSessionsHooks guests_hooks();
  [[nodiscard]] std::vector<HostFacts> host_facts() const;
  [[nodiscard]] std::vector<HostFacts> usable_hosts() const;
  [[nodiscard]] std::vector<api::HostRow> host_rows() const;
  [[nodiscard]] std::vector<ResourceStatus> local_status() const;
  [[nodiscard]] ClusterAddresses cluster_addresses() const;
  void change_members(std::vector<election::Member> members, HostId leaves, WriteDone done);
  [[nodiscard]] std::string who_is_missing() const;
  [[nodiscard]] std::string taken_out() const;
  [[nodiscard]] Time now() const { return executor_.now(); }

  const Config config_;
  const std::string boot_, process_;
  const AgentSeams seams_;
  Executor& executor_;
  Store& store_;
  EventLog events_;
  election::Node node_;
  Outbox outbox_;
  std::unique_ptr<Worker> worker_;
  std::unique_ptr<Leader> leader_;
  Time leads_since_{}, boots_until_{};
  std::unique_ptr<Fencer> fencer_;                     // While this host leads.
  std::map<HostId, election::FencingRecord> fencing_;  // As they were when their fencing began.
  Requests requests_;
  EventReplication chronicle_;
  GuestSessions guests_;
  MetricsRegistry meter_;

  Time armed_ = Time::max();  // When the node's timer looks next.
  struct Writing {
    WriteDone done;
    std::vector<std::string> keys;
  };
  std::map<election::WriteId, Writing> writes_;
  std::uint64_t next_write_ = 1;
  std::map<HostId, int> marking_;  // Lost marks that are being stored: no command goes there.
  std::optional<HostId> leaving_;  // Being removed: gets nothing to run.
  std::set<std::string> invited_;  // As told last.
  std::map<HostId, std::string> refused_peers_;  // With the reason; see peer_refused().
  Time next_vote_{};                             // Not before.
  std::string report_digest_;
  std::uint64_t reports_ = 0;  // Sent so far.
  Term reported_term_;
  std::uint64_t reported_spell_ = 0;
  std::optional<Time> leaderless_since_;
  std::uint64_t guard_changes_ = 0;
  std::optional<std::string> guard_error_;  // As told last.
  bool stopping_ = false, left_ = false;
  bool hold_unknown_ = false;  // Whether the last word of a hold was stored.
  bool stood_down_ = false;    // The page is not ours any more.
};

}  // namespace cierzo
