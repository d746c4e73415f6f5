#include "agent/leader/leadership.hpp"

#include <utility>

#include "agent/cluster/cloud_catalog.hpp"
#include "agent/leader/controllers/fencing.hpp"

namespace cierzo {

Leadership::Leadership(const LeaderDependencies& dependencies, ControllerContext context,
                       FenceRun run_fence_agent, AutoscaleHost autoscale,
                       std::shared_ptr<SafeMode> safe_mode, Mutations mutations)
    : deps_(dependencies),
      context_(std::move(context)),
      run_fence_agent_(std::move(run_fence_agent)),
      autoscale_(std::move(autoscale)),
      safe_mode_(std::move(safe_mode)),
      mutations_(mutations) {}

void Leadership::begin_term(Term term, const std::string& crashed, std::function<void()> started) {
  constexpr auto always = Leader::InSafeMode::runs;
  has_started_ = false;
  began_ = deps_.executor.now();
  const Config& config = context_.config;
  leader_ =
      std::make_unique<Leader>(term,
                               LeaderConfig{mutations_, context_.node.record().cluster, safe_mode_,
                                            config.policy_defaults, config.has_guests()},
                               deps_);
  // The controllers run in this order, after those that the Leader adds itself.
  leader_->add(make_gateway_vms_controller(), always);
  leader_->add(make_path_faults_controller(*context_.path_faults, *leader_));
  leader_->add(make_shutdown_controller(context_, *leader_), always);
  leader_->add(make_stopped_hosts_controller(context_), always);
  fencing_ = leader_->add(std::make_unique<FencingController>(context_, *leader_, run_fence_agent_),
                          always);
  leader_->add(make_outage_controller(context_, *leader_), always);
  leader_->add(make_quorum_grace_controller(context_, *leader_, quorum_.was_lost(began_)), always);
  leader_->add(make_failover_delay_controller(context_), always);
  leader_->add(make_degraded_hosts_controller(context_));
  leader_->add_optional("platforms", make_platform_controller(context_.catalog));
  leader_->add_optional("voter promotion",
                        make_voter_promotion_controller(context_, next_promotion_));
  leader_->add_optional("autoscaling", make_autoscale_controller(context_, *leader_, autoscale_));
  // A failover into a cloud has no command, so its record must precede that of its launch.
  if (context_.notify.outlet != nullptr)
    leader_->add_optional("notifications", make_notification_controller(context_, *leader_),
                          always);
  leader_->add_optional("clouds", make_cloud_controller(context_, *leader_),
                        Leader::InSafeMode::skipped, find_resources_with_launches);
  leader_->add_optional("cloud return", make_cloud_return_controller(context_, *leader_));
  leader_->add_optional("initial networks", make_initial_networks_controller(context_));
  leader_->add_optional("overdue instances", make_overdue_controller());
  leader_->add_optional("recovery times", make_recovery_times_controller(context_, *leader_));
  leader_->add_optional("frozen guests", make_frozen_guests_controller(context_, *leader_));
  leader_->add_optional("recent history", make_recent_history_controller(context_, *leader_));
  leader_->add_optional("lab expiry", make_lab_expiry_controller(context_, *leader_));
  leader_->add_optional("default replication",
                        make_default_replication_controller(context_, *leader_));
  leader_->add_optional("deletions", make_deletions_controller(context_, *leader_));
  leader_->add_optional("quarantine retries", make_quarantine_retry_controller(context_, *leader_));
  leader_->suspend_crashed_reader(crashed);
  context_.catalog.prepare_with(std::bind_front(&Leader::expand_resources, leader_.get(), ""));
  leader_->expand_resources(crashed, context_.node.committed(),
                            [this, started = std::move(started)] {
                              has_started_ = true;
                              leader_->start(context_.node.committed());
                              started();
                            });
}

void Leadership::end_term() {
  if (leader_) leader_->end_term();
  fencing_ = nullptr;
  // The leader is destroyed only after its current call has returned.
  deps_.executor.post([ended = std::shared_ptr<Leader>(std::move(leader_))] {});
  context_.catalog.prepare_with({});
}

std::optional<HostId> Leadership::find_safe_mode_successor() const {
  if (!leader_ || !safe_mode_->is_on(deps_.executor.now())) return std::nullopt;
  for (const HostFacts& host : deps_.election.all_hosts()) {
    const Report* report = leader_->report_of(host.id);
    // A leader that cannot even expand the catalog takes no reports.
    const bool is_fit = has_started_ ? report != nullptr && report->safe_mode.empty()
                                     : deps_.executor.now() > began_ + std::chrono::seconds(30);
    if (is_fit && host.id != context_.config.self && host.state == HostState::online &&
        context_.node.members().is_voter(host.id)) {
      return host.id;
    }
  }
  return std::nullopt;
}

Leader* Leadership::active_leader() const {
  return leader() && leader_->is_active() ? leader_.get() : nullptr;
}

void Leadership::clear_fencing_records() {
  if (leader() != nullptr) fencing_->clear_records();
}

std::string Leadership::fencing_progress(HostId host) const {
  return fencing_ != nullptr ? fencing_->progress(host) : std::string();
}

}  // namespace cierzo
