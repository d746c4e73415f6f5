#include "resources/model/reason.hpp"

#include <cstddef>
#include <iterator>
#include <utility>

namespace cierzo {
namespace {

constexpr std::pair<ReasonCode, std::string_view> reason_names[] = {
    {ReasonCode::none, ""},
    {ReasonCode::action_planned, "action_planned"},
    {ReasonCode::action_in_progress, "action_in_progress"},
    {ReasonCode::backoff, "backoff"},
    {ReasonCode::concurrency_limit, "concurrency_limit"},
    {ReasonCode::capacity_reserved, "capacity_reserved"},
    {ReasonCode::waiting_for_dependency, "waiting_for_dependency"},
    {ReasonCode::waiting_for_report, "waiting_for_report"},
    {ReasonCode::guest_booting, "guest_booting"},
    {ReasonCode::health_check_pending, "health_check_pending"},
    {ReasonCode::image_transfer, "image_transfer"},
    {ReasonCode::live_migration, "live_migration"},
    {ReasonCode::replica_sync, "replica_sync"},
    {ReasonCode::rolling_update, "rolling_update"},
    {ReasonCode::update_stopped, "update_stopped"},
    {ReasonCode::resize_pending, "resize_pending"},
    {ReasonCode::evacuation, "evacuation"},
    {ReasonCode::draining, "draining"},
    {ReasonCode::scale_in, "scale_in"},
    {ReasonCode::maintenance, "maintenance"},
    {ReasonCode::host_shutdown, "host_shutdown"},
    {ReasonCode::cloud_launch, "cloud_launch"},
    {ReasonCode::cloud_termination, "cloud_termination"},
    {ReasonCode::host_unreachable, "host_unreachable"},
    {ReasonCode::guest_unresponsive, "guest_unresponsive"},
    {ReasonCode::start_failed, "start_failed"},
    {ReasonCode::health_check_failed, "health_check_failed"},
    {ReasonCode::health_check_flapping, "health_check_flapping"},
    {ReasonCode::duplicate_vm, "duplicate_vm"},
    {ReasonCode::disk_conflict, "disk_conflict"},
    {ReasonCode::replica_missing, "replica_missing"},
    {ReasonCode::update_blocked, "update_blocked"},
    {ReasonCode::cloud_error, "cloud_error"},
    {ReasonCode::no_eligible_host, "no_eligible_host"},
    {ReasonCode::insufficient_capacity, "insufficient_capacity"},
    {ReasonCode::requirement_unmet, "requirement_unmet"},
    {ReasonCode::image_missing, "image_missing"},
    {ReasonCode::image_path_missing, "image_path_missing"},
    {ReasonCode::affinity_unsatisfied, "affinity_unsatisfied"},
    {ReasonCode::unknown_pool_host, "unknown_pool_host"},
    {ReasonCode::network_fault, "network_fault"},
    {ReasonCode::health_check_unknown, "health_check_unknown"},
    {ReasonCode::image_unusable, "image_unusable"},
    {ReasonCode::storage_mismatch, "storage_mismatch"},
    {ReasonCode::disk_unavailable, "disk_unavailable"},
    {ReasonCode::out_of_space, "out_of_space"},
    {ReasonCode::guest_frozen, "guest_frozen"},
    {ReasonCode::original_active, "original_active"},
    {ReasonCode::data_in_use, "data_in_use"},
    {ReasonCode::resize_blocked, "resize_blocked"},
    {ReasonCode::hardware_refused, "hardware_refused"},
    {ReasonCode::cloud_init_failed, "cloud_init_failed"},
    {ReasonCode::service_problem, "service_problem"},
    {ReasonCode::circuit_breaker_open, "circuit_breaker_open"},
    {ReasonCode::mass_failure, "mass_failure"},
    {ReasonCode::boot_grace_period, "boot_grace_period"},
    {ReasonCode::kept_after_recovery, "kept_after_recovery"},
    {ReasonCode::quarantined, "quarantined"},
    {ReasonCode::rescue, "rescue"},
    {ReasonCode::affinity_violated, "affinity_violated"},
    {ReasonCode::outdated, "outdated"},
    {ReasonCode::new_disk, "new_disk"},
    {ReasonCode::link_down, "link_down"},
    {ReasonCode::guest_unobserved, "guest_unobserved"},
    {ReasonCode::stopped_by_user, "stopped_by_user"},
    {ReasonCode::forced_off, "forced_off"},
};

constexpr bool names_every_reason_in_order() {
  for (std::size_t i = 0; i < std::size(reason_names); ++i) {
    if (reason_names[i].first != static_cast<ReasonCode>(i)) return false;
  }
  return std::size(reason_names) == static_cast<std::size_t>(ReasonCode::count);
}
static_assert(names_every_reason_in_order());

int helpfulness(ReasonCode code) {
  if (includes_advice(code)) return 3;
  if (code >= ReasonCode::requirement_unmet && code <= ReasonCode::unknown_pool_host) return 2;
  return code == ReasonCode::none ? 0 : 1;
}

}  // namespace

std::string to_string(ReasonCode code) {
  return std::string(reason_names[static_cast<std::size_t>(code)].second);
}

ReasonCode parse_reason_code(std::string_view name) {
  for (const auto& [code, known] : reason_names) {
    if (known == name) return code;
  }
  return ReasonCode::none;
}

void append(Reason& reason, const Reason& more) {
  if (more.empty()) return;
  if (helpfulness(more.code) > helpfulness(reason.code)) reason.code = more.code;
  reason.advises_abandon = reason.advises_abandon || more.advises_abandon;
  if (!reason.empty()) reason.text += "; ";
  reason.text += more.text;
}

}  // namespace cierzo
