// The field tables of instances, actions and commands.
#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {
namespace {

constexpr std::int64_t image_file_bytes_max = 1LL << 50;  // Prevents overflow in sums.

// Guest scripts store members in lines of words.
bool is_member_word(const std::string& text) {
  return !text.empty() && text.find_first_of(" \t\r\n/") == std::string::npos;
}

}  // namespace

void describe(Table<VmSpec>& table) {
  table.add("image", &VmSpec::image);
  table.add("memory_kib", &VmSpec::memory_kib);
  table.add("vcpus", &VmSpec::vcpus);
  table.add("disk", &VmSpec::disk);
  table.add("access", &VmSpec::access);
  table.add("settings", &VmSpec::settings);
  table.add("memory_max_kib", &VmSpec::memory_max_kib);
  table.add("vcpus_max", &VmSpec::vcpus_max);
  table.add("disk_sizes", &VmSpec::disk_sizes);
  table.add("cdrom_drives", &VmSpec::cdrom_drives, not_negative);
  table.add("rescue_cd", &VmSpec::rescue_cd);
}

void describe(Table<Requirement>& table) {
  table.add("kind", &Requirement::kind);
  table.add("name", &Requirement::name);
  table.add("scope", &Requirement::scope);
  table.add("names", &Requirement::names);
  table.add("secure_boot", &Requirement::secure_boot);
  table.add("address", &Requirement::address);
  table.add("declared", &Requirement::declared);
}

void describe(Table<ExternalDisk>& table) {
  table.add("source", &ExternalDisk::source);
  table.add("shareable", &ExternalDisk::shareable);
}

void describe(Table<SeatIsolation>& table) {
  table.add("allowed", &SeatIsolation::allowed);
  table.add("blocked", &SeatIsolation::blocked, payload | long_list);
}

void describe(Table<GuestCpu>& table) {
  table.add("model", &GuestCpu::model);
  table.add("features", &GuestCpu::features);
  table.add("model_features", &GuestCpu::model_features);
}

void describe(Table<Instance>& table) {
  table.add("name", &Instance::name, required);
  table.add("resource", &Instance::resource, required);
  table.add("roles", &Instance::roles, required);
  table.add("positions", &Instance::positions);
  table.add("address", &Instance::address);
  table.add("mac", &Instance::mac);
  table.add("image", &Instance::image);
  table.add("since", &Instance::since);
  table.add_base<VmSettings>("settings");
  table.add("spec", &Instance::spec);
  table.add("stateful", &Instance::stateful);
  table.add("external_disks", &Instance::external_disks);
  table.add("requirements", &Instance::requirements);
  table.add("seat", &Instance::seat);
  table.add("isolation", &Instance::isolation);
  table.add("interfaces", &Instance::interfaces);
  table.add("grants", &Instance::grants, payload | long_list);
  table.add("pinned_machine_version", &Instance::pinned_machine_version);
  table.add("common_cpu", &Instance::common_cpu);
  table.require("a role has no position",
                [](const Instance& it) { return it.roles.size() == it.positions.size(); });
}

void describe(Table<Member>& table) {
  table.add("name", &Member::name);
  table.add("role", &Member::role);
  table.add("address", &Member::address);
  table.add("index", &Member::index, not_negative);
  table.require("a part is missing", [](const Member& it) {
    return it == Member{} || (is_member_word(it.name.value) && is_member_word(it.role.value) &&
                              is_member_word(it.address));
  });
}

void describe(Table<ScriptInput>& table) {
  table.add("environment", &ScriptInput::environment, payload | long_text);
  table.add("secret_variables", &ScriptInput::secret_variables, payload);
  table.add("json", &ScriptInput::json, long_text);
  table.add("digest", &ScriptInput::digest);
}

void describe(Table<DiskSample>& table) {
  table.add("clusters", &DiskSample::clusters);
  table.add("zeroed", &DiskSample::zeroed);
  table.add("digest", &DiskSample::digest);
}

void describe(Table<CopyHistory>& table) {
  table.add("generation", &CopyHistory::generation);
  table.add("volumes", &CopyHistory::volumes);
  table.add("idle", &CopyHistory::idle);
  table.add("has_crashed", &CopyHistory::has_crashed);
  table.add("missed_a_run", &CopyHistory::missed_a_run);
}

void describe(Table<DiskLayout>& table) {
  table.add("id", &DiskLayout::id);
  table.add("image_sample", &DiskLayout::image_sample);
  table.add("sizes", &DiskLayout::sizes);
  table.add("used_bytes", &DiskLayout::used_bytes);
  table.add("allocated", &DiskLayout::allocated);
}

void describe(Table<StartVm>& table) {
  table.add("instance", &StartVm::instance, required);
  table.add("incarnation", &StartVm::incarnation, required);
  table.add("new_disk", &StartVm::new_disk);
  table.add("last_rewind", &StartVm::last_rewind);
  table.add("existing_disk", &StartVm::existing_disk);
  table.add("replica", &StartVm::replica);
  table.add("unsaved_variables", &StartVm::unsaved_variables, payload | long_text);
  table.add("standby", &StartVm::standby);
}

void describe(Table<StartStandby>& table) {
  table.add("instance", &StartStandby::instance, required);
  table.add("incarnation", &StartStandby::incarnation, required);
}

void describe(Table<StandbyScript>& table) {
  table.add("role", &StandbyScript::role, required);
  table.add("text", &StandbyScript::text, long_text);
  table.add("input", &StandbyScript::input, required);
  table.add("timeout", &StandbyScript::timeout, duration);
}

void describe(Table<PrepareStandby>& table) {
  table.add("incarnation", &PrepareStandby::incarnation, required);
  table.add("scripts", &PrepareStandby::scripts, payload);
  table.add("digest", &PrepareStandby::digest);
}

void describe(Table<StopStandby>& table) {
  table.add("incarnation", &StopStandby::incarnation, required);
  table.add("failed", &StopStandby::failed);
}

void describe(Table<SetGuarding>& table) { table.add("released", &SetGuarding::released); }

void describe(Table<StopVm>& table) {
  table.add("incarnation", &StopVm::incarnation, required);
  table.add("grace", &StopVm::grace, duration);
  table.add("remove_disk", &StopVm::remove_disk);
  table.add("disposal", &StopVm::disposal);
  table.add("hang_timeout", &StopVm::hang_timeout, duration);
}

void describe(Table<RemoveDisk>& table) {
  table.add("disposal", &RemoveDisk::disposal);
  table.add("switched", &RemoveDisk::switched);
  table.add("pooled", &RemoveDisk::pooled);
  table.add("incarnation", &RemoveDisk::incarnation);
  table.add("since", &RemoveDisk::since);
}

void describe(Table<DeleteSnapshot>& table) {
  table.add("id", &DeleteSnapshot::id);
  table.add("replica", &DeleteSnapshot::replica);
  table.add("pooled", &DeleteSnapshot::pooled);
}

void describe(Table<RollBackDisk>& table) {
  table.add("rollback", &RollBackDisk::rollback);
  table.add("snapshot", &RollBackDisk::snapshot);
  table.add("volumes", &RollBackDisk::volumes);
  table.add("pooled", &RollBackDisk::pooled);
  table.add("incarnation", &RollBackDisk::incarnation, required);
  table.add("takes_over", &RollBackDisk::takes_over);
  table.add("mounted", &RollBackDisk::mounted);
}

void describe(Table<MoveDisk>& table) {
  table.add("storage_class", &MoveDisk::storage_class);
  table.add("retained", &MoveDisk::retained);
}

void describe(Table<RestoreDisk>& table) {
  table.add("id", &RestoreDisk::id);
  table.add("incarnation", &RestoreDisk::incarnation, required);
  table.add("into_pool", &RestoreDisk::into_pool);
}

void describe(Table<ResetVm>& table) {
  table.add("incarnation", &ResetVm::incarnation, required);
  table.add("hung", &ResetVm::hung);
  table.add("request", &ResetVm::request);
}

void describe(Table<ResizeVm>& table) {
  table.add("incarnation", &ResizeVm::incarnation, required);
  table.add("memory_kib", &ResizeVm::memory_kib);
  table.add("vcpus", &ResizeVm::vcpus, not_negative);
  table.add("disk_sizes", &ResizeVm::disk_sizes);
  table.add("added_memory_kib", &ResizeVm::added_memory_kib);
  table.add("added_vcpus", &ResizeVm::added_vcpus, not_negative);
  table.add("settings", &ResizeVm::settings);
}

void describe(Table<PauseVm>& table) { table.add("incarnation", &PauseVm::incarnation, required); }

void describe(Table<Resume>& table) {
  table.add("paused", &Resume::paused, required);
  table.add("incarnation", &Resume::incarnation, required);
  table.add("generation", &Resume::generation);
  table.add("replicas", &Resume::replicas);
  table.add("leases", &Resume::leases);
}

void describe(Table<Configure>& table) {
  table.add("incarnation", &Configure::incarnation, required);
  table.add("address", &Configure::address);
  table.add("mac", &Configure::mac);
  table.add("hostname", &Configure::hostname);
  table.add("hosts_file", &Configure::hosts_file, payload | long_text);
  table.add("digest", &Configure::digest);
  table.add("network", &Configure::network);
  table.add("interfaces", &Configure::interfaces);
  table.add("roles_with_start", &Configure::roles_with_start);
}

void describe(Table<RunScript>& table) {
  table.add("incarnation", &RunScript::incarnation, required);
  table.add("role", &RunScript::role, required);
  table.add("kind", &RunScript::kind);
  table.add("text", &RunScript::text, payload | long_text);
  table.add("input", &RunScript::input, required);
  table.add("timeout", &RunScript::timeout, duration);
  table.add("member", &RunScript::member);
  table.add("replaces_service", &RunScript::replaces_service);
  table.add("stop_text", &RunScript::stop_text, payload | long_text);
  table.require("a member is missing or unexpected", [](const RunScript& it) {
    return (it.member != Member{}) == (it.kind == ScriptKind::join || it.kind == ScriptKind::leave);
  });
}

// An interval, timeout or failure threshold of zero would cause a busy loop on the host.
void describe(Table<HostCheck>& table) {
  table.add("kind", &HostCheck::kind);
  table.add("port", &HostCheck::port);
  table.add("path", &HostCheck::path);
}

void describe(Table<RoleCheck>& table) {
  table.add("role", &RoleCheck::role, required);
  table.add("input", &RoleCheck::input, required);
  table.add("text", &RoleCheck::text, long_text);
  table.add("every", &RoleCheck::every, at_least(1));
  table.add("timeout", &RoleCheck::timeout, at_least(1));
  table.add("failures", &RoleCheck::failures, at_least(1));
  table.add("without_start", &RoleCheck::without_start);
  table.add("cpu", &RoleCheck::cpu);
  table.add("from_host", &RoleCheck::from_host);
  table.add("timeouts", &RoleCheck::timeouts);
}

void describe(Table<SetHealthChecks>& table) {
  table.add("incarnation", &SetHealthChecks::incarnation, required);
  table.add("checks", &SetHealthChecks::checks, payload);
  table.add("digest", &SetHealthChecks::digest);
  table.add("metrics", &SetHealthChecks::metrics, payload);
}

void describe(Table<ForgetFailures>& table) {
  table.add("incarnation", &ForgetFailures::incarnation, required);
  table.add("role", &ForgetFailures::role, required);
}

void describe(Table<ImageFile>& table) {
  table.add("part", &ImageFile::part);
  table.add("bytes", &ImageFile::bytes, at_most(image_file_bytes_max));
  table.add("sha256", &ImageFile::sha256);
}

void describe(Table<ImageContent>& table) {
  table.add("files", &ImageContent::files);
  table.add("cmdline", &ImageContent::cmdline);
  table.add("mode", &ImageContent::mode);
  table.add("problem", &ImageContent::problem);
  table.add("lacks_boot_file", &ImageContent::lacks_boot_file);
  table.require("more files than a disk, a kernel and an initrd",
                [](const ImageContent& it) { return it.files.size() <= 3; });
}

void describe(Table<CopyImage>& table) {
  table.add("image", &CopyImage::image, required | short_text);
  table.add("from", &CopyImage::from, required);
  table.add("content", &CopyImage::content, required);
  table.add("from_name", &CopyImage::from_name);
}

void describe(Table<MigrateVm>& table) {
  table.add("instance", &MigrateVm::instance, required);
  table.add("incarnation", &MigrateVm::incarnation, required);
  table.add("to", &MigrateVm::to, required);
  table.add("to_name", &MigrateVm::to_name);
  table.add("replica", &MigrateVm::replica);
  table.add("evacuates", &MigrateVm::evacuates);
  table.add("snapshots", &MigrateVm::snapshots, long_list);
}

void describe(Table<FenceVm>& table) { table.add("incarnation", &FenceVm::incarnation); }

void describe(Table<CancelMigration>& table) {
  table.add("incarnation", &CancelMigration::incarnation, required);
}

void describe(Table<Replicate>& table) {
  table.add("step", &Replicate::step);
  table.add("generation", &Replicate::generation);
  table.add("resource", &Replicate::resource);
  table.add("image", &Replicate::image);
  table.add("layout", &Replicate::layout, required);
  table.add("address", &Replicate::address);
  table.add("port", &Replicate::port);
  table.add("key", &Replicate::key);
  table.add("with_image", &Replicate::with_image);
  table.add("incarnation", &Replicate::incarnation, required);
  table.add("hurries", &Replicate::hurries);
  table.add("spare", &Replicate::spare);
  table.add("generations", &Replicate::generations);
  table.add("method", &Replicate::method);
  table.add("base", &Replicate::base);
  table.add("reuses", &Replicate::reuses);
  table.add("reuses_disk", &Replicate::reuses_disk);
  table.add("reserved_disks", &Replicate::reserved_disks, long_list);
  table.add("snapshots", &Replicate::snapshots, long_list);
  table.add("primary", &Replicate::primary);
  table.add("lacks_space", &Replicate::lacks_space);
  table.add("storage_class", &Replicate::storage_class);
  table.add("audit", &Replicate::audit);
  table.add("first_open_audit", &Replicate::first_open_audit);
  table.add("history", &Replicate::history);
}

void describe(Table<GatewayPeer>& table) {
  table.add("instance", &GatewayPeer::instance, required);
  table.add("incarnation", &GatewayPeer::incarnation, required);
  table.add("launch_id", &GatewayPeer::launch_id, required);
  table.add("address", &GatewayPeer::address);
  table.add("mac", &GatewayPeer::mac);
  table.add("endpoint", &GatewayPeer::endpoint);
  table.add("tunnel_key", &GatewayPeer::tunnel_key);
  table.add("ssh", &GatewayPeer::ssh);
  table.add("preshared_key", &GatewayPeer::preshared_key);
}

void describe(Table<SetGateway>& table) {
  table.add("open", &SetGateway::open);
  table.add("private_key", &SetGateway::private_key);
  table.add("peers", &SetGateway::peers, long_list);
}

void describe(Table<Action>& table) {
  table.add("instance", &Action::instance, required);
  table.add("on", &Action::on, required);
  table.add("work", &Action::work);
  table.add("reason", &Action::reason, note);
  table.add("resource", &Action::resource);
}

void describe(Table<Command>& table) {
  table.add("id", &Command::id, required);
  table.add("action", &Command::action, required);
  table.add("boot", &Command::boot);
  table.add("state_id", &Command::state_id);
  table.add("lease_epoch", &Command::lease_epoch);
  table.add("failovers", &Command::failovers, long_text);
}

}  // namespace cierzo::codec
