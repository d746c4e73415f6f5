#include "agent/problems/remedies.hpp"

#include <algorithm>
#include <set>

#include "resources/model/reason.hpp"

namespace cierzo::problems {
namespace {

bool is_known_off(const api::HostRow& host) {
  return host.fencing_status() == api::Fencing::confirmed ||
         host.fencing_status() == api::Fencing::fenced;
}

// A host that leads a rival cluster or speaks another protocol is silent, but it is not off.
bool may_be_confirmed(const api::HostRow& host) {
  return host.state() != api::HostState::online && !is_known_off(host) &&
         host.reason_code() != api::HostReason::rival_cluster &&
         host.reason_code() != api::HostReason::incompatible_version;
}

bool waits_for_confirmation(const api::InstanceRow& instance) {
  const ReasonCode code = parse_reason_code(instance.reason_code());
  if (instance.state() == api::InstanceState::unknown)
    return code == ReasonCode::host_unreachable || code == ReasonCode::disk_unavailable;
  return instance.state() == api::InstanceState::pending &&
         (code == ReasonCode::host_unreachable || code == ReasonCode::boot_grace_period);
}

Remedies remedies_for_code(const api::StatusView& view, const std::string& resource,
                           const api::InstanceRow& instance) {
  const std::string& name = instance.name();
  switch (parse_reason_code(instance.reason_code())) {
    case ReasonCode::host_unreachable:
      for (const api::HostRow& host : view.hosts()) {
        if (host.name() == instance.host() && may_be_confirmed(host))
          return {{"confirm_lost", {host.name()}}};
      }
      return {};
    case ReasonCode::mass_failure:
    case ReasonCode::boot_grace_period:
      return outage_remedies(view);
    case ReasonCode::insufficient_capacity:
    case ReasonCode::affinity_unsatisfied:
    case ReasonCode::unknown_pool_host:
      return {{"edit", {resource}}};
    case ReasonCode::image_missing:
    case ReasonCode::image_path_missing:
    case ReasonCode::image_unusable:
      return {{"import_image"}};
    case ReasonCode::disk_unavailable: {
      // The host of a released VM must be confirmed lost first, which its own problem offers.
      if (instance.state() == api::InstanceState::unknown) return {};
      Remedies made;
      if (instance.has_replication()) made.push_back({"promote_disk", {name}});
      if (instance.advises_abandon()) made.push_back({"abandon_disk", {name}});
      return made;
    }
    case ReasonCode::storage_mismatch:
      return {{"abandon_disk", {name}}};
    case ReasonCode::out_of_space:
      return {{"show_host", {instance.host()}}};
    case ReasonCode::guest_unresponsive:
    case ReasonCode::guest_frozen:
      return {{"reset_vm", {name}}};
    case ReasonCode::rescue:
      return {{"screen", {name}}, {"end_rescue", {name}}};
    case ReasonCode::network_fault:
    case ReasonCode::cloud_init_failed:
      return {{"console", {name}}};
    case ReasonCode::resize_blocked:
      return {{"migrate_vm", {name}}, {"restart_vm", {name}}};
    case ReasonCode::hardware_refused:
      return {{"restart_vm", {name}}};
    case ReasonCode::affinity_violated:
      return {{"rebalance"}};
    case ReasonCode::data_in_use:
      return {{"scale", {resource}}, {"stop", {resource}}};
    default:
      return {};
  }
}

}  // namespace

bool is_confirmation_awaited(const api::StatusView& view, const api::HostRow& host) {
  if (!may_be_confirmed(host)) return false;
  if (host.state() != api::HostState::lost || !view.mass_failure().empty()) return true;
  // An instance that ran on another lost host waits for that one.
  std::set<std::string> elsewhere;
  for (const api::HostRow& other : view.hosts())
    elsewhere.insert(other.last_instances().begin(), other.last_instances().end());
  for (const std::string& name : host.last_instances()) elsewhere.erase(name);
  for (const api::ResourceRow& resource : view.resources()) {
    for (const api::InstanceRow& instance : resource.instances()) {
      if (waits_for_confirmation(instance) && !elsewhere.contains(instance.name())) return true;
    }
  }
  return false;
}

Remedies host_remedies(const api::StatusView& view, const api::HostRow& host) {
  const auto has = [&](api::HostReason::Value code) {
    return std::count(host.reason_codes().begin(), host.reason_codes().end(), code) > 0;
  };
  Remedies made;
  if (is_confirmation_awaited(view, host)) {
    made.push_back({"confirm_lost", {host.name()}});
  } else if (is_known_off(host)) {
    made.push_back({"remove_host", {host.name()}});
  }
  if (has(api::HostReason::drained) || has(api::HostReason::shutdown) ||
      has(api::HostReason::degraded))
    made.push_back({"undrain", {host.name()}});
  if (has(api::HostReason::maintenance)) made.push_back({"end_maintenance", {host.name()}});
  made.push_back({"show_host", {host.name()}});
  return made;
}

Remedies outage_remedies(const api::StatusView& view) {
  notify::Remedy confirm{"confirm_lost"};
  for (const api::HostRow& host : view.hosts()) {
    // The VMs of a stopped agent usually run on, so its host is only ever confirmed by itself.
    if (may_be_confirmed(host) && host.state() != api::HostState::stopped)
      confirm.targets.push_back(host.name());
  }
  return confirm.targets.empty() ? Remedies{} : Remedies{confirm};
}

Remedies instance_remedies(const api::StatusView& view, const api::ResourceRow& resource,
                           const api::InstanceRow& instance, bool is_group) {
  Remedies made = remedies_for_code(view, resource.name(), instance);
  if (!instance.circuit_breakers().empty() ||
      parse_reason_code(instance.reason_code()) == ReasonCode::circuit_breaker_open) {
    made.push_back({"retry", {resource.name()}});
    if (!is_group) made.back().targets.push_back(instance.name());
  }
  if (!instance.host().empty() && instance.state() != api::InstanceState::pending &&
      instance.state() != api::InstanceState::unknown) {
    made.push_back({"logs", {instance.name()}});
    const auto awaits_update = [](const api::InstanceRow& other) {
      return other.reason_code() == to_string(ReasonCode::rolling_update) ||
             other.reason_code() == to_string(ReasonCode::update_stopped);
    };
    if (std::ranges::any_of(resource.instances(), awaits_update))
      made.push_back({"roll_back", {resource.name()}});
  }
  made.push_back(is_group ? notify::Remedy{"show_resource", {resource.name()}}
                          : notify::Remedy{"show_vm", {instance.name()}});
  return made;
}

Remedies backup_remedies(const api::ResourceRow& resource, const std::string& kind) {
  const std::string& repository = resource.backup().repository();
  if (kind == "repository") return {{"add_repository", {repository}}};
  Remedies made;
  if (kind == "backup") made.push_back({"back_up", {resource.name()}});
  if (kind == "verify") made.push_back({"verify_backup", {resource.name()}});
  if (kind == "prune") made.push_back({"prune_backups", {resource.name()}});
  made.push_back({"show_backups"});
  return made;
}

}  // namespace cierzo::problems
