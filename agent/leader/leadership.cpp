#include "agent/leader/leadership.hpp"

#include <utility>

#include "agent/leader/controllers/fencing.hpp"

namespace cierzo {

Leadership::Leadership(const LeaderDependencies& dependencies, ControllerContext context,
                       FenceRun run_fence_agent, AutoscaleHost autoscale, int disabled_clause)
    : deps_(dependencies),
      context_(std::move(context)),
      run_fence_agent_(std::move(run_fence_agent)),
      autoscale_(std::move(autoscale)),
      disabled_clause_(disabled_clause) {}

void Leadership::begin(Term term) {
  const Config& config = context_.config;
  leader_ = std::make_unique<Leader>(
      term,
      LeaderConfig{config.resync_interval, config.mass_failure_share, config.starts_max,
                   config.reserve, disabled_clause_, context_.node.record().cluster},
      deps_);
  // The controllers run in this order, after those that the Leader adds itself.
  leader_->add(make_shutdown_controller(context_, *leader_));
  leader_->add(make_stopped_hosts_controller(context_));
  fencing_ =
      leader_->add(std::make_unique<FencingController>(context_, *leader_, run_fence_agent_));
  leader_->add(make_outage_controller(context_, *leader_));
  leader_->add(make_voter_promotion_controller(context_, next_promotion_));
  leader_->add(make_autoscale_controller(context_, *leader_, autoscale_));
  // A failover into a cloud has no command, so its record must precede that of its launch.
  if (context_.notify.outlet != nullptr)
    leader_->add(make_notification_controller(context_, *leader_));
  leader_->add(make_cloud_controller(context_, *leader_));
  leader_->add(make_cloud_return_controller(context_, *leader_));
  leader_->add(make_lab_expiry_controller(context_, *leader_));
  leader_->start(context_.node.committed());
}

void Leadership::end() {
  if (leader_) leader_->end();
  fencing_ = nullptr;
  // The leader is destroyed only after its current call has returned.
  deps_.executor.post([ended = std::shared_ptr<Leader>(std::move(leader_))] {});
}

Leader* Leadership::active_leader() const {
  return leader_ && leader_->is_active() ? leader_.get() : nullptr;
}

void Leadership::clear_fencing_records() {
  if (fencing_ != nullptr) fencing_->clear_records();
}

std::string Leadership::fencing_progress(HostId host) const {
  return fencing_ != nullptr ? fencing_->progress(host) : std::string();
}

}  // namespace cierzo
