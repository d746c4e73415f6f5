#include "agent/leader/upgrade/upgrades.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/codec.hpp"

namespace cierzo {
namespace {

constexpr const char* upgrade_mark_prefix = "upgrade-drain/";
constexpr Duration upgrade_inspection_interval = std::chrono::milliseconds(250);

// A scrub can take days, and is repeated by itself, so it does not count.
std::string describe_job_on(const JobRecords& records, HostId host) {
  for (const auto& [id, job] : records) {
    const auto is_there = [&](const auto& part) { return part.host() == host.value; };
    if (!has_ended(job.state()) && !job.has_scrub() && std::ranges::any_of(job.parts(), is_there))
      return kind_name(job.kind()) + " " + id;
  }
  return {};
}

// Returns a text that changes with every fact about the hosts that a decision can rest on.
std::string summarize_hosts(const election::Members& members,
                            const std::vector<upgrade::Host>& hosts) {
  std::string text;
  for (const upgrade::Host& host : hosts) {
    jobs::UpgradeReport report = host.report.value_or(jobs::UpgradeReport{});
    report.clear_sent_at();
    report.clear_tail();
    text += fmt::format("{} {} {} {} {} {} {}\n", host.id.value, members.is_voter(host.id),
                        to_string(host.state), host.is_stopping, host.is_drained_by_upgrade,
                        host.busy_with, report.SerializeAsString());
  }
  return text;
}

}  // namespace

std::string upgrade_mark_key(HostId host) {
  return upgrade_mark_prefix + std::to_string(host.value);
}

const jobs::Job* find_open_upgrade(const JobRecords& records) {
  for (const auto& [id, job] : records) {
    if (job.has_upgrade() && !has_ended(job.state())) return &job;
  }
  return nullptr;
}

std::string find_upgrade_draining(const JobRecords& records, HostId host) {
  const jobs::Job* job = find_open_upgrade(records);
  if (job == nullptr) return {};
  const jobs::Upgrade& state = job->upgrade();
  const bool needs_drain =
      state.step() >= jobs::Upgrade::DRAIN && state.step() != jobs::Upgrade::RESYNC;
  const bool is_current =
      state.done() < state.hosts_size() && state.hosts(state.done()) == host.value;
  return needs_drain && is_current ? job->id() : "";
}

void Upgrades::catalog_changed(const election::Catalog& catalog) {
  drain_marks_.clear();
  for (const CatalogEntry& entry : entries_under(catalog, upgrade_mark_prefix))
    drain_marks_[upgrade_mark_prefix + entry.name] = entry.value;
}

std::string Upgrades::describe_unfinished(const JobRecords& records, HostId host) const {
  const std::string* id = find_value(drain_marks_, upgrade_mark_key(host));
  const jobs::Job* open = find_open_upgrade(records);
  if (!id || (open && open->id() == *id) || !deps_.desired.maintenance().drained.contains(host))
    return {};
  const jobs::Job* job = find_value(records, *id);
  return "its upgrade has stopped" + (job ? ": " + job->message() : "");
}

void Upgrades::received(HostId from, const jobs::Message& message) {
  if (!message.has_upgrade_report()) return;
  const jobs::UpgradeReport& report = message.upgrade_report();
  const bool is_plausible = report.sent_at() <= deps_.executor.now() / std::chrono::milliseconds(1);
  const jobs::UpgradeReport* known = find_value(reports_, from);
  if (is_plausible && report.sent_at() >= (known ? known->sent_at() : 0)) reports_[from] = report;
}

upgrade::Facts Upgrades::collect_facts(const JobRecords& records) const {
  return {deps_.cluster(), deps_.election->members(), collect_hosts(records)};
}

std::vector<upgrade::Host> Upgrades::collect_hosts(const JobRecords& records) const {
  std::vector<upgrade::Host> hosts;
  const HostMaintenance& stored = deps_.desired.maintenance();
  for (const HostFacts& member : deps_.election->all_hosts()) {
    upgrade::Host host{member.id, member.name, member.state};
    host.is_stopping =
        stored.shutdowns.contains(host.id) || deps_.election->is_recorded_stopped(host.id);
    host.is_drained = stored.drained.contains(host.id);
    host.is_drained_by_upgrade =
        host.is_drained && drain_marks_.contains(upgrade_mark_key(host.id));
    host.busy_with = describe_job_on(records, host.id);
    const jobs::UpgradeReport* report = find_value(reports_, host.id);
    const Time oldest = deps_.executor.now() - upgrade::report_lifetime;
    if (report && std::chrono::milliseconds(report->sent_at()) >= oldest) host.report = *report;
    hosts.push_back(std::move(host));
  }
  return hosts;
}

void Upgrades::send_orders(const jobs::Job& job, const upgrade::Decision& decision) const {
  jobs::Message message;
  jobs::UpgradeOrder& order = *message.mutable_upgrade_order();
  order.set_job(job.id());
  order.set_boot(job.upgrade().boot());
  order.set_sent_at(deps_.executor.now() / std::chrono::milliseconds(1));
  for (const HostFacts& host : deps_.election->all_hosts()) {
    order.set_action(host.id == decision.host ? decision.action : jobs::UpgradeOrder::INSPECT);
    deps_.peers.send(host.id, JobMessage{message.SerializeAsString()});
  }
}

void Upgrades::begin_round(JobRound& round) {
  auto obsolete = drain_marks_;
  for (const auto& [host, drain] : deps_.desired.maintenance().drained)
    obsolete.erase(upgrade_mark_key(host));
  for (const auto& [key, id] : obsolete) round.changes[key] = std::nullopt;
}

std::optional<upgrade::Decision> Upgrades::decide(JobRound& round, const jobs::Job& job) {
  if (std::exchange(timed_job_, job.id()) != job.id()) timers_ = {};
  const std::string canceled = jobs_.cancel_reason(job);
  // The end of a canceled job needs no plan.
  if (!canceled.empty()) return upgrade::decide(collect_facts(round.jobs), job, canceled, timers_);
  const election::Members members = deps_.election->members();
  const std::vector<upgrade::Host> hosts = collect_hosts(round.jobs);
  std::optional<jobs::Job> selftest;
  if (const jobs::Job* found = find_value(round.jobs, job.upgrade().selftest_job()))
    selftest = *found;
  const auto work = [members, hosts, selftest, job, before = timers_](const ClusterState& then) {
    upgrade::Timers timers = before;
    upgrade::Decision decision = upgrade::decide({then, members, hosts, selftest}, job, {}, timers);
    return std::pair(std::move(decision), timers);
  };
  auto result = round.compute(job, work, summarize_hosts(members, hosts));
  if (!result) return std::nullopt;
  timers_ = result->second;
  return std::move(result->first);
}

void Upgrades::advance(JobRound& round, jobs::Job job) {
  if (deps_.executor.now() >= next_inspection_) {
    next_inspection_ = deps_.executor.now() + upgrade_inspection_interval;
    send_orders(job);
  }
  std::optional<upgrade::Decision> decided = decide(round, job);
  if (!decided) return;
  upgrade::Decision& decision = *decided;
  jobs_.transient_state(job).note = decision.note;
  jobs_.transient_state(job).progress = decision.progress;
  if (const jobs::Job* selftest = find_value(round.jobs, job.upgrade().selftest_job());
      selftest && !has_ended(selftest->state()))
    jobs_.transient_state(job).progress = jobs_.progress(*selftest).message();
  if (decision.action != jobs::UpgradeOrder::INSPECT && deps_.may_act()) send_orders(job, decision);
  if (decision.drain == DrainOrder{}) {
    round.changes[drain_key(decision.host)] = std::nullopt;
  } else if (decision.drain) {
    round.changes[drain_key(decision.host)] = encode_drain(*decision.drain);
    round.changes[upgrade_mark_key(decision.host)] = job.id();
  }
  if (!decision.job) return;
  jobs::Job& next = *decision.job;
  if (decision.begins_selftest) {
    jobs::Job selftest = jobs_.make_job(deps_.random_id(), jobs::SELFTEST);
    selftest.set_user(job.user());
    selftest.mutable_selftest()->set_only_host(decision.host.value);
    selftest.mutable_selftest()->set_upgrade_job(job.id());
    next.mutable_upgrade()->set_selftest_job(selftest.id());
    round.put(selftest);
  }
  if (next.started_at() == 0) next.set_started_at(deps_.wall_seconds());
  if (next.output().end() > job.output().end())
    deps_.events.add("job", deps_.election->members().name(decision.host),
                     "upgrade of " + decision.note);
  if (!has_ended(next.state())) return round.put(next);
  round.finish(next, next.state(), next.message());
}

void Upgrades::describe(const jobs::Job& job, api::JobRow& row) const {
  if (const jobs::Upgrade& state = job.upgrade(); state.done() < state.hosts_size())
    row.set_subject(deps_.election->members().name({state.hosts(state.done())}));
}

}  // namespace cierzo
