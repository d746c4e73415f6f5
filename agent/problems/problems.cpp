#include "agent/problems/problems.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "agent/problems/remedies.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/model/reason.hpp"

namespace cierzo::problems {
namespace {

constexpr std::size_t named_max = 5;         // Names in a problem that affects many objects.
constexpr std::size_t listed_hosts_max = 3;  // More hosts in one state form a single problem.

std::string appended(const char* separator, const std::string& text) {
  return text.empty() ? text : separator + text;
}

template <class Element, class ToText = std::identity>
std::string abbreviated_list(const std::vector<Element>& all, ToText name = {}) {
  if (all.size() <= named_max) return manifests::join(all, ", ", name);
  return manifests::join(std::span(all).first(named_max), ", ", name) + " and " +
         std::to_string(all.size() - named_max) + " more";
}

// Returns the problem "TITLE: DETAIL" of one object, without advice.
Problem titled(const std::string& key, const std::string& title, const std::string& detail) {
  return {title + ": " + detail, {}, {{key, title}}};
}

std::string host_advice(const api::StatusView& view, const api::HostRow& host) {
  if (host.reason_has_advice()) return {};
  // A host that leads a rival cluster sends no heartbeats but still runs its VMs. Confirming it
  // lost would run them twice. (status_view.cpp, rival_cluster)
  if (host.reason_code() == api::HostReason::rival_cluster) return {};
  if (host.state() == api::HostState::stopped) {
    return "run systemctl start agentd on that host; if it is powered off, run: agentctl "
           "host confirm-lost " +
           host.name();
  }
  if (host.state() != api::HostState::lost) return {};
  if (is_confirmation_awaited(view, host))
    return "check the host; if it is powered off, run: agentctl host confirm-lost " + host.name();
  return "start or repair the host, and it rejoins by itself. If it is gone for good, run: "
         "agentctl host remove " +
         host.name();
}

// Each fault is a subject of its own, so that a lasting one does not hide the next.
std::vector<notify::Subject> host_subjects(const api::HostRow& host) {
  using Code = api::HostReason;
  std::vector<notify::Subject> subjects;
  for (const int value : host.reason_codes()) {
    const auto code = static_cast<Code::Value>(value);
    if (code == Code::maintenance || code == Code::drained || code == Code::shutdown ||
        code == Code::image_copy || code == Code::link_missing || code == Code::unreachable) {
      continue;
    }
    std::string words = api::word(code);
    std::ranges::replace(words, '_', ' ');
    subjects.push_back({"host/" + host.name() + "/" + api::word(code), host.name() + ": " + words});
  }
  if (subjects.empty()) return {{"host/" + host.name() + "/other", host.name() + " is unhealthy"}};
  return subjects;
}

// An instance that fails for good is news also to those who know that it was unhealthy.
std::string instance_key(const api::InstanceRow& instance, bool has_failed) {
  return (has_failed ? "failed/" : "instance/") + instance.name();
}
std::string instance_key(const api::InstanceRow& instance) {
  return instance_key(instance, instance.state() == api::InstanceState::failed);
}

std::string state_of(const api::InstanceRow& instance) {
  const bool runs = instance.state() == api::InstanceState::running;
  return runs && is_unhealthy(instance) ? api::word(instance.health())
                                        : api::word(instance.state());
}

std::string state_phrase(const api::InstanceRow& instance, bool many) {
  if (instance.state() == api::InstanceState::failed) return many ? " have failed" : " has failed";
  if (instance.state() == api::InstanceState::rescue)
    return many ? " are in rescue" : " is in rescue";
  const bool is_pending = instance.state() == api::InstanceState::pending;
  return (many ? " are " : " is ") + (is_pending ? "not running" : state_of(instance));
}

// Says what has become of the VMs of a lost host, such as " Its 2 VMs run on node1."
std::string describe_failover(const api::StatusView& view, const api::HostRow& host) {
  const std::set<std::string> names(host.last_instances().begin(), host.last_instances().end());
  std::set<std::string> new_hosts;
  std::map<std::string, std::vector<const api::InstanceRow*>> others;  // By their state.
  std::size_t all = 0, running = 0;
  for (const api::ResourceRow& resource : view.resources()) {
    if (resource.ensure() != api::DesiredState::running) continue;
    for (const api::InstanceRow& row : resource.instances()) {
      if (!names.contains(row.name()) || row.state() == api::InstanceState::stopped) continue;
      ++all;
      if (row.state() == api::InstanceState::running && !is_unhealthy(row)) {
        ++running;
        new_hosts.insert(row.host());
      } else {
        others[state_of(row)].push_back(&row);
      }
    }
  }
  std::string text;
  if (running > 0) {
    text = all == 1         ? " Its VM"
           : running == all ? " Its " + counted(all, "VM")
                            : " " + std::to_string(running) + " of its " + counted(all, "VM");
    text += running == 1 ? " runs on " : " run on ";
    text += new_hosts.size() > 2 ? counted(new_hosts.size(), "other host")
                                 : manifests::join(new_hosts, " and ");
    text += ".";
  }
  for (const auto& [state, rows] : others) {
    const std::string list = abbreviated_list(rows, &api::InstanceRow::name);
    text += rows.front()->state() == api::InstanceState::unknown
                ? " The state of " + list + " is unknown."
                : " " + list + state_phrase(*rows.front(), rows.size() > 1) + ".";
  }
  return text;
}

void add_hosts(const api::StatusView& view, std::vector<Problem>& found) {
  std::map<std::string, std::vector<const api::HostRow*>> offline;
  for (const api::HostRow& host : view.hosts()) {
    // A host that flaps is one problem, and not a new one with each gap.
    const bool flaps = host.state() == api::HostState::unreachable && !host.degraded().empty();
    if (host.state() != api::HostState::online && !flaps) {
      offline[api::word(host.state())].push_back(&host);
    } else if (!host.reason().empty() && !host.healthy()) {
      found.push_back({host.name() + ": " + host.reason(), {}, host_subjects(host)});
      found.back().remedies = host_remedies(view, host);
    }
  }
  for (const auto& [state, hosts] : offline) {
    std::vector<notify::Subject> subjects;
    for (const api::HostRow* host : hosts)
      subjects.push_back({"offline/" + host->name(), host->name() + " is " + state});
    if (hosts.size() > listed_hosts_max) {
      found.push_back({counted(hosts.size(), "host") + " are " + state + ": " +
                           abbreviated_list(hosts, &api::HostRow::name),
                       "see: agentctl host list", subjects, true});
      found.back().remedies = outage_remedies(view);
      continue;
    }
    for (std::size_t i = 0; i < hosts.size(); ++i) {
      const bool is_down = hosts[i]->has_down_at() && !hosts[i]->reason().empty();
      found.push_back({is_down ? hosts[i]->name() + " has been " + hosts[i]->reason() + "." +
                                     describe_failover(view, *hosts[i])
                               : subjects[i].title + appended(": ", hosts[i]->reason()),
                       host_advice(view, *hosts[i]),
                       {subjects[i]},
                       true});
      found.back().remedies = host_remedies(view, *hosts[i]);
    }
  }
}

// Returns the advice for an instance that no host can take, or an empty string.
std::string placement_advice(const std::string& reason_code) {
  switch (parse_reason_code(reason_code)) {
    case ReasonCode::unknown_pool_host:
      return "correct the pool in the manifest, or remove it to allow any host";
    case ReasonCode::affinity_unsatisfied:
      return "add a host or memory, or relax affinity or anti_affinity in the manifest";
    case ReasonCode::image_path_missing:
      return "copy the image to that path on each host, or let Cierzo distribute it by name: "
             "agentctl image import FILE";
    case ReasonCode::image_missing:
      return "add the image on one host with: agentctl image import URL|FILE";
    default:
      return {};
  }
}

// A new host does not help a VM that can start only where its data is.
std::string capacity_advice(const api::InstanceRow& instance) {
  const std::string shrink = "lower vm_mem or vm_ncpu in the manifest";
  if (instance.bound_to().empty() && instance.replication().in_sync().empty())
    return shrink + ", stop other VMs, or add a host";
  return shrink + ", or stop or migrate other VMs of " +
         (instance.bound_to().empty() ? instance.replication().in_sync(0) : instance.bound_to());
}

// Describes one instance, or several with the same state and reason.
Problem instance_problem(const std::string& resource,
                         const std::vector<const api::InstanceRow*>& instances) {
  const api::InstanceRow& first = *instances.front();
  const std::string reason = appended(": ", first.reason());
  Problem problem;
  for (const api::InstanceRow* instance : instances) {
    const bool only_runs = state_of(first) == api::word(api::InstanceState::running);
    problem.subjects.push_back(
        {instance_key(*instance),
         instance->name() + (only_runs ? " has a problem" : state_phrase(first, false))});
  }
  if (instances.size() == 1) {
    problem.text =
        first.name() + state_phrase(first, false) + appended(" on ", first.host()) + reason;
  } else {
    problem.text = counted(instances.size(), "instance") + " of " + resource +
                   state_phrase(first, true) + reason + " (" +
                   abbreviated_list(instances, &api::InstanceRow::name) + ")";
  }
  if (first.reason_has_advice() || first.state() == api::InstanceState::unknown) return problem;
  problem.hint = parse_reason_code(first.reason_code()) == ReasonCode::insufficient_capacity
                     ? capacity_advice(first)
                     : placement_advice(first.reason_code());
  if (!problem.hint.empty()) return problem;
  const bool runs = !first.host().empty() && first.state() != api::InstanceState::pending &&
                    parse_reason_code(first.reason_code()) != ReasonCode::cloud_error;
  problem.hint =
      std::string(runs ? "see: agentctl logs " : "see: agentctl describe ") + first.name();
  return problem;
}

// Instances whose disks lack a replica for the same reason form one problem.
void add_degraded_disks(const api::StatusView& view, std::vector<Problem>& found) {
  std::map<std::string, std::vector<std::string>> by_reason;
  for (const api::ResourceRow& resource : view.resources()) {
    for (const api::InstanceRow& instance : resource.instances()) {
      const api::ReplicationRow& disk = instance.replication();
      if (disk.blocked()) by_reason[disk.reason()].push_back(instance.name());
    }
  }
  for (const auto& [reason, names] : by_reason) {
    std::vector<notify::Subject> subjects;
    for (const std::string& name : names)
      subjects.push_back({"replica/" + name, name + " has no replica"});
    found.push_back(
        {abbreviated_list(names) + (names.size() == 1 ? " has" : " have") +
             " no replica and cannot fail over: " + reason,
         "a replica is made as soon as that is resolved; to do without one, set disk_mode: "
         "local in the manifest",
         subjects});
    found.back().remedies = {{"show_vm", {names.front()}}};
  }
}

// While a host is away, that is the problem, and a missing standby only follows from it.
void add_missing_standbys(const api::StatusView& view, std::vector<Problem>& found) {
  if (std::ranges::any_of(found, &Problem::is_outage)) return;
  for (const api::ResourceRow& resource : view.resources()) {
    for (const api::InstanceRow& instance : resource.instances()) {
      if (!instance.standby().blocked()) continue;
      found.push_back(titled("standby/" + instance.name(), instance.name() + " has no standby",
                             instance.standby().reason()));
      found.back().hint =
          "a failover takes a boot until that is resolved; to accept that, remove standby from the "
          "manifest";
      found.back().remedies = {{"edit", {resource.name()}}};
    }
  }
}

// A prediction swings during an outage, maintenance, a sync or the boot of a standby.
bool has_steady_prediction(const api::StatusView& view, const api::ResourceRow& resource) {
  const auto is_in_service = [](const api::HostRow& host) {
    return host.state() == api::HostState::online && !host.maintenance() &&
           !host.drained_for_reboot() && host.reason_code() != api::HostReason::no_report;
  };
  const auto awaits_standby = [](const api::InstanceRow& instance) {
    return instance.has_standby() && instance.standby().state() != "ready" &&
           !instance.standby().blocked();
  };
  return resource.state() == api::ResourceState::running && view.network_maintenance().empty() &&
         std::ranges::none_of(resource.instances(), awaits_standby) &&
         (resource.recovery().state() != api::RecoveryState::never ||
          std::ranges::all_of(view.hosts(), is_in_service));
}

void add_slow_recovery(const api::StatusView& view, const api::ResourceRow& resource,
                       std::vector<Problem>& found) {
  const api::RecoveryRow& recovery = resource.recovery();
  if (!recovery.misses_goal() || !has_steady_prediction(view, resource)) return;
  found.push_back(titled("recovery/" + resource.name() + "/goal",
                         resource.name() + " would not recover within " +
                             std::to_string(static_cast<int>(recovery.goal_seconds())) + " s",
                         recovery.text()));
  found.back().hint = recovery.hint();
  found.back().remedies = {{"edit", {resource.name()}}};
}

void add_differing_disks(const api::StatusView& view, std::vector<Problem>& found) {
  for (const api::ResourceRow& resource : view.resources()) {
    for (const api::InstanceRow& instance : resource.instances()) {
      if (const auto& saved = instance.replication().saved(); saved.suspect_blocks() > 0) {
        found.push_back(titled("damage/" + instance.name(),
                               "the disk of " + instance.name() + " may be damaged", saved.text()));
        found.back().hint = saved.hint();
        found.back().remedies = {{"scrub_disk", {instance.name()}}};
      }
      const api::ScrubRow& scrub = instance.replication().scrub();
      if (scrub.unresolved_blocks() == 0) continue;
      found.push_back({instance.name() + ": a scrub found that " + scrub.result(),
                       "name the host with the right data: agentctl disk scrub " + instance.name() +
                           " --keep HOST",
                       {{"scrub/" + instance.name(),
                         "the copies of the disk of " + instance.name() + " differ"}}});
      found.back().remedies = {{"scrub_disk", {instance.name()}}};
    }
  }
}

void add_overdue_maintenance(const api::StatusView& view, std::vector<Problem>& found) {
  for (const std::string& host : view.overdue_maintenance()) {
    found.push_back(
        titled(host.empty() ? "maintenance" : "maintenance/" + host,
               (host.empty() ? "the cluster" : host) + " has been in maintenance for over an hour",
               "its VMs are neither repaired nor failed over"));
    found.back().hint = "to end it, run: agentctl maintenance off" + appended(" ", host) +
                        "; to give it an end, run: agentctl maintenance on " +
                        (host.empty() ? "--cluster" : host) + " --for 2h";
    // The console's banner has that button for the cluster.
    if (!host.empty()) found.back().remedies = {{"end_maintenance", {host}}};
  }
}

void add_quarantine(const api::ResourceRow& resource, std::vector<Problem>& found) {
  if (resource.quarantine().empty()) return;
  found.push_back(titled("quarantine/" + resource.name(), resource.name() + " is quarantined",
                         resource.quarantine()));
  found.back().hint = quarantine_advice(resource.name());
  found.back().remedies = {{"edit", {resource.name()}}};
}

void add_autoscaling(const api::ResourceRow& resource, std::vector<Problem>& found) {
  for (const api::ScaleRow& scale : resource.scale()) {
    const api::AutoscaleRow& row = scale.autoscale();
    const std::string name = resource.name() + "." + scale.role();
    if (!row.limit().empty()) {
      found.push_back({name + " has " + counted(scale.desired(), "instance") + " but needs " +
                           std::to_string(row.recommended()) + ": " + row.limit(),
                       "if capacity is short, add a host, stop other VMs, or lower autoscale.max",
                       {{"scale-out/" + name, name + " cannot scale out"}}});
      found.back().remedies = {{"edit", {resource.name()}}};
    }
    if (row.problem().empty()) continue;
    found.push_back(titled("scale-in/" + name, name + " cannot scale in", row.problem()));
    found.back().remedies = {{"show_resource", {resource.name()}}};
  }
}

// More memory helps only if nothing else prevents the placement.
std::string failover_capacity_advice(const std::string& reason_code) {
  const std::string how_to_disable =
      "; to disable this check, run: agentctl cluster set recovery.failover_capacity=0";
  const std::string other = parse_reason_code(reason_code) == ReasonCode::no_eligible_host
                                ? "make another host eligible, or add one"
                                : placement_advice(reason_code);
  return (other.empty() ? "add a host or memory, or run fewer VMs" : other) + how_to_disable;
}

// An unknown instance that waits for its disk stays unknown until an administrator acts.
// (rule 35: release from self-fencing)
bool will_be_fenced(const api::InstanceRow& instance) {
  return instance.state() == api::InstanceState::unknown &&
         parse_reason_code(instance.reason_code()) != ReasonCode::disk_unavailable;
}

// Returns whether the instance is down until its host returns or its failover begins.
// (rule 33: failover delay)
bool is_down_with_host(const api::InstanceRow& instance) {
  return instance.state() == api::InstanceState::pending &&
         parse_reason_code(instance.reason_code()) == ReasonCode::host_unreachable;
}

// Returns whether the instance is on its way to running, which includes the wait for fencing.
bool is_starting(const api::InstanceRow& instance, const api::ResourceRow& resource) {
  using State = api::InstanceState;
  const State::Value state = instance.state();
  if (is_down_with_host(instance)) return true;
  if (state == State::pending) return !has_problem(instance, resource);
  return will_be_fenced(instance) || state == State::starting || state == State::booting ||
         state == State::configuring;
}

// The problems of a quarantined resource are no longer looked for, which does not resolve them.
void hide_quarantined(const api::ResourceRow& resource, std::vector<std::string>& hidden) {
  const auto is_set_aside = [](const api::InstanceRow& vm) {
    return parse_reason_code(vm.reason_code()) == ReasonCode::quarantined;
  };
  if (resource.quarantine().empty() && std::ranges::none_of(resource.instances(), is_set_aside))
    return;
  const std::string& name = resource.name();
  hidden.insert(hidden.end(),
                {"backup/" + name + "/", "scale-out/" + name + ".", "scale-in/" + name + "."});
  for (const api::InstanceRow& instance : resource.instances()) {
    for (const char* kind : {"failed/", "instance/", "replica/", "standby/", "scrub/", "damage/",
                             "missing-disk/", "missing-file/"})
      hidden.push_back(kind + instance.name());
  }
}

// The health checks of a resource fail while an instance waits for the host that has its data. That
// instance is a problem itself, so theirs are not sent.
void hide_consequences(const api::ResourceRow& resource, notify::Observation& observation) {
  const auto lacks_disk = [](const api::InstanceRow& vm) {
    return parse_reason_code(vm.reason_code()) == ReasonCode::disk_unavailable;
  };
  if (std::ranges::none_of(resource.instances(), lacks_disk)) return;
  for (const api::InstanceRow& instance : resource.instances()) {
    if (!is_unhealthy(instance)) continue;
    const std::string key = instance_key(instance);
    observation.hidden.push_back(key);
    std::erase_if(observation.problems,
                  [&](const Problem& problem) { return problem.subjects.front().key == key; });
  }
}

Problem mass_failure_problem(const api::StatusView& view) {
  return {.text = view.mass_failure(),
          .hint = {},
          .subjects = {{"mass-failure", "mass-failure protection has stopped failover"}},
          .remedies = outage_remedies(view)};
}

api::ProblemRow problem_row(const Problem& problem) {
  const notify::Subject& first = problem.subjects.front();
  const std::size_t others = problem.subjects.size() - 1;
  api::ProblemRow row;
  row.set_key(first.key);
  row.set_title(first.title + (others > 0 ? " (and " + std::to_string(others) + " more)" : ""));
  const std::string repeated = row.title() + ": ";
  row.set_text(problem.text.substr(problem.text.starts_with(repeated) ? repeated.size() : 0));
  row.set_hint(problem.hint);
  row.set_critical(problem.is_outage || first.key.starts_with("failed/") ||
                   first.key == "mass-failure" || first.key.starts_with("missing-disk/") ||
                   std::ranges::any_of(problem.subjects, [](const notify::Subject& subject) {
                     return subject.key.ends_with("/storage_unavailable");
                   }));
  for (const notify::Remedy& remedy : problem.remedies) {
    api::RemedyRow& added = *row.add_remedies();
    added.set_action(remedy.action);
    api::append(*added.mutable_targets(), remedy.targets);
  }
  return row;
}

}  // namespace

std::string abbreviate_names(const std::vector<std::string>& names) {
  return abbreviated_list(names);
}

bool is_unhealthy(const api::InstanceRow& instance) {
  return instance.health() == api::InstanceHealth::failing ||
         instance.health() == api::InstanceHealth::flapping;
}

bool has_problem(const api::InstanceRow& instance, const api::ResourceRow& resource) {
  if (instance.state() == api::InstanceState::failed ||
      instance.state() == api::InstanceState::unknown)
    return true;
  if (is_unhealthy(instance) || instance.overdue() || is_down_with_host(instance)) return true;
  const ReasonCode code = parse_reason_code(instance.reason_code());
  if (code == ReasonCode::resize_blocked || code == ReasonCode::hardware_refused ||
      code == ReasonCode::out_of_space || code == ReasonCode::rescue)
    return true;
  if (code == ReasonCode::cloud_error || code == ReasonCode::guest_unresponsive ||
      code == ReasonCode::health_check_unknown || code == ReasonCode::cloud_init_failed ||
      code == ReasonCode::service_problem) {
    return true;
  }
  // An instance that only waits for other instances or for a launch is fine.
  const bool waits = code == ReasonCode::waiting_for_dependency || code == ReasonCode::cloud_launch;
  const bool degraded = resource.state() == api::ResourceState::degraded ||
                        resource.state() == api::ResourceState::failed;
  return degraded && instance.state() == api::InstanceState::pending &&
         !instance.reason().empty() && !waits;
}

std::vector<Problem> find_problems(const api::StatusView& view) {
  std::vector<Problem> found;
  add_hosts(view, found);
  add_overdue_maintenance(view, found);
  if (!view.clock_problem().empty()) {
    found.push_back({view.clock_problem(),
                     "synchronize the clocks with NTP; see: timedatectl",
                     {{"clocks", "the hosts' clocks disagree"}}});
  }
  for (const api::CloudRow& cloud : view.clouds()) {
    if (cloud.problem().empty()) continue;
    found.push_back({"cloud " + cloud.name() + ": " + cloud.problem(),
                     {},
                     {{"cloud/" + cloud.name(), "cloud " + cloud.name() + " fails"}}});
  }
  for (const api::NotifyFailureRow& target : view.failing_notify_targets()) {
    found.push_back(titled(notify::failing_target_key(target.name()),
                           "notification target " + target.name() + " fails", target.error()));
    found.back().hint = "it is retried; check it with: agentctl notify test " + target.name();
    found.back().remedies = {{"test_notification", {target.name()}}};
  }
  for (const api::ExpiringTokenRow& token : view.expiring_tokens()) {
    found.push_back(titled("token/" + token.name(), "API token " + token.name() + " expires soon",
                           "it is valid until " + token.expires_at()));
    found.back().hint =
        "give its clients a new one from `agentctl token create`, then run: agentctl token "
        "revoke " +
        token.name();
  }
  for (const api::ControllerFailureRow& row : view.failing_controllers()) {
    found.push_back(
        titled("controller/" + row.name(), row.name() + " has an internal error", row.error()));
    found.back().hint =
        "it is retried, and failover between the hosts continues; report this bug with: agentctl "
        "doctor --report";
  }
  for (const api::ResourceRow& resource : view.resources()) {
    add_quarantine(resource, found);
    for (const api::ProblemRow& row : resource.data_problems()) {
      found.push_back(titled(row.key(), row.title(), row.text()));
      found.back().hint = row.hint();
    }
    std::vector<std::pair<std::string, std::string>>
        order;  // The keys of `groups` in order of appearance.
    std::map<std::pair<std::string, std::string>, std::vector<const api::InstanceRow*>> groups;
    for (const api::InstanceRow& instance : resource.instances()) {
      if (!has_problem(instance, resource)) continue;
      const std::pair key{state_of(instance), instance.reason()};
      if (groups[key].empty()) order.push_back(key);
      groups[key].push_back(&instance);
    }
    const bool has_starting = std::ranges::any_of(
        resource.instances(), [&](const auto& vm) { return is_starting(vm, resource); });
    for (const auto& key : order) {
      found.push_back(instance_problem(resource.name(), groups[key]));
      found.back().remedies =
          instance_remedies(view, resource, *groups[key].front(), groups[key].size() > 1);
      found.back().awaits_start = has_starting && is_unhealthy(*groups[key].front());
    }
    add_autoscaling(resource, found);
    add_slow_recovery(view, resource, found);
    const api::BackupSummary& backup = resource.backup();
    for (int i = 0; i < backup.problems_size(); ++i) {
      const std::string kind = i < backup.problem_kinds_size() ? backup.problem_kinds(i) : "other";
      found.push_back({backup.problems(i),
                       "",
                       {{"backup/" + resource.name() + "/" + kind,
                         "the backups of " + resource.name() + " have a problem (" + kind + ")"}}});
      found.back().remedies = backup_remedies(resource, kind);
    }
  }
  add_degraded_disks(view, found);
  add_differing_disks(view, found);
  add_missing_standbys(view, found);
  if (!view.failover_capacity().empty()) {
    found.push_back({view.failover_capacity(),
                     failover_capacity_advice(view.failover_capacity_code()),
                     {{"failover-capacity", "insufficient failover capacity"}}});
  }
  return found;
}

void add_problem_rows(api::StatusView& view) {
  if (!view.mass_failure().empty()) *view.add_problems() = problem_row(mass_failure_problem(view));
  for (const Problem& problem : find_problems(view)) *view.add_problems() = problem_row(problem);
}

notify::Observation observe(const api::StatusView& view) {
  // The job that has made a temporary VM reports its faults.
  if (std::ranges::any_of(view.resources(), &api::ResourceRow::temporary)) {
    api::StatusView lasting = view;
    lasting.clear_resources();
    for (const api::ResourceRow& resource : view.resources()) {
      if (!resource.temporary()) *lasting.add_resources() = resource;
    }
    return observe(lasting);
  }
  notify::Observation made{find_problems(view)};
  const bool has_outage = std::ranges::any_of(made.problems, &Problem::is_outage);
  // The status shows this one above the others.
  if (!view.mass_failure().empty()) made.problems.push_back(mass_failure_problem(view));
  for (const api::HostRow& host : view.hosts()) {
    if (host.state() != api::HostState::online || host.reason_code() == api::HostReason::no_report)
      made.hidden.push_back("host/" + host.name() + "/");
    if (host.state() == api::HostState::unreachable) made.awaits_fencing = true;
    // The failover capacity is not checked without all reports.
    if (host.reason_code() == api::HostReason::no_report || !view.mass_failure().empty())
      made.hidden.emplace_back("failover-capacity");
  }
  for (const api::ResourceRow& resource : view.resources()) {
    for (const api::InstanceRow& instance : resource.instances()) {
      made.instances[instance.name()] = {state_of(instance) + appended(" on ", instance.host()),
                                         is_starting(instance, resource)};
      if (has_problem(instance, resource))
        made.hidden.push_back(
            instance_key(instance, instance.state() != api::InstanceState::failed));
      if (will_be_fenced(instance)) made.awaits_fencing = true;
      // A new leader takes minutes to find it overdue again.
      if (instance.state() != api::InstanceState::running &&
          instance.state() != api::InstanceState::stopped)
        made.hidden.push_back(instance_key(instance, false));
    }
    const bool may_have_goal = !resource.has_recovery() || resource.recovery().has_goal_seconds();
    if (may_have_goal && resource.state() != api::ResourceState::stopped &&
        !has_steady_prediction(view, resource)) {
      made.hidden.push_back("recovery/" + resource.name() + "/");
    }
    hide_quarantined(resource, made.hidden);
    if (has_outage) hide_consequences(resource, made);
  }
  return made;
}

}  // namespace cierzo::problems
