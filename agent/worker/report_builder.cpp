// What a host says of itself.
#include <algorithm>

#include "agent/worker/worker.hpp"

namespace cierzo {
namespace {

// Of an instance that is not here any more. Once it is forgotten a VM of a drained host is stopped
// to be tried here again.
constexpr Duration failure_kept = std::chrono::hours(24);
constexpr std::uint64_t free_memory_step_kib = 64 * 1024;  // Reports do not follow every page.

}  // namespace

// Is there nothing of it here that others have to know?
bool Worker::is_over(const InstanceName& name, const Local& local, Time now) const {
  const Leave* leave = migrator_.leave(name);
  const bool left = leave != nullptr && leave->state == Leave::State::left;
  return !local.domain && !local.overlay && !local.unarrived && local.shared == Incarnation{} &&
         (!left || now - local.since > failure_kept) &&
         (local.start.count == 0 || now - local.start.last > failure_kept);
}

Observed Worker::observe(const InstanceName& name, const Local& local, Time now) const {
  const auto aged = [now](Failure failure) {
    failure.last = now - failure.last;
    return failure;
  };
  Observed seen;
  seen.name = name;
  seen.host = config_.self;
  seen.overlay = local.overlay.has_value();
  seen.start = aged(local.start);
  seen.configure = aged(local.configure);
  if (const Leave* leave = migrator_.leave(name)) {
    seen.leave = *leave;
    seen.leave.failure = aged(leave->failure);
  }
  if (local.unarrived) seen.arrival = Arrival::coming;
  seen.resets = local.resets;
  seen.since =
      now - (local.watch ? std::max(local.since, local.watch->answers_since()) : local.since);
  seen.presence = local.domain ? Presence::present : Presence::absent;
  if (!local.domain && local.overlay) {
    seen.incarnation = local.overlay->last;
    seen.disk_unused = local.overlay->unused;
  }
  if (!local.domain && local.shared != Incarnation{}) {
    seen.incarnation = local.shared;
    seen.disk = Disk::shared;
  }
  if (local.domain) {
    const DomainMetadata& metadata = local.domain->metadata;
    seen.run = local.run;
    seen.arrival = local.domain->arrival;
    if (local.run == RunState::paused) seen.paused_under = guard_.stopped_under(name);
    seen.resume = aged(local.resume);
    seen.resource = metadata.resource;
    seen.incarnation = metadata.incarnation;
    seen.spec_digest = metadata.spec_digest;
    seen.fresh_disk = metadata.fresh_disk;
    seen.role_names.insert(metadata.roles.begin(), metadata.roles.end());
    if (local.watch) local.watch->describe(seen);
    for (const auto& [role, failure] : local.scripts) seen.roles[role].start = aged(failure);
    for (const auto& [role, failure] : local.stops) seen.roles[role].stop = aged(failure);
    for (const auto& [role, failure] : local.drains) seen.roles[role].drain = aged(failure);
    // Also of one that the guest could not even write down: it must not be tried all the time.
    for (const auto& [key, failure] : local.tells) {
      if (failure.count == 0) continue;
      auto known = std::find_if(seen.joined.begin(), seen.joined.end(), [&](const Joined& one) {
        return one.on == key.first && one.member.same_as(key.second);
      });
      if (known == seen.joined.end()) {
        known = seen.joined.insert(known, {key.first, key.second, {}, {}});
      }
      known->failure = aged(failure);
    }
    for (auto& [role, observed] : seen.roles) {
      observed.drain_since = now - observed.drain_since;
      observed.passing_since = now - observed.passing_since;
      const auto restarted = local.restarted.find(role);
      observed.last_restart =
          now - (restarted == local.restarted.end() ? Time{} : restarted->second);
    }
    seen.on_isolation = metadata.on_isolation;
    seen.disk = metadata.disk;
    seen.external_disks = metadata.external_disks;
  }
  for (const auto& [role, restarts] : local.restarts) {
    int& counted = seen.roles[role].restarts;
    counted = std::max(counted, restarts);
  }
  return seen;
}

Report Worker::report() const {
  const Time now = executor_.now();
  const election::CommandContext permit = hooks_.permit();
  Report report;
  report.host = config_.self;
  report.boot = config_.boot;
  report.state_id = config_.state_id;
  report.process = config_.process;
  report.term = permit.heard;
  report.permit_spell = permit.permit_spell;
  report.executed = high_water_;
  for (const auto& [id, action] : unfinished_) report.unfinished.push_back({id, action});
  // After a boot no domain of ours can be there, seen or not; but disks can.
  report.surveyed = surveyed_ || disks_surveyed_;
  report.hypervisor_answers = hypervisor_answers_;
  if (!hypervisor_answers_) report.hypervisor_error = hypervisor_error_;
  report.guard_error = guard_.error(now);
  const HostPoll& survey = last_survey_;
  report.memory_total_kib = survey.memory_total_kib;
  report.memory_kept_kib = survey.memory_kept_kib;
  const std::uint64_t used = std::min(survey.memory_used_kib, survey.memory_total_kib);
  report.memory_free_kib =
      (survey.memory_total_kib - used) / free_memory_step_kib * free_memory_step_kib;
  report.memory_returning_kib =
      survey.memory_returning_kib / free_memory_step_kib * free_memory_step_kib;
  report.cpus_total = survey.cpus_total;
  report.cpus_free = survey.cpus_total - survey.cpus_used;
  report.images = survey.images;
  report.images_asked = images_looked_for_;
  report.contents = survey.contents;
  report.copies = copier_.copies();
  for (const NetworkConfig& network : config_.networks) {
    if (!survey.bridges_missing.contains(network.bridge)) report.networks.push_back(network.cidr);
  }
  if (report.networks.size() < config_.networks.size() && report.networks.empty()) {
    report.networks.emplace_back("none");  // Without any it would take every address.
  }
  report.migrates = migrator_.able() && survey.migrates;
  report.migration_problem = survey.migration_problem;
  for (const auto& [name, local] : locals_) {
    if (!is_over(name, local, now)) {
      report.instances.push_back(observe(name, local, now));
    }
  }
  report.storage = storage_.identities();
  report.retained = storage_.retained();
  report.software = CIERZO_VERSION;
  return report;
}

}  // namespace cierzo
