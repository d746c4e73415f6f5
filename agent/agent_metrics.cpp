// What monitoring sees of this agent, and what programs of hooks.d are told.
#include <utility>

#include "agent/agent.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/runtime/clock.hpp"
#include "monitor/metrics/prometheus.hpp"

namespace cierzo {
namespace {

double seconds(Duration duration) { return std::chrono::duration<double>(duration).count(); }

constexpr const char* host_states[] = {"alive", "suspect", "lost", "held"};

}  // namespace

// How late the loop is with what was due, and how much of the permit is left at that moment.
void Agent::measure(Time due) {
  meter_.loop_delay.add(std::max(0.0, seconds(now() - due)));
  if (node_.deadline() == Time{}) return;  // It never had one.
  meter_.permit_slack.add(now(), std::max(0.0, seconds(node_.deadline() - now())));
}

// Every agent tells of itself; of the site only its leader does, so that nothing is counted twice.
std::string Agent::metrics() const {
  Exposition out;
  const double slack = std::max(0.0, seconds(node_.deadline() - now()));
  const bool leads = leader_ && node_.ready(now());
  const auto leader = node_.leader();
  out.family("build_info", "gauge", "1, with the version of the agent.");
  out.sample(1, {{"version", software_version}});
  out.gauge("leader", "1 where this host leads the site, else 0.", leads ? 1 : 0);
  out.gauge("leader_known", "1 where this host knows a leader, itself included; 0: it is cut off.",
            leader ? 1 : 0);
  out.gauge("term", "Term of that leader; 0 where there is none.",
            leader ? static_cast<double>(leader->counter) : 0);
  out.counter("leader_changes_total", "How often this host saw the leader change, or go.",
              meter_.leader_changes);
  out.counter("elections_won_total", "How often this host began to lead.", meter_.elections_won);
  out.gauge("permit_slack_seconds", "How long this host's VMs may run on without a new permit.",
            slack);
  out.gauge("permit_slack_lowest_seconds", "The least of it within the last one to two minutes.",
            std::min(meter_.permit_slack.value(), slack));
  out.gauge("guard_alive", "1 where a guard looks after this host's VMs.",
            guard_error_ && guard_error_->empty() ? 1 : 0);
  out.histogram("loop_delay_seconds", "How late the agent's main loop did what was due.",
                meter_.loop_delay);
  out.family("queue_length", "gauge",
             "What waits: changes being stored, requests sent to the leader, commands under way.");
  out.sample(static_cast<double>(writes_.size()), {{"queue", "writes"}});
  out.sample(static_cast<double>(requests_.waiting()), {{"queue", "requests"}});
  out.sample(static_cast<double>(leads ? leader_->under_way() : 0), {{"queue", "commands"}});
  out.process();
  if (!leads) return out.text();

  std::map<std::string, int> hosts;
  for (const HostFacts& host : host_facts()) ++hosts[to_string(host.state)];
  out.family("hosts", "gauge", "Hosts of the site by state.");
  for (const char* state : host_states) out.sample(hosts[state], {{"state", state}});
  out.gauge("brake", "1 where too many hosts are away for anything to be replaced.",
            leader_->brake().on ? 1 : 0);
  const auto& breakers = leader_->desired().breakers();
  out.gauge("breakers_open", "Roles of instances that are left alone until somebody resets them.",
            static_cast<double>(std::count_if(breakers.begin(), breakers.end(),
                                              [](const auto& it) { return !it.second.reset; })));
  add_resources(out, meter_.status());
  add_leader(out, meter_);
  return out.text();
}

HostProblem Agent::ailment() const {
  if (stopping_) return {"the agent is being stopped", "start it: systemctl start agentd"};
  if (!node_.leader()) {
    return {"no leader: " + who_is_missing(), "see who answers with: agentctl hosts"};
  }
  const election::Member* self = node_.members().find(config_.self);
  if (self != nullptr && self->witness) return {};
  if (guard_error_ && !guard_error_->empty()) {
    return {"no VM may run on this host: " + *guard_error_, "systemctl status cierzo-guard"};
  }
  const Report own = worker_->report();
  if (own.hypervisor_answers) return {};
  return {"its hypervisor does not answer: " + own.hypervisor_error, "systemctl status libvirtd"};
}

void Agent::happened(api::HookView what) const {
  if (!seams_.happened) return;
  what.time = wall_clock();
  what.agent = config_.name;
  what.term = node_.term().counter;
  seams_.happened(what);
}

void Agent::host_lost(HostId host, bool added) {
  const election::Member* member = node_.members().find(host);
  if (added || member == nullptr) return;  // Nothing was ever heard of it.
  ++meter_.hosts_lost;
  happened({.event = "host-lost", .host = member->name, .message = member->name + " is lost"});
}

void Agent::count(LeaderHooks& hooks) {
  meter_.begin_term();
  hooks.issued = [this](const Action& action) {
    meter_.issued(action, verb_of(action.work));
    const auto* start = std::get_if<StartVm>(&action.work);
    if (start == nullptr || !start->replaces) return;
    const std::string host = node_.members().name(action.on);
    happened({.event = "instance-replaced",
              .host = host,
              .instance = action.instance.value,
              .message = to_string(action, host)});
  };
  hooks.failed = [this](const std::string& verb, bool refused) {
    ++(refused ? meter_.refusals : meter_.failures)[verb];
  };
  hooks.breaker_opened = [this](const CircuitBreaker& breaker) {
    ++meter_.breakers_opened;
    happened({.event = "breaker-open",
              .instance = breaker.instance.value,
              .role = breaker.role.value,
              .message = breaker.reason});
  };
  hooks.seen = [this](std::vector<ResourceStatus> status) {
    meter_.seen(now(), std::move(status));
  };
}

}  // namespace cierzo
