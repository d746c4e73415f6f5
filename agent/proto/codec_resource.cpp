// The field tables of a stored resource (resource.proto).
#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {

void describe(Table<CloudInit>& table) {
  table.add("user_data", &CloudInit::user_data, long_text);
  table.add("ssh_keys", &CloudInit::ssh_keys, payload);
}

void describe(Table<Ssh>& table) {
  table.add("user", &Ssh::user);
  table.add("key", &Ssh::key, long_text);
}

void describe(Table<Volume>& table) {
  table.add("bytes", &Volume::bytes);
  table.add("mount", &Volume::mount);
  table.add("target", &Volume::target);
  table.add("bus", &Volume::bus);
  table.add("serial", &Volume::serial);
  table.add("order", &Volume::order);
  table.add("thin", &Volume::thin);
}

void describe(Table<GuestTimeouts>& table) {
  table.add("hang", &GuestTimeouts::hang, duration);
  table.add("boot", &GuestTimeouts::boot, duration);
  table.add("shutdown", &GuestTimeouts::shutdown, duration);
}

void describe(Table<IoLimits>& table) {
  table.add("disk_bandwidth", &IoLimits::disk_bandwidth);
  table.add("disk_iops", &IoLimits::disk_iops);
  table.add("network_bandwidth", &IoLimits::network_bandwidth);
}

void describe(Table<ReplicationPolicy>& table) {
  table.add("copies", &ReplicationPolicy::copies, at_least(2));
  table.add("timeout", &ReplicationPolicy::timeout, duration);
  table.add("scrub_interval", &ReplicationPolicy::scrub_interval, duration);
}

void describe(Table<VmSettings>& table) {
  table.add("memory_kib", &VmSettings::memory_kib, required);
  table.add("vcpus", &VmSettings::vcpus, at_least(1));
  table.add("domain_template", &VmSettings::domain_template, payload | long_text);
  table.add("pool", &VmSettings::pool);
  table.add("disk", &VmSettings::disk);
  table.add("on_isolation", &VmSettings::on_isolation);
  table.add("network", &VmSettings::network);
  table.add("cloud_init", &VmSettings::cloud_init);
  table.add("ssh", &VmSettings::ssh);
  table.add("disk_bytes", &VmSettings::disk_bytes);
  table.add("volumes", &VmSettings::volumes);
  table.add("timeouts", &VmSettings::timeouts);
  table.add("freeze", &VmSettings::freeze);
  table.add("watchdog", &VmSettings::watchdog);
  table.add("disk_format", &VmSettings::disk_format);
  table.add("allowed_addresses", &VmSettings::allowed_addresses);
  table.add("replication", &VmSettings::replication);
  table.add("scsi_disks", &VmSettings::scsi_disks);
  table.add("limits", &VmSettings::limits);
  table.add("memory_max_kib", &VmSettings::memory_max_kib);
  table.add("vcpus_max", &VmSettings::vcpus_max, not_negative);
  table.add("access", &VmSettings::access);
  table.add("firmware", &VmSettings::firmware);
  table.add("cpu_model", &VmSettings::cpu_model);
  table.add("machine_version", &VmSettings::machine_version);
  table.add("tpm", &VmSettings::tpm);
  table.add("standby", &VmSettings::standby);
  table.add("display", &VmSettings::display);
  table.add("os", &VmSettings::os);
  table.add("link_down", &VmSettings::link_down);
  table.add("cdroms", &VmSettings::cdroms);
  table.add("failover_delay", &VmSettings::failover_delay, duration);
  table.add("storage_class", &VmSettings::storage_class);
}

void describe(Table<Interface>& table) {
  table.add("network", &Interface::network);
  table.add("addressing", &Interface::addressing);
  table.add("addresses", &Interface::addresses);
  table.add("mac", &Interface::mac);
  table.add("vlan", &Interface::vlan, not_negative);
}

void describe(Table<Lease>& table) {
  table.add("address", &Lease::address);
  table.add("seconds", &Lease::seconds);
}

void describe(Table<Slot>& table) {
  table.add("address", &Slot::address);
  table.add("image", &Slot::image);
  table.add("position", &Slot::position, at_least(1));
  table.add("seat", &Slot::seat);
  table.add("vm", &Slot::vm);
  table.add("mac", &Slot::mac);
  table.add("since", &Slot::since);
  table.add("interfaces", &Slot::interfaces);
}

void describe(Table<LeavingSlot>& table) {
  table.add("role", &LeavingSlot::role);
  table.add("slot", &LeavingSlot::slot, required);
}

void describe(Table<RoleRules>& table) {
  table.add("one_per_host", &RoleRules::one_per_host);
  table.add("anti_affinity", &RoleRules::anti_affinity);
  table.add("affinity", &RoleRules::affinity);
}

void describe(Table<MetricRef>& table) {
  table.add("role", &MetricRef::role);
  table.add("name", &MetricRef::name);
}

void describe(Table<TimeWindow>& table) {
  table.add("min", &TimeWindow::min);
  table.add("days", &TimeWindow::days);
  table.add("begin", &TimeWindow::begin);
  table.add("end", &TimeWindow::end);
  table.add("time_zone", &TimeWindow::time_zone);
}

void describe(Table<AutoscalePolicy>& table) {
  table.add("min", &AutoscalePolicy::min, not_negative);
  table.add("max", &AutoscalePolicy::max);
  table.add("kind", &AutoscalePolicy::kind);
  table.add("metric", &AutoscalePolicy::metric);
  table.add("target", &AutoscalePolicy::target, required | not_negative);
  table.add("headroom", &AutoscalePolicy::headroom, not_negative);
  table.add("running", &AutoscalePolicy::running);
  table.add("high_water", &AutoscalePolicy::high_water, not_negative);
  table.add("low_water", &AutoscalePolicy::low_water, not_negative);
  table.add("program", &AutoscalePolicy::program);
  table.add("scale_in_delay", &AutoscalePolicy::scale_in_delay, duration);
  table.add("time_windows", &AutoscalePolicy::time_windows);
  table.add("warm", &AutoscalePolicy::warm, not_negative);
  table.require("min is above max", [](const AutoscalePolicy& it) { return it.min <= it.max; });
  // The leader runs the program as root, so a request must not name a path.
  table.require("invalid name of a program", [](const AutoscalePolicy& it) {
    return it.kind != PolicyKind::program || is_program_name(it.program);
  });
}

void describe(Table<Overflow>& table) {
  table.add("cloud", &Overflow::cloud);
  table.add("max", &Overflow::max, at_least(1));
  table.add("image", &Overflow::image);
  table.add("types", &Overflow::types, required);
  table.add("spot", &Overflow::spot);
  table.add("only", &Overflow::only);
  table.add("return_after", &Overflow::return_after, duration);
}

void describe(Table<VmOverrides>& table) {
  table.add("names", &VmOverrides::names);
  table.add("values", &VmOverrides::values);
}

void describe(Table<RoleSpec>& table) {
  table.add("slots", &RoleSpec::slots, long_list);
  table.add("count", &RoleSpec::count, not_negative);
  table.add("scaled", &RoleSpec::scaled, not_negative);
  table.add("spared", &RoleSpec::spared, long_list);
  table.add("rules", &RoleSpec::rules);
  table.add("stateful", &RoleSpec::stateful);
  table.add("overrides", &RoleSpec::overrides);
  table.add("autoscale", &RoleSpec::autoscale);
  table.add("overflow", &RoleSpec::overflow);
  table.add("renamed_from", &RoleSpec::renamed_from);
}

void describe(Table<BackupPolicy>& table) {
  table.add("repository", &BackupPolicy::repository, required);
  table.add("every", &BackupPolicy::every, not_negative);
  table.add("verify", &BackupPolicy::verify, not_negative);
  table.add("keep", &BackupPolicy::keep, not_negative);
  table.add("roles", &BackupPolicy::roles);
  table.add("at", &BackupPolicy::at);
  table.add("time_zone", &BackupPolicy::time_zone);
  table.add("exclude", &BackupPolicy::exclude);
}

void describe(Table<PreviousSettings>& table) {
  table.add("type_digest", &PreviousSettings::type_digest);
  table.add("attributes", &PreviousSettings::attributes, long_text);
  table.add("instances", &PreviousSettings::instances, long_list);
}

void describe(Table<Rollout>& table) {
  table.add("previous", &Rollout::previous);
  table.add("current", &Rollout::current);
  table.add("has_failed", &Rollout::has_failed);
  table.add("has_begun", &Rollout::has_begun);
  table.add("base_revision", &Rollout::base_revision);
}

void describe(Table<Resource>& table) {
  table.add("name", &Resource::name, required);
  table.add("type", &Resource::type, required);
  table.add("type_digest", &Resource::type_digest);
  table.add("ensure", &Resource::ensure);
  table.add_base<VmSettings>("settings");
  table.add("roles", &Resource::roles);
  table.add("leaving", &Resource::leaving, long_list);
  table.add("first_mac", &Resource::first_mac);
  table.add("update", &Resource::update);
  table.add("priority", &Resource::priority);
  table.add("recover_within", &Resource::recover_within, duration);
  table.add("purge", &Resource::purge);
  table.add("is_protected", &Resource::is_protected);
  table.add("inherited_disks", &Resource::inherited_disks, long_list);
  table.add("rollout", &Resource::rollout);
  table.add("revision", &Resource::revision);
  table.add("attributes", &Resource::attributes, long_text);
  table.add("secrets", &Resource::secrets, long_text);
  table.add("default_disk", &Resource::default_disk);
  table.add("default_scsi", &Resource::default_scsi);
  table.add("in_cloud", &Resource::in_cloud, long_list);
  table.add("deferred", &Resource::deferred, long_list);
  table.add("backup", &Resource::backup);
  table.add("temporary", &Resource::temporary);
  table.add("imported_from", &Resource::imported_from);
  table.add("removed", &Resource::removed, long_list);
  table.add("renamed_from", &Resource::renamed_from);
  table.add("former_names", &Resource::former_names);
  table.add("leases", &Resource::leases, long_list);
  table.add("grants", &Resource::grants, long_list);
  table.add("pinned_machine_version", &Resource::pinned_machine_version);
}

}  // namespace cierzo::codec
