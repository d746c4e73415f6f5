#include "agent/report_publisher.hpp"

#include <cstdlib>

#include "agent/proto/codec.hpp"
#include "monitor/inventory/cluster_clock.hpp"
#include "monitor/inventory/report_shares.hpp"

namespace cierzo {

void ReportPublisher::publish_if_lease_changed() {
  const election::Node& node = election_.node();
  if (lease_term_ != node.host_lease_term() || lease_epoch_ != node.lease_epoch(executor_.now())) {
    publish_if_changed();
  }
}

// The leader advances the reported time by its own monotonic clock, which drifts slowly.
void ReportPublisher::publish_if_clock_changed() {
  const Duration age = executor_.now() - sent_at_;
  const std::int64_t jump = wall_seconds_() - sent_wall_seconds_ - age / std::chrono::seconds(1);
  const bool is_outdated = std::abs(jump) > clock_tolerance / 3 || age > std::chrono::minutes(10);
  if (sent_ > 0 && is_outdated && election_.node().leader_term()) publish();
}

void ReportPublisher::set_health(const AgentHealth& health) {
  if (std::exchange(health_, health) != health) publish_if_changed();
}

void ReportPublisher::update(bool even_if_unchanged) {
  const election::Node& node = election_.node();
  lease_term_ = node.host_lease_term();
  lease_epoch_ = node.lease_epoch(executor_.now());
  Report report = current_report();
  if (report.digest == digest_ && !even_if_unchanged) return;
  digest_ = report.digest;
  election_.set_inventory_digest(digest_);
  if (const auto leader = node.leader_term())
    peers_.send(leader->owner, with_number_and_time(std::move(report)));
}

Report ReportPublisher::current_report() const {
  Report report = worker_.report();
  limit_guest_facts(report);
  report.certificate_problem = health_.certificate_problem;
  report.safe_mode = health_.safe_mode;
  report.crashed_for = health_.crashed_for;
  report.crashed_despite_quarantine = health_.crashed_despite_quarantine;
  report.console_url = health_.console_url;
  report.http_problem = health_.http_problem;
  report.highest_format_level = election_.node().format_levels().highest;
  report.digest = report_digest(report);
  return report;
}

Report ReportPublisher::with_number_and_time(Report report) {
  report.number = ++sent_;
  report.wall_seconds = sent_wall_seconds_ = wall_seconds_();
  sent_at_ = executor_.now();
  return report;
}

}  // namespace cierzo
