// The dry run of `agentctl host upgrade`, and the creation of its job.
#include <algorithm>

#include "agent/api/jobs/collisions.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/leader/upgrade/upgrades.hpp"

namespace cierzo::api {
namespace {

constexpr std::uint32_t default_program_seconds = 3600, default_reboot_seconds = 20 * 60,
                        default_sync_seconds = 12 * 3600;

// Returns none if `reboot` is invalid.
std::optional<jobs::Upgrade::Options> upgrade_options(const UpgradeRequest& request) {
  jobs::Upgrade::Options options;
  if (request.reboot() == "always") {
    options.set_reboot(jobs::Upgrade::ALWAYS);
  } else if (request.reboot() == "never") {
    options.set_reboot(jobs::Upgrade::NEVER);
  } else if (!request.reboot().empty() && request.reboot() != "auto") {
    return std::nullopt;
  }
  options.set_new_disks(request.new_disks());
  options.set_leave_snapshots(request.leave_snapshots());
  options.set_selftest(request.selftest());
  const auto given_or = [](std::uint32_t given, std::uint32_t usual) {
    return given ? given : usual;
  };
  options.set_program_seconds(given_or(request.program_seconds(), default_program_seconds));
  options.set_reboot_seconds(given_or(request.reboot_seconds(), default_reboot_seconds));
  options.set_sync_seconds(given_or(request.sync_seconds(), default_sync_seconds));
  return options;
}

// The default order changes with the leader and the drains, so the order is not compared.
bool is_same_upgrade(const jobs::Upgrade& upgrade, const jobs::Upgrade& other) {
  return std::ranges::is_permutation(upgrade.hosts(), other.hosts()) &&
         upgrade.options().SerializeAsString() == other.options().SerializeAsString();
}

UpgradeView preview_upgrade(const upgrade::Facts& facts, const jobs::Upgrade& wanted) {
  UpgradeView view;
  view.set_pending(std::ranges::any_of(facts.hosts, [](const upgrade::Host& host) {
    return host.state == cierzo::HostState::online && !host.report;
  }));
  for (const std::uint32_t id : wanted.hosts()) {
    const upgrade::Findings found = upgrade::preview_host_upgrade(facts, wanted, *facts.find(id));
    UpgradeRow& row = *view.add_hosts();
    row.set_host(facts.find(id)->name);
    row.set_vm_count(found.vms);
    append(*row.mutable_obstacles(), found.obstacles);
    append(*row.mutable_warnings(), found.warnings);
  }
  return view;
}

std::string upgrade_response(const JobRow& row) {
  UpgradeView view;
  *view.mutable_job() = row;
  return to_json(view);
}

}  // namespace

void upgrade_hosts(const Call& call, Leader& leader, const UpgradeRequest& request) {
  const auto options = upgrade_options(request);
  if (!options) return call.answer(usage("reboot must be auto, always or never"));
  if (request.selftest() && call.cluster.addresses().networks.empty())
    return call.answer(
        refused("a self-test needs a guest network", {}, "see: agentctl network list"));
  jobs::Upgrade wanted;
  *wanted.mutable_options() = *options;
  const Upgrades& upgrades = leader.jobs().upgrades();
  upgrade::Facts facts = upgrades.collect_facts(leader.jobs().records());
  for (const std::string& name : request.hosts()) {
    const upgrade::Host* host = find_by(facts.hosts, &upgrade::Host::name, name);
    if (!host) {
      return call.answer(
          not_found("there is no host " + name, suggest_host(name, call.cluster.hosts())));
    }
    if (std::ranges::count(wanted.hosts(), host->id.value) == 0) wanted.add_hosts(host->id.value);
  }
  if (request.hosts().empty()) {
    for (const HostId id :
         upgrade::default_order(facts, call.host.config().self, request.last_host()))
      wanted.add_hosts(id.value);
  }
  if (const jobs::Job* open = find_open_upgrade(leader.jobs().records());
      open && is_same_upgrade(open->upgrade(), wanted))
    return call.answer({200, upgrade_response(job_row(leader, *open))});
  if (const JobMeeting met = meet_open_jobs({{.uses = Use::upgrades}}, leader.jobs().records(),
                                            "the upgrade was not begun");
      !met)
    return call.answer(met.error());
  upgrades.send_orders();
  if (request.dry_run()) {
    const Time give_up = facts.cluster.now + planning_limit;
    return answer_computed_as_leader(
        call, Lane::preview, give_up,
        [known = std::move(facts), wanted] { return to_json(preview_upgrade(known, wanted)); });
  }
  jobs::Job job = make_user_job(call, leader, jobs::UPGRADE);
  *job.mutable_upgrade() = std::move(wanted);
  submit_job(call, leader, job, upgrade_response);
}

}  // namespace cierzo::api
