// The field tables of a host's report.
#include <algorithm>

#include "agent/proto/codec.hpp"
#include "agent/proto/codec_parts.hpp"
#include "resources/common/digest.hpp"

namespace cierzo::codec {
namespace {

// Seconds since 1970. The system clock counts nanoseconds in 64 bits, and ends in the year 2262.
constexpr Rule wall_time = not_negative | at_most(9'000'000'000) | clamped;

}  // namespace

void describe(Table<Failure>& table) {
  table.add("count", &Failure::count, not_negative);
  table.add("last", &Failure::last, age);
  table.add("error", &Failure::error);
  table.add("timed_out", &Failure::timed_out);
  table.add("locked", &Failure::locked);
}

void describe(Table<RoleObserved>& table) {
  table.add("configured_digest", &RoleObserved::configured_digest);
  table.add("health", &RoleObserved::health);
  table.add("failures", &RoleObserved::failures, not_negative);
  table.add("restarts", &RoleObserved::restarts, not_negative);
  table.add("last_restart", &RoleObserved::last_restart, age);
  table.add("error", &RoleObserved::error);
  table.add("start", &RoleObserved::start, required);
  table.add("stop", &RoleObserved::stop, required);
  table.add("draining", &RoleObserved::draining);
  table.add("drain_since", &RoleObserved::drain_since, age);
  table.add("drain", &RoleObserved::drain);
  table.add("stopped_digest", &RoleObserved::stopped_digest);
  table.add("outputs", &RoleObserved::outputs);
  table.add("passing_since", &RoleObserved::passing_since, age);
  table.add("unchecked", &RoleObserved::unchecked);
  table.add("problem", &RoleObserved::problem);
  table.add("load", &RoleObserved::load, not_negative);
  table.add("metrics", &RoleObserved::metrics,
            not_negative | at_most(static_cast<std::int64_t>(metric_value_max)));
}

void describe(Table<Joined>& table) {
  table.add("on", &Joined::on, required);
  table.add("member", &Joined::member, required);
  table.add("failure", &Joined::failure, required);
  table.add("digest", &Joined::digest);
  table.require("no member", [](const Joined& it) { return it.member != Member{}; });
}

void describe(Table<OutgoingMigration>& table) {
  table.add("state", &OutgoingMigration::state);
  table.add("to", &OutgoingMigration::to);
  table.add("copy", &OutgoingMigration::copy, required);
  table.add("bytes", &OutgoingMigration::bytes);
  table.add("done", &OutgoingMigration::done);
  table.add("failure", &OutgoingMigration::failure);
  table.add("replica", &OutgoingMigration::replica);
}

void describe(Table<Silence>& table) {
  table.add("phase", &Silence::phase);
  table.add("number", &Silence::number);
  table.add("since", &Silence::since, age);
  table.add("phase_since", &Silence::phase_since, age);
}

void describe(Table<GuestBoot>& table) {
  table.add("stage", &GuestBoot::stage);
  table.add("cloud_init_error", &GuestBoot::cloud_init_error);
  table.add("console", &GuestBoot::console);
}

void describe(Table<Reachability>& table) {
  table.add("address", &Reachability::address);
  table.add("fault", &Reachability::fault);
  table.add("suspect", &Reachability::suspect);
  table.add("booting", &Reachability::booting);
}

void describe(Table<ReplicaLink>& table) {
  table.add("state", &ReplicaLink::state);
  table.add("generation", &ReplicaLink::generation);
  table.add("bytes", &ReplicaLink::bytes);
  table.add("done", &ReplicaLink::done);
  table.add("error", &ReplicaLink::error);
}

void describe(Table<ResyncFindings>& table) {
  table.add("id", &ResyncFindings::id);
  table.add("saved_blocks", &ResyncFindings::saved_blocks);
  table.add("suspect_blocks", &ResyncFindings::suspect_blocks);
  table.add("agreed_blocks", &ResyncFindings::agreed_blocks);
  table.add("is_partial", &ResyncFindings::is_partial);
  table.add("is_outdated", &ResyncFindings::is_outdated);
}

void describe(Table<PrimaryState>& table) {
  table.add("unknown", &PrimaryState::unknown);
  table.add("links", &PrimaryState::links);
  table.add("own_disk_fails", &PrimaryState::own_disk_fails);
  table.add("layout", &PrimaryState::layout);
  table.add("bitmaps", &PrimaryState::bitmaps);
  table.add("findings", &PrimaryState::findings);
  table.add("writes_wait", &PrimaryState::writes_wait);
  table.add("since", &PrimaryState::since, age);
}

void describe(Table<ObservedInterface>& table) {
  table.add("mac", &ObservedInterface::mac);
  table.add("lease", &ObservedInterface::lease);
  table.add("lease_ended", &ObservedInterface::lease_ended);
  table.add("problem", &ObservedInterface::problem);
  table.add("claimed", &ObservedInterface::claimed);
}

void describe(Table<LostFiles>& table) {
  table.add("disks", &LostFiles::disks);
  table.add("changed_image", &LostFiles::changed_image);
}

void describe(Table<Observed>& table) {
  table.add("name", &Observed::name, required);
  table.add("host", &Observed::host, required);
  table.add("incarnation", &Observed::incarnation, required);
  table.add("start", &Observed::start, required);
  table.add("configure", &Observed::configure, required);
  table.add("resource", &Observed::resource);
  table.add("presence", &Observed::presence);
  table.add("run", &Observed::run);
  table.add("paused_under", &Observed::paused_under);
  table.add("overlay", &Observed::has_local_disk);
  table.add("new_disk", &Observed::new_disk);
  table.add("readiness", &Observed::readiness);
  table.add("disk_unused", &Observed::disk_unused);
  table.add("guest_error", &Observed::guest_error);
  table.add("spec", &Observed::spec);
  table.add("network_digest", &Observed::network_digest);
  table.add("checks_digest", &Observed::checks_digest);
  table.add("roles", &Observed::roles);
  table.add("joined", &Observed::joined, long_list);
  table.add("role_names", &Observed::role_names);
  table.add("on_isolation", &Observed::on_isolation);
  table.add("disk", &Observed::disk);
  table.add("external_disks", &Observed::external_disks);
  table.add("resume", &Observed::resume);
  table.add("resets", &Observed::resets, not_negative);
  table.add("arrival", &Observed::arrival);
  table.add("leave", &Observed::outgoing_migration);
  table.add("primary", &Observed::primary);
  table.add("replication", &Observed::replication);
  table.add("since", &Observed::since, age);
  table.add("reachability", &Observed::reachability);
  table.add("silence", &Observed::silence);
  table.add("left_frozen", &Observed::left_frozen);
  table.add("hangs", &Observed::hangs);
  table.add("started_with_address", &Observed::started_with_address, short_text);
  table.add("forced_off", &Observed::forced_off);
  table.add("guarding", &Observed::guarding);
  table.add("last_reset", &Observed::last_reset);
  table.add("crashed", &Observed::crashed);
  table.add("awaits_space", &Observed::awaits_space);
  table.add("just_started", &Observed::just_started);
  table.add("process_hangs", &Observed::process_hangs);
  table.add("disk_closed", &Observed::disk_closed);
  table.add("had_io_error", &Observed::had_io_error);
  table.add("lacks_hardware", &Observed::lacks_hardware);
  table.add("lost_files", &Observed::lost_files);
  table.add("boot", &Observed::boot);
  table.add("addresses", &Observed::addresses);
  table.add("has_used_disk", &Observed::has_used_disk);
  table.add("watchdog_reset", &Observed::watchdog_reset);
  table.add("disk_unfit", &Observed::disk_unfit);
  table.add("interfaces", &Observed::interfaces);
  table.add("storage_class", &Observed::storage_class);
  table.add("moved_percent", &Observed::moved_percent);
}

void describe(Table<ClassCapacity>& table) {
  table.add("name", &ClassCapacity::name);
  table.add("total_bytes", &ClassCapacity::total_bytes);
  table.add("free_bytes", &ClassCapacity::free_bytes);
  table.add("problem", &ClassCapacity::problem);
  table.add("file_server", &ClassCapacity::file_server);
}

void describe(Table<HostCapacity>& table) {
  table.add("memory_total_kib", &HostCapacity::memory_total_kib);
  table.add("memory_free_kib", &HostCapacity::memory_free_kib);
  table.add("memory_reserved_kib", &HostCapacity::memory_reserved_kib);
  table.add("memory_returning_kib", &HostCapacity::memory_returning_kib);
  table.add("cpus_total", &HostCapacity::cpus_total);
  table.add("cpus_free", &HostCapacity::cpus_free);
  table.add("disk_total_bytes", &HostCapacity::disk_total_bytes);
  table.add("disk_free_bytes", &HostCapacity::disk_free_bytes);
  table.add("classes", &HostCapacity::classes);
  table.add("vm_overhead_kib", &HostCapacity::vm_overhead_kib);
  table.add("huge_pages_free_kib", &HostCapacity::huge_pages_free_kib);
}

void describe(Table<ImageCopy>& table) {
  table.add("image", &ImageCopy::image, short_text);
  table.add("from", &ImageCopy::from, required);
  table.add("failure", &ImageCopy::failure, required);
  table.add("bytes", &ImageCopy::bytes);
  table.add("done", &ImageCopy::done);
  table.add("in_progress", &ImageCopy::in_progress);
}

void describe(Table<RequirementAnswer>& table) {
  table.add("verdict", &RequirementAnswer::verdict);
  table.add("text", &RequirementAnswer::text);
}

void describe(Table<DiskFacts>& table) {
  table.add("root_bytes", &DiskFacts::root_bytes);
  table.add("stateful", &DiskFacts::stateful);
}

void describe(Table<RetainedDisk>& table) {
  table.add("id", &RetainedDisk::id);
  table.add("instance", &RetainedDisk::instance, short_text);
  table.add("image", &RetainedDisk::image);
  table.add("stateful", &RetainedDisk::stateful);
  table.add("last", &RetainedDisk::last, required);
  table.add("bytes", &RetainedDisk::bytes);
  table.add("retained_at", &RetainedDisk::retained_at, wall_time);
  table.add("expires_at", &RetainedDisk::expires_at, wall_time | not_in_digest);
  table.add("reason", &RetainedDisk::reason);
  table.add("switched", &RetainedDisk::switched);
  table.add("resumable", &RetainedDisk::resumable);
  table.add("pooled", &RetainedDisk::pooled);
  table.add("partial", &RetainedDisk::partial);
  table.add("spare", &RetainedDisk::spare);
  table.add("outdated_replica", &RetainedDisk::outdated_replica);
  table.add("only_volumes", &RetainedDisk::only_volumes);
  table.add("storage_class", &RetainedDisk::storage_class);
}

void describe(Table<Replica>& table) {
  table.add("instance", &Replica::instance, required);
  table.add("resource", &Replica::resource);
  table.add("generation", &Replica::generation);
  table.add("disk_id", &Replica::disk_id);
  table.add("complete", &Replica::complete);
  table.add("bytes", &Replica::bytes);
  table.add("port", &Replica::port);
  table.add("key", &Replica::key, disclosed);  // The leader passes it on to the primary.
  table.add("samples", &Replica::samples);
  table.add("method", &Replica::method);
  table.add("base", &Replica::base);
  table.add("reverts", &Replica::reverts);
  table.add("preparing", &Replica::preparing);
  table.add("hashing_bytes", &Replica::hashing_bytes);
  table.add("hashed", &Replica::hashed);
  table.add("outgrown", &Replica::outgrown);
  table.add("unverified", &Replica::unverified);
  table.add("storage_class", &Replica::storage_class);
  table.add("history", &Replica::history);
  table.add("digested_for", &Replica::digested_for);
  table.add("digesting", &Replica::digesting);
}

void describe(Table<PoolContents>& table) {
  table.add("disks", &PoolContents::disks, short_text | long_list);
  table.add("free_bytes", &PoolContents::free_bytes);
  table.add("access", &PoolContents::access);
  table.add("importing", &PoolContents::importing, short_text | long_list);
}

void describe(Table<GatewayReport>& table) {
  table.add("open", &GatewayReport::open);
  table.add("guests", &GatewayReport::guests, long_list);
  table.add("endpoints", &GatewayReport::endpoints, long_list);
}

void describe(Table<NetworkState>& table) {
  table.add("cidr", &NetworkState::cidr);
  table.add("fault", &NetworkState::fault);
  table.add("gateway", &NetworkState::gateway);
  table.add("suspect", &NetworkState::suspect);
  table.add("name", &NetworkState::name);
  table.add("firewall", &NetworkState::firewall);
  table.add("forwards", &NetworkState::forwards);
  table.add("has_failed_long", &NetworkState::has_failed_long);
  table.add("has_new_firewall", &NetworkState::has_new_firewall);
  table.add("conntrack_was_full", &NetworkState::conntrack_was_full);
}

void describe(Table<OriginalVm>& table) {
  table.add("uuid", &OriginalVm::uuid);
  table.add("name", &OriginalVm::name);
  table.add("running", &OriginalVm::running);
  table.add("autostart", &OriginalVm::autostart);
}

void describe(Table<FilterReport>& table) {
  table.add("error", &FilterReport::error);
  table.add("dropping", &FilterReport::dropping);
  table.add("unfiltered", &FilterReport::unfiltered);
  table.add("addresses", &FilterReport::addresses, short_text | long_list);
}

void describe(Table<SnapshotFiles>& table) { table.add("volumes", &SnapshotFiles::volumes); }

void describe(Table<SnapshotHolder>& table) {
  table.add("instance", &SnapshotHolder::instance, required);
  table.add("replica", &SnapshotHolder::replica);
  table.add("retained", &SnapshotHolder::retained);
  table.add("pooled", &SnapshotHolder::pooled);
  table.add("image", &SnapshotHolder::image);
  table.add("snapshots", &SnapshotHolder::snapshots);
  table.add("rolled_back", &SnapshotHolder::rolled_back);
  table.add("is_rolling_back", &SnapshotHolder::is_rolling_back);
}

void describe(Table<Standby>& table) {
  table.add("instance", &Standby::instance, required);
  table.add("incarnation", &Standby::incarnation);
  table.add("spec", &Standby::spec);
  table.add("address", &Standby::address);
  table.add("mac", &Standby::mac);
  table.add("state", &Standby::state);
  table.add("error", &Standby::error);
  table.add("scripts_digest", &Standby::scripts_digest);
  table.add("has_pending_scripts", &Standby::has_pending_scripts);
  table.add("script_error", &Standby::script_error);
}

void describe(Table<SpaceShortage>& table) {
  table.add("storage_class", &SpaceShortage::storage_class);
  table.add("directory", &SpaceShortage::directory);
  table.add("free_bytes", &SpaceShortage::free_bytes);
  table.add("promised_bytes", &SpaceShortage::promised_bytes);
  table.add("is_low", &SpaceShortage::is_low);
  table.add("is_full", &SpaceShortage::is_full);
  table.add("was_full", &SpaceShortage::was_full);
  table.add("was_tight", &SpaceShortage::was_tight);
}

void describe(Table<DiskHealth>& table) {
  table.add("latency_ms", &DiskHealth::latency_ms);
  table.add("stalled", &DiskHealth::stalled);
  table.add("hung", &DiskHealth::hung);
  table.add("fenced", &DiskHealth::fenced);
  table.add("recovering", &DiskHealth::recovering);
  table.add("failing", &DiskHealth::failing);
  table.add("working_classes", &DiskHealth::working_classes);
}

void describe(Table<HostPlatform>& table) {
  table.add("virtualization", &HostPlatform::virtualization);
  table.add("kvm_problem", &HostPlatform::kvm_problem);
  table.add("processor", &HostPlatform::processor);
  table.add("is_probing", &HostPlatform::is_probing);
  table.add("vendor", &HostPlatform::vendor);
  table.add("cpu", &HostPlatform::cpu);
  table.add("known_models", &HostPlatform::known_models);
  table.add("usable_models", &HostPlatform::usable_models);
  table.add("machine_types", &HostPlatform::machine_types);
  table.add("qemu_version", &HostPlatform::qemu_version);
  table.add("libvirt_version", &HostPlatform::libvirt_version);
  table.add("missing_qemu_parts", &HostPlatform::missing_qemu_parts);
  table.add("host_uuid", &HostPlatform::host_uuid);
}

void describe(Table<VmPlatform>& table) {
  table.add("virtualization", &VmPlatform::virtualization);
  table.add("machine_type", &VmPlatform::machine_type);
  table.add("has_host_cpu", &VmPlatform::has_host_cpu);
  table.add("cpu_model", &VmPlatform::cpu_model);
  table.add("cpu_features", &VmPlatform::cpu_features);
  table.add("is_multicore", &VmPlatform::is_multicore);
}

void describe(Table<VmsOnPlatform>& table) {
  table.add("platform", &VmsOnPlatform::platform);
  table.add("instances", &VmsOnPlatform::instances, long_list);
}

void describe(Table<HostInventory>& table) {
  table.add("hypervisor_answers", &HostInventory::hypervisor_answers);
  table.add("hypervisor_error", &HostInventory::hypervisor_error);
  table.add("guard_error", &HostInventory::guard_error);
  table.add("capacity", &HostInventory::capacity);
  table.add("capabilities", &HostInventory::capabilities, extensible);
  table.add("images", &HostInventory::images, long_list);
  table.add("images_asked", &HostInventory::images_asked, long_list);
  table.add("contents", &HostInventory::contents, long_list);
  table.add("copies", &HostInventory::copies, long_list);
  table.add("networks", &HostInventory::networks);
  table.add("network_states", &HostInventory::network_states);
  table.add("storage", &HostInventory::storage, long_list);
  table.add("late_writes", &HostInventory::late_writes, long_list);
  table.add("requirements", &HostInventory::requirements, long_list);
  table.add("retained", &HostInventory::retained, long_list);
  table.add("replicas", &HostInventory::replicas, long_list);
  table.add("pool", &HostInventory::pool);
  table.add("gateway", &HostInventory::gateway);
  table.add("originals", &HostInventory::originals, long_list);
  table.add("filter", &HostInventory::filter);
  table.add("snapshot_holders", &HostInventory::snapshot_holders, long_list);
  table.add("foreign_vms", &HostInventory::foreign_vms, long_list);
  table.add("disk_facts", &HostInventory::disk_facts, long_list);
  table.add("unknown_files", &HostInventory::unknown_files, note);
  table.add("unreadable_files", &HostInventory::unreadable_files, long_list);
  table.add("platform", &HostInventory::platform);
  table.add("vm_platforms", &HostInventory::vm_platforms);
  table.add("unsaved_variables", &HostInventory::unsaved_variables, long_text | long_list);
  table.add("standbys", &HostInventory::standbys);
  table.add("space_shortages", &HostInventory::space_shortages);
  table.add("disk_health", &HostInventory::disk_health);
}

void describe(Table<Unfinished>& table) {
  table.add("id", &Unfinished::id, required);
  table.add("action", &Unfinished::action, required);
}

void describe(Table<Report>& table) {
  table.add("host", &Report::host, required);
  table.add("term", &Report::term, required);
  table.add("executed", &Report::last_accepted, required);
  table.add("boot", &Report::boot);
  table.add("state_id", &Report::state_id);
  table.add("process", &Report::process);
  table.add("lease_epoch", &Report::lease_epoch);
  table.add("unfinished", &Report::unfinished, long_list);
  table.add("polled", &Report::polled);
  table.add("disks_unreadable", &Report::disks_unreadable);
  table.add("safe_mode", &Report::safe_mode);
  table.add("crashed_for", &Report::crashed_for);
  table.add("crashed_despite_quarantine", &Report::crashed_despite_quarantine);
  table.add_base<HostInventory>("inventory");
  table.add("instances", &Report::instances, long_list);
  table.add("software", &Report::software);
  table.add("highest_format_level", &Report::highest_format_level);
  table.add("failovers", &Report::failovers, long_text);
  table.add("console_url", &Report::console_url);
  table.add("http_problem", &Report::http_problem);
  table.add("certificate_problem", &Report::certificate_problem);
  table.add("shared_digest", &Report::shared_digest, short_text);
  table.add("number", &Report::number, not_in_digest);
  table.add("wall_seconds", &Report::wall_seconds, not_in_digest);
  table.add("digest", &Report::digest, not_in_digest);
  table.require("an instance of another host", [](const Report& it) {
    return std::ranges::count(it.instances, it.host, &Observed::host) == std::ssize(it.instances);
  });
}

}  // namespace cierzo::codec

namespace cierzo {

std::string report_digest(const Report& report) {
  return sha256(codec::encode_as<wire::Report>(report, codec::Purpose::digest));
}

Action as_reported(const Action& action) {
  wire::Action message;
  codec::Encoding encoding{codec::Purpose::message};
  codec::write_message(action, message, encoding);
  std::string ignored;  // The action's validity is a matter for whoever performs it.
  codec::Checker check(ignored);
  Action reported;
  codec::read_message(message, reported, check);
  return reported;
}

}  // namespace cierzo
