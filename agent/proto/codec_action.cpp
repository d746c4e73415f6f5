// Instances, actions and commands.
#include <cstdlib>

#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {

wire::OnIsolation put(OnIsolation value) {
  switch (value) {
    case OnIsolation::pause:
      return wire::ON_ISOLATION_PAUSE;
    case OnIsolation::ignore:
      return wire::ON_ISOLATION_IGNORE;
  }
  std::abort();
}

OnIsolation get(wire::OnIsolation from, Checker& check) {
  return get_enum(from, put, OnIsolation::ignore, check, "on_isolation: unknown value");
}

wire::Disk put(Disk value) {
  switch (value) {
    case Disk::local:
      return wire::DISK_LOCAL;
    case Disk::shared:
      return wire::DISK_SHARED;
    case Disk::replicated:
      return wire::DISK_REPLICATED;
    case Disk::rbd:
      return wire::DISK_RBD;
  }
  std::abort();
}

Disk get(wire::Disk from, Checker& check) {
  return get_enum(from, put, Disk::rbd, check, "disk: unknown value");
}

wire::NetworkBy put(NetworkBy value) {
  switch (value) {
    case NetworkBy::agent:
      return wire::NETWORK_BY_AGENT;
    case NetworkBy::cloud_init:
      return wire::NETWORK_BY_CLOUD_INIT;
    case NetworkBy::image:
      return wire::NETWORK_BY_IMAGE;
  }
  std::abort();
}

NetworkBy get(wire::NetworkBy from, Checker& check) {
  return get_enum(from, put, NetworkBy::image, check, "network: unknown value");
}

wire::Member put(const Member& from) {
  wire::Member to;
  to.set_name(from.name.value);
  to.set_role(from.role.value);
  to.set_address(from.address);
  to.set_index(from.index);
  return to;
}

// The fields must be single words, because guest scripts store them in space-separated lines.
Member get(const wire::Member& from, Checker& check) {
  const auto is_word = [](const std::string& text) {
    return !text.empty() && text.find_first_of(" \t\r\n/") == std::string::npos;
  };
  check.require(
      is_word(from.name()) && is_word(from.role()) && is_word(from.address()) && from.index() >= 0,
      "member: a part is missing");
  return {InstanceName{check.name(from.name(), "member: name too long")},
          RoleName{check.name(from.role(), "member: role name too long")},
          check.name(from.address(), "member: address too long"), from.index()};
}

namespace {

wire::ScriptKind put(ScriptKind value) {
  switch (value) {
    case ScriptKind::start:
      return wire::SCRIPT_START;
    case ScriptKind::stop:
      return wire::SCRIPT_STOP;
    case ScriptKind::drain:
      return wire::SCRIPT_DRAIN;
    case ScriptKind::join:
      return wire::SCRIPT_JOIN;
    case ScriptKind::leave:
      return wire::SCRIPT_LEAVE;
  }
  std::abort();
}

ScriptKind get(wire::ScriptKind from, Checker& check) {
  return get_enum(from, put, ScriptKind::leave, check, "script: unknown kind");
}

wire::Disposal put(Disposal value) {
  return value == Disposal::erase             ? wire::DISPOSAL_ERASE
         : value == Disposal::retain_stateful ? wire::DISPOSAL_RETAIN_STATEFUL
                                              : wire::DISPOSAL_RETAIN;
}

// An unknown value from a later version is read as the one that retains the most.
Disposal get(wire::Disposal from) {
  return from == wire::DISPOSAL_ERASE    ? Disposal::erase
         : from == wire::DISPOSAL_RETAIN ? Disposal::retain
                                         : Disposal::retain_stateful;
}

wire::Instance put(const Instance& from) {
  wire::Instance to;
  to.set_name(from.name.value);
  to.set_resource(from.resource.value);
  for (const RoleName& role : from.roles) to.add_roles(role.value);
  for (const int position : from.positions) to.add_positions(position);
  to.set_address(from.address);
  to.set_mac(from.mac);
  to.set_image(from.image);
  codec::put_vm_settings(from, to);
  to.set_spec_digest(from.spec_digest);
  to.set_stateful(from.stateful);
  to.mutable_requirements()->Add(from.requirements.begin(), from.requirements.end());
  if (!from.seat.empty()) to.set_seat(from.seat);
  for (const std::string& address : from.isolation.allowed) to.add_allowed_addresses(address);
  for (const std::string& range : from.isolation.blocked) to.add_blocked_addresses(range);
  for (const ExternalDisk& disk : from.external_disks) {
    wire::ExternalDisk& added = *to.add_external_disks();
    added.set_source(disk.source);
    added.set_shareable(disk.shareable);
  }
  return to;
}

Instance get(const wire::Instance& from, Checker& check) {
  Instance to;
  check.require(!from.name().empty() && !from.resource().empty(), "instance: no name");
  check.require(from.roles_size() > 0 && from.roles_size() == from.positions_size(),
                "instance: no roles");
  check.require(from.memory_kib() > 0 && from.vcpus() > 0, "instance: no memory or CPU");
  to.name.value = check.name(from.name(), "instance: name too long");
  to.resource.value = check.name(from.resource(), "instance: resource name too long");
  for (std::string& role : get_names(from.roles(), check, "instance: role name too long")) {
    to.roles.push_back(RoleName{std::move(role)});
  }
  to.positions.assign(from.positions().begin(), from.positions().end());
  to.address = check.name(from.address(), "instance: address too long");
  to.mac = check.name(from.mac(), "instance: mac too long");
  to.seat = check.name(from.seat(), "instance: seat too long");
  to.isolation = {get_names(from.allowed_addresses(), check, "instance: address too long"),
                  get_names(from.blocked_addresses(), check, "instance: address too long")};
  to.image = from.image();
  codec::get_vm_settings(from, to, check, "instance: a host of the pool is too long");
  to.spec_digest = check.name(from.spec_digest(), "instance: digest too long");
  to.stateful = from.stateful();
  to.requirements.assign(from.requirements().begin(), from.requirements().end());
  for (const wire::ExternalDisk& disk : from.external_disks()) {
    to.external_disks.push_back({disk.source(), disk.shareable()});
  }
  return to;
}

wire::ScriptInput put(const ScriptInput& from) {
  wire::ScriptInput to;
  put_pairs(from.environment, *to.mutable_environment());
  to.set_json(from.json);
  to.set_digest(from.digest);
  return to;
}

ScriptInput get(const wire::ScriptInput& from, Checker& check) {
  return {get_pairs(from.environment(), check), from.json(),
          check.name(from.digest(), "script: digest too long")};
}

// Every action on a VM names its incarnation.
template <class From>
Incarnation incarnation_of(const From& from, Checker& check) {
  check.require(from.has_incarnation(), "action: no incarnation");
  return codec::get(from.incarnation(), check);
}

wire::StartVm put(const StartVm& from) {
  wire::StartVm to;
  *to.mutable_instance() = put(from.instance);
  *to.mutable_incarnation() = codec::put(from.incarnation);
  to.set_new_disk(from.new_disk);
  to.set_existing_disk(from.existing_disk);
  *to.mutable_replica() = put_samples(from.replica);
  return to;
}
void put(const StartVm& from, wire::Action& to) { *to.mutable_start_vm() = put(from); }
StartVm get(const wire::StartVm& from, Checker& check) {
  check.require(from.has_instance(), "start: no instance");
  return {get(from.instance(), check), incarnation_of(from, check),       from.new_disk(), false,
          from.existing_disk(),        get_samples(from.replica(), check)};
}

void put(const StopVm& from, wire::Action& to) {
  *to.mutable_stop_vm()->mutable_incarnation() = codec::put(from.incarnation);
  to.mutable_stop_vm()->set_grace(from.grace.count());
  to.mutable_stop_vm()->set_remove_disk(from.remove_disk);
  to.mutable_stop_vm()->set_disposal(put(from.disposal));
  to.mutable_stop_vm()->set_hang_timeout(from.hang_timeout.count());
}
StopVm get(const wire::StopVm& from, Checker& check) {
  return {incarnation_of(from, check),
          get_length(from.grace(), check, "stop: an impossible length"), from.remove_disk(),
          get(from.disposal()),
          get_length(from.hang_timeout(), check, "stop: an impossible length")};
}

void put(const RemoveDisk& from, wire::Action& to) {
  to.mutable_remove_disk()->set_disposal(put(from.disposal));
  to.mutable_remove_disk()->set_switched(from.switched);
  to.mutable_remove_disk()->set_pooled(from.pooled);
  if (from.pooled) *to.mutable_remove_disk()->mutable_incarnation() = codec::put(from.incarnation);
}
RemoveDisk get(const wire::RemoveDisk& from, Checker& check) {
  return {get(from.disposal()), from.switched(), from.pooled(),
          from.has_incarnation() ? incarnation_of(from, check) : Incarnation{}};
}

void put(const RestoreDisk& from, wire::Action& to) {
  to.mutable_restore_disk()->set_id(from.id);
  *to.mutable_restore_disk()->mutable_incarnation() = codec::put(from.incarnation);
}
RestoreDisk get(const wire::RestoreDisk& from, Checker& check) {
  return {check.name(from.id(), "restore: id too long"), incarnation_of(from, check)};
}

void put(const ResetVm& from, wire::Action& to) {
  *to.mutable_reset_vm()->mutable_incarnation() = codec::put(from.incarnation);
  to.mutable_reset_vm()->set_hung(from.hung);
}
ResetVm get(const wire::ResetVm& from, Checker& check) {
  return {incarnation_of(from, check), from.hung()};
}

void put(const PauseVm& from, wire::Action& to) {
  *to.mutable_pause_vm()->mutable_incarnation() = codec::put(from.incarnation);
}

void put(const Resume& from, wire::Action& to) {
  *to.mutable_resume()->mutable_paused() = codec::put(from.paused);
  *to.mutable_resume()->mutable_incarnation() = codec::put(from.incarnation);
  to.mutable_resume()->set_generation(from.generation);
}
Resume get(const wire::Resume& from, Checker& check) {
  check.require(from.has_paused(), "resume: no incarnation");
  return {codec::get(from.paused(), check), incarnation_of(from, check), from.generation()};
}

void put(const Configure& from, wire::Action& to) {
  wire::Configure& configure = *to.mutable_configure();
  *configure.mutable_incarnation() = codec::put(from.incarnation);
  configure.set_address(from.address);
  configure.set_mac(from.mac);
  configure.set_hostname(from.hostname);
  configure.set_hosts_file(from.hosts_file);
  configure.set_digest(from.digest);
  configure.set_network(codec::put(from.network));
}
Configure get(const wire::Configure& from, Checker& check) {
  return {incarnation_of(from, check),
          check.name(from.address(), "configure: address too long"),
          check.name(from.mac(), "configure: MAC too long"),
          check.name(from.hostname(), "configure: host name too long"),
          from.hosts_file(),
          check.name(from.digest(), "configure: digest too long"),
          codec::get(from.network(), check)};
}

void put(const RunScript& from, wire::Action& to) {
  wire::RunScript& run = *to.mutable_run_script();
  *run.mutable_incarnation() = codec::put(from.incarnation);
  run.set_role(from.role.value);
  run.set_kind(put(from.kind));
  run.set_text(from.text);
  *run.mutable_input() = put(from.input);
  run.set_timeout(from.timeout.count());
  if (!from.member.name.value.empty()) *run.mutable_member() = codec::put(from.member);
}
RunScript get(const wire::RunScript& from, Checker& check) {
  check.require(from.has_input() && !from.role().empty(), "script: a part is missing");
  const ScriptKind kind = get(from.kind(), check);
  const bool has_member = kind == ScriptKind::join || kind == ScriptKind::leave;
  check.require(from.has_member() == has_member, "script: a member is missing or unexpected");
  return {incarnation_of(from, check),
          RoleName{check.name(from.role(), "script: role name too long")},
          kind,
          from.text(),
          get(from.input(), check),
          get_length(from.timeout(), check, "script: an impossible length"),
          has_member ? codec::get(from.member(), check) : Member{}};
}

wire::RoleCheck put(const RoleCheck& from) {
  wire::RoleCheck to;
  to.set_role(from.role.value);
  to.set_text(from.text);
  *to.mutable_input() = put(from.input);
  to.set_every(from.every.count());
  to.set_timeout(from.timeout.count());
  to.set_failures(from.failures);
  to.set_without_start(from.without_start);
  to.set_cpu(from.cpu);
  return to;
}
RoleCheck get(const wire::RoleCheck& from, Checker& check) {
  check.require(from.has_input() && !from.role().empty(), "health check: a part is missing");
  // An interval, timeout or failure threshold of zero would cause a busy loop on the host.
  check.require(from.every() > 0 && from.timeout() > 0 && from.failures() > 0,
                "health check: impossible schedule");
  return {RoleName{check.name(from.role(), "health check: role name too long")},
          from.text(),
          get(from.input(), check),
          Duration(from.every()),
          Duration(from.timeout()),
          from.failures(),
          from.without_start(),
          from.cpu()};
}

void put(const SetHealthChecks& from, wire::Action& to) {
  wire::SetHealthChecks& message = *to.mutable_set_health_checks();
  *message.mutable_incarnation() = codec::put(from.incarnation);
  message.set_digest(from.digest);
  for (const RoleCheck& one : from.checks) *message.add_checks() = put(one);
  for (const RoleCheck& one : from.metrics) *message.add_metrics() = put(one);
}
SetHealthChecks get(const wire::SetHealthChecks& from, Checker& check) {
  SetHealthChecks to{incarnation_of(from, check),
                     {},
                     check.name(from.digest(), "health checks: digest too long"),
                     {}};
  for (const wire::RoleCheck& one : from.checks()) to.checks.push_back(get(one, check));
  for (const wire::RoleCheck& one : from.metrics()) to.metrics.push_back(get(one, check));
  return to;
}

void put(const ForgetFailures& from, wire::Action& to) {
  *to.mutable_forget_failures()->mutable_incarnation() = codec::put(from.incarnation);
  to.mutable_forget_failures()->set_role(from.role.value);
}
ForgetFailures get(const wire::ForgetFailures& from, Checker& check) {
  check.require(!from.role().empty(), "forget failures: no role");
  return {incarnation_of(from, check),
          RoleName{check.name(from.role(), "forget failures: role name too long")}};
}

void put(const CopyImage& from, wire::Action& to) { *to.mutable_copy_image() = codec::put(from); }

void put(const MigrateVm& from, wire::Action& to) {
  wire::MigrateVm& migrate = *to.mutable_migrate_vm();
  *migrate.mutable_instance() = put(from.instance);
  *migrate.mutable_incarnation() = codec::put(from.incarnation);
  migrate.set_to(from.to.value);
  migrate.set_to_name(from.to_name);
}
MigrateVm get(const wire::MigrateVm& from, Checker& check) {
  check.require(from.has_instance(), "migrate: no instance");
  return {get(from.instance(), check), incarnation_of(from, check),
          get_host(from.to(), check, "migrate: no target host"),
          check.name(from.to_name(), "migrate: name of a host too long")};
}

void put(const Replicate& from, wire::Action& to) { *to.mutable_replicate() = codec::put(from); }

void put(const SetGateway& from, wire::Action& to) { *to.mutable_set_gateway() = codec::put(from); }

ActionSpec work_of(const wire::Action& from, Checker& check) {
  using Case = wire::Action::WorkCase;
  switch (from.work_case()) {
    case Case::kStartVm:
      return get(from.start_vm(), check);
    case Case::kStopVm:
      return get(from.stop_vm(), check);
    case Case::kRemoveDisk:
      return get(from.remove_disk(), check);
    case Case::kResetVm:
      return get(from.reset_vm(), check);
    case Case::kPauseVm:
      return PauseVm{incarnation_of(from.pause_vm(), check)};
    case Case::kResume:
      return get(from.resume(), check);
    case Case::kConfigure:
      return get(from.configure(), check);
    case Case::kRunScript:
      return get(from.run_script(), check);
    case Case::kSetHealthChecks:
      return get(from.set_health_checks(), check);
    case Case::kForgetFailures:
      return get(from.forget_failures(), check);
    case Case::kCopyImage:
      return codec::get(from.copy_image(), check);
    case Case::kMigrateVm:
      return get(from.migrate_vm(), check);
    case Case::kRestoreDisk:
      return get(from.restore_disk(), check);
    case Case::kReplicate:
      return codec::get(from.replicate(), check);
    case Case::kSetGateway:
      return codec::get(from.set_gateway(), check);
    case Case::WORK_NOT_SET:
      break;
  }
  check.require(false, "action: unknown kind");
  return RemoveDisk{};
}

}  // namespace

wire::Action put(const Action& action) {
  wire::Action to;
  to.set_instance(action.instance.value);
  to.set_on(action.on.value);
  to.set_reason(action.reason);
  std::visit([&to](const auto& work) { put(work, to); }, action.work);
  return to;
}

Action get(const wire::Action& from, Checker& check) {
  check.require(!from.instance().empty(), "action: no instance");
  return {InstanceName{check.name(from.instance(), "action: name too long")},
          get_host(from.on(), check, "action: no host"), work_of(from, check), from.reason()};
}

wire::Command put(const Command& command) {
  wire::Command to;
  *to.mutable_id() = put(command.id);
  to.set_boot(command.boot);
  to.set_state_id(command.state_id);
  to.set_lease_epoch(command.lease_epoch);
  *to.mutable_action() = put(command.action);
  return to;
}

void put(const ExpectVm& from, wire::Envelope& envelope) {
  wire::ExpectVm& to = *envelope.mutable_expect_vm();
  *to.mutable_id() = put(from.id);
  *to.mutable_like() = put(from.like);
  to.set_disk_bytes(from.disk_bytes);
}

ExpectVm get(const wire::ExpectVm& from, Checker& check) {
  check.require(from.has_id() && from.has_like(), "expect: a part is missing");
  return {get(from.id(), check), get(from.like(), check), from.disk_bytes()};
}

void put(const VmExpected& from, wire::Envelope& envelope) {
  wire::VmExpected& to = *envelope.mutable_vm_expected();
  *to.mutable_id() = put(from.id);
  to.set_instance(from.instance.value);
  to.set_error(from.error);
  to.set_there(from.there);
}

VmExpected get(const wire::VmExpected& from, Checker& check) {
  check.require(from.has_id() && !from.instance().empty(), "expected: a part is missing");
  return {get(from.id(), check),
          InstanceName{check.name(from.instance(), "expected: name too long")}, from.error(),
          from.there()};
}

Command get(const wire::Command& from, Checker& check) {
  check.require(from.has_id() && from.has_action(), "command: a part is missing");
  return {get(from.id(), check), check.name(from.boot(), "command: boot id too long"),
          check.name(from.state_id(), "command: state id too long"), from.lease_epoch(),
          get(from.action(), check)};
}

}  // namespace cierzo::codec
