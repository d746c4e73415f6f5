// The reports of hosts.
#include <algorithm>
#include <cstdlib>

#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {
namespace {

// The times in a report are ages. They are clamped, so that subtracting them cannot overflow.
Time get_age(std::int64_t nanoseconds) {
  return std::clamp(Time(nanoseconds), Time(0), length_max);
}

wire::Presence put(Presence value) {
  switch (value) {
    case Presence::absent:
      return wire::PRESENCE_ABSENT;
    case Presence::present:
      return wire::PRESENCE_PRESENT;
    case Presence::unknown:
      return wire::PRESENCE_UNKNOWN;
  }
  std::abort();
}

Presence get(wire::Presence from, Checker& check) {
  return get_enum(from, put, Presence::unknown, check, "report: unknown presence");
}

wire::RunState put(RunState value) {
  switch (value) {
    case RunState::running:
      return wire::RUN_RUNNING;
    case RunState::paused:
      return wire::RUN_PAUSED;
    case RunState::stopping:
      return wire::RUN_STOPPING;
    case RunState::shut_off:
      return wire::RUN_SHUT_OFF;
    case RunState::crashed:
      return wire::RUN_CRASHED;
  }
  std::abort();
}

RunState get(wire::RunState from, Checker& check) {
  return get_enum(from, put, RunState::crashed, check, "report: unknown run state");
}

wire::Health put(Health value) {
  switch (value) {
    case Health::unknown:
      return wire::HEALTH_UNKNOWN;
    case Health::passing:
      return wire::HEALTH_PASSING;
    case Health::failing:
      return wire::HEALTH_FAILING;
    case Health::flapping:
      return wire::HEALTH_FLAPPING;
  }
  std::abort();
}

Health get(wire::Health from, Checker& check) {
  return get_enum(from, put, Health::flapping, check, "report: unknown health");
}

wire::Draining put(Draining value) {
  switch (value) {
    case Draining::no:
      return wire::DRAINING_NO;
    case Draining::asked:
      return wire::DRAINING_ASKED;
    case Draining::done:
      return wire::DRAINING_DONE;
  }
  std::abort();
}

Draining get(wire::Draining from, Checker& check) {
  return get_enum(from, put, Draining::done, check, "report: unknown drain state");
}

wire::Failure put(const Failure& from) {
  wire::Failure to;
  to.set_count(from.count);
  to.set_last(from.last.count());
  to.set_error(from.error);
  return to;
}

Failure get(const wire::Failure& from, Checker& check) {
  check.require(from.count() >= 0, "report: a negative count");
  return {from.count(), get_age(from.last()), from.error()};
}

wire::RoleObserved put(const RoleName& role, const RoleObserved& from) {
  wire::RoleObserved to;
  to.set_role(role.value);
  to.set_configured_digest(from.configured_digest);
  to.set_health(put(from.health));
  to.set_failures(from.failures);
  to.set_restarts(from.restarts);
  to.set_error(from.error);
  *to.mutable_start() = put(from.start);
  to.set_stopped_digest(from.stopped_digest);
  to.set_last_restart(from.last_restart.count());
  *to.mutable_stop() = put(from.stop);
  to.set_draining(put(from.draining));
  to.set_drain_since(from.drain_since.count());
  *to.mutable_drain() = put(from.drain);
  put_pairs(from.outputs, *to.mutable_outputs());
  if (from.load) to.set_load(*from.load);
  for (const auto& [name, value] : from.metrics) {
    wire::MetricValue& metric = *to.add_metrics();
    metric.set_name(name);
    metric.set_value(value);
  }
  to.set_passing_since(from.passing_since.count());
  return to;
}

RoleObserved get(const wire::RoleObserved& from, Checker& check) {
  RoleObserved to;
  check.require(from.has_start() && from.has_stop() && !from.role().empty(),
                "report: a part of a role is missing");
  check.require(from.failures() >= 0 && from.restarts() >= 0, "report: a negative count");
  constexpr const char* digest = "report: digest of a role too long";
  to.configured_digest = check.name(from.configured_digest(), digest);
  to.health = get(from.health(), check);
  to.failures = from.failures();
  to.restarts = from.restarts();
  to.last_restart = get_age(from.last_restart());
  to.error = from.error();
  to.start = get(from.start(), check);
  to.stop = get(from.stop(), check);
  to.stopped_digest = check.name(from.stopped_digest(), digest);
  to.draining = get(from.draining(), check);
  to.drain_since = get_age(from.drain_since());
  to.drain = get(from.drain(), check);
  to.outputs = get_pairs(from.outputs(), check);
  check.require(from.load() >= 0, "report: a negative load");
  if (from.has_load()) to.load = from.load();
  for (const wire::MetricValue& metric : from.metrics()) {
    check.require(metric.value() >= 0 && metric.value() <= metric_value_max,
                  "report: a metric is out of range");
    to.metrics[check.name(metric.name(), "report: name of a metric too long")] = metric.value();
  }
  to.passing_since = get_age(from.passing_since());
  return to;
}

wire::Joined put(const Joined& from) {
  wire::Joined to;
  to.set_on(from.on.value);
  *to.mutable_member() = codec::put(from.member);
  to.set_digest(from.digest);
  *to.mutable_failure() = put(from.failure);
  return to;
}

Joined get(const wire::Joined& from, Checker& check) {
  check.require(!from.on().empty() && from.has_member() && from.has_failure(),
                "report: a part of a member is missing");
  return {RoleName{check.name(from.on(), "report: name of a role too long")},
          codec::get(from.member(), check),
          check.name(from.digest(), "report: digest of a member too long"),
          get(from.failure(), check)};
}

wire::Arrival put(Arrival value) {
  switch (value) {
    case Arrival::no:
      return wire::ARRIVAL_NO;
    case Arrival::coming:
      return wire::ARRIVAL_COMING;
    case Arrival::whole:
      return wire::ARRIVAL_WHOLE;
  }
  std::abort();
}

Arrival get(wire::Arrival from, Checker& check) {
  return get_enum(from, put, Arrival::whole, check, "report: unknown arrival");
}

wire::Leave put(const Leave& from) {
  wire::Leave to;
  to.set_state(from.state == Leave::State::left          ? wire::LEAVE_LEFT
               : from.state == Leave::State::in_progress ? wire::LEAVE_IN_PROGRESS
                                                         : wire::LEAVE_NONE);
  to.set_to(from.to.value);
  *to.mutable_copy() = codec::put(from.copy);
  to.set_bytes(from.bytes);
  to.set_done(from.done);
  *to.mutable_failure() = put(from.failure);
  return to;
}

Leave get(const wire::Leave& from, Checker& check) {
  check.require(from.has_copy() && from.state() <= wire::LEAVE_LEFT && from.state() >= 0,
                "report: invalid migration state");
  Leave to;
  if (from.state() == wire::LEAVE_IN_PROGRESS) to.state = Leave::State::in_progress;
  if (from.state() == wire::LEAVE_LEFT) to.state = Leave::State::left;
  to.to = HostId{from.to()};
  to.copy = codec::get(from.copy(), check);
  to.bytes = from.bytes();
  to.done = from.done();
  to.failure = get(from.failure(), check);
  return to;
}

wire::Silence put(const Silence& from) {
  wire::Silence to;
  to.set_phase(static_cast<std::uint32_t>(from.phase));
  to.set_number(from.number);
  to.set_since(from.since.count());
  to.set_phase_since(from.phase_since.count());
  return to;
}

Silence get(const wire::Silence& from, Checker& check) {
  check.require(from.phase() <= static_cast<std::uint32_t>(Silence::Phase::shutdown),
                "report: unknown phase of a guest");
  return {static_cast<Silence::Phase>(check.ok() ? from.phase() : 0), from.number(),
          get_age(from.since()), get_age(from.phase_since())};
}

wire::Observed put(const Observed& from) {
  wire::Observed to;
  to.set_name(from.name.value);
  to.set_host(from.host.value);
  to.set_resource(from.resource.value);
  to.set_presence(put(from.presence));
  to.set_run(put(from.run));
  to.set_paused_under(from.paused_under);
  to.set_overlay(from.overlay);
  to.set_new_disk(from.new_disk);
  to.set_guest_answers(from.guest_answers);
  to.set_guest_error(from.guest_error);
  *to.mutable_incarnation() = codec::put(from.incarnation);
  to.set_disk_unused(from.disk_unused);
  to.set_disk_unfit(from.disk_unfit);
  to.set_spec_digest(from.spec_digest);
  to.set_network_digest(from.network_digest);
  to.set_checks_digest(from.checks_digest);
  for (const auto& [role, observed] : from.roles) *to.add_roles() = put(role, observed);
  for (const RoleName& role : from.role_names) to.add_role_names(role.value);
  for (const Joined& joined : from.joined) *to.add_joined() = put(joined);
  *to.mutable_start() = put(from.start);
  *to.mutable_configure() = put(from.configure);
  to.set_resets(from.resets);
  to.set_since(from.since.count());
  to.set_on_isolation(codec::put(from.on_isolation));
  to.set_disk(codec::put(from.disk));
  to.set_external_disks(from.external_disks);
  to.set_arrival(put(from.arrival));
  if (from.leave != Leave{}) *to.mutable_leave() = put(from.leave);
  if (from.resume != Failure{}) *to.mutable_resume() = put(from.resume);
  if (from.link != ReplicaLink{}) *to.mutable_link() = codec::put(from.link);
  if (from.replication.count > 0) *to.mutable_replication() = put(from.replication);
  if (from.reachability != Reachability{}) {
    to.mutable_reachability()->set_address(from.reachability.address);
    to.mutable_reachability()->set_fault(from.reachability.fault);
    to.mutable_reachability()->set_suspect(from.reachability.suspect);
    to.mutable_reachability()->set_booting(from.reachability.booting);
  }
  if (from.silence != Silence{}) *to.mutable_silence() = put(from.silence);
  if (from.hangs.count > 0) *to.mutable_hangs() = put(from.hangs);
  to.set_started_with_address(from.started_with_address);
  to.set_forced_off(from.forced_off);
  return to;
}

Observed get(const wire::Observed& from, Checker& check) {
  Observed to;
  check.require(!from.name().empty(), "report: an instance without a name");
  check.require(from.has_incarnation() && from.has_start() && from.has_configure(),
                "report: a part of an instance is missing");
  check.require(from.resets() >= 0, "report: a negative count");
  constexpr const char* digest = "report: digest of an instance too long";
  to.name.value = check.name(from.name(), "report: name of an instance too long");
  to.host = get_host(from.host(), check, "report: an instance without a host");
  to.resource.value = check.name(from.resource(), "report: name of a resource too long");
  to.presence = get(from.presence(), check);
  to.run = get(from.run(), check);
  to.paused_under = from.paused_under();
  to.overlay = from.overlay();
  to.new_disk = from.new_disk();
  to.guest_answers = from.guest_answers();
  to.guest_error = from.guest_error();
  to.incarnation = codec::get(from.incarnation(), check);
  to.disk_unused = from.disk_unused();
  to.disk_unfit = from.disk_unfit();
  to.spec_digest = check.name(from.spec_digest(), digest);
  to.network_digest = check.name(from.network_digest(), digest);
  to.checks_digest = check.name(from.checks_digest(), digest);
  for (const wire::RoleObserved& role : from.roles()) {
    const RoleName name{check.name(role.role(), "report: name of a role too long")};
    check.require(to.roles.emplace(name, get(role, check)).second, "report: duplicate role");
  }
  for (std::string& role : get_names(from.role_names(), check, "report: name of a role too long")) {
    to.role_names.insert(RoleName{std::move(role)});
  }
  for (const wire::Joined& joined : from.joined()) to.joined.push_back(get(joined, check));
  to.start = get(from.start(), check);
  to.configure = get(from.configure(), check);
  to.resets = from.resets();
  to.since = get_age(from.since());
  to.on_isolation = codec::get(from.on_isolation(), check);
  to.disk = codec::get(from.disk(), check);
  to.external_disks = from.external_disks();
  to.arrival = get(from.arrival(), check);
  if (from.has_leave()) to.leave = get(from.leave(), check);
  if (from.has_resume()) to.resume = get(from.resume(), check);
  if (from.has_link()) to.link = codec::get(from.link(), check);
  if (from.has_replication()) to.replication = get(from.replication(), check);
  const wire::Reachability& probed = from.reachability();
  to.reachability = {probed.address(), probed.fault(), probed.suspect(), probed.booting()};
  to.silence = get(from.silence(), check);
  to.hangs = get(from.hangs(), check);
  to.started_with_address = check.name(from.started_with_address(), "report: address too long");
  to.forced_off = from.forced_off();
  return to;
}

wire::ImageCopy put(const ImageCopy& from) {
  wire::ImageCopy to;
  to.set_image(from.image);
  to.set_from(from.from.value);
  to.set_bytes(from.bytes);
  to.set_done(from.done);
  to.set_in_progress(from.in_progress);
  *to.mutable_failure() = put(from.failure);
  return to;
}

ImageCopy get(const wire::ImageCopy& from, Checker& check) {
  check.require(from.has_failure(), "report: a part of a copy is missing");
  return {check.name(from.image(), "report: name of an image too long"),
          get_host(from.from(), check, "report: an image copy without a source host"),
          from.bytes(),
          from.done(),
          from.in_progress(),
          get(from.failure(), check)};
}

}  // namespace

void put(const Report& report, wire::Envelope& envelope) {
  wire::Report& to = *envelope.mutable_report();
  to.set_host(report.host.value);
  to.set_boot(report.boot);
  to.set_state_id(report.state_id);
  to.set_process(report.process);
  *to.mutable_term() = put(report.term);
  to.set_lease_epoch(report.lease_epoch);
  to.set_number(report.number);
  *to.mutable_executed() = put(report.executed);
  for (const Unfinished& unfinished : report.unfinished) {
    *to.add_unfinished()->mutable_id() = put(unfinished.id);
    *to.mutable_unfinished()->rbegin()->mutable_action() = put(unfinished.action);
  }
  to.set_not_polled(!report.polled);
  to.set_hypervisor_answers(report.hypervisor_answers);
  to.set_hypervisor_error(report.hypervisor_error);
  to.set_disks_unreadable(report.disks_unreadable);
  to.set_guard_error(report.guard_error);
  to.set_memory_total_kib(report.capacity.memory_total_kib);
  to.set_memory_free_kib(report.capacity.memory_free_kib);
  to.set_memory_reserved_kib(report.capacity.memory_reserved_kib);
  to.set_memory_returning_kib(report.capacity.memory_returning_kib);
  to.set_cpus_total(report.capacity.cpus_total);
  to.set_cpus_free(report.capacity.cpus_free);
  to.set_disk_total_bytes(report.capacity.disk_total_bytes);
  to.set_disk_free_bytes(report.capacity.disk_free_bytes);
  put_pairs(report.images, *to.mutable_images());
  for (const std::string& image : report.images_asked) to.add_images_asked(image);
  for (const auto& [image, content] : report.contents) {
    wire::NamedContent& made = *to.add_contents();
    made.set_image(image);
    *made.mutable_content() = codec::put(content);
  }
  for (const ImageCopy& copy : report.copies) *to.add_copies() = put(copy);
  for (const std::string& network : report.networks) to.add_networks(network);
  for (const Observed& observed : report.instances) *to.add_instances() = put(observed);
  to.set_migrates(report.migrates);
  to.set_migration_problem(report.migration_problem);
  put_pairs(report.storage, *to.mutable_storage());
  for (const RetainedDisk& disk : report.retained) *to.add_retained() = put(disk);
  to.set_replicates(report.replicates);
  to.set_filter_error(report.filter.error);
  for (const InstanceName& name : report.filter.dropping) to.add_filter_dropping(name.value);
  for (const InstanceName& name : report.filter.unfiltered) to.add_filter_unfiltered(name.value);
  for (const std::string& address : report.filter.addresses) to.add_addresses(address);
  to.set_shared_digest(report.shared_digest);
  to.set_replication_problem(report.replication_problem);
  for (const Replica& replica : report.replicas) *to.add_replicas() = put(replica);
  for (const InstanceName& name : report.pool.disks) to.add_pool_disks(name.value);
  if (report.pool.free_bytes) to.set_pool_free_bytes(*report.pool.free_bytes);
  if (report.pool.access != PoolAccess::none)
    to.set_pool_access(static_cast<std::uint32_t>(report.pool.access));
  to.set_software(report.software);
  to.set_wall_seconds(report.wall_seconds);
  for (const NetworkState& state : report.network_states) {
    wire::NetworkState& made = *to.add_network_states();
    made.set_cidr(state.cidr);
    made.set_fault(state.fault);
    made.set_gateway(static_cast<std::uint32_t>(state.gateway));
    made.set_suspect(state.suspect);
  }
  for (const OriginalVm& vm : report.originals) {
    wire::OriginalVm& made = *to.add_originals();
    made.set_uuid(vm.uuid);
    made.set_name(vm.name);
    made.set_running(vm.running);
    made.set_autostart(vm.autostart);
  }
  to.mutable_gateway()->set_open(report.gateway.open);
  for (const Observed& guest : report.gateway.guests)
    *to.mutable_gateway()->add_guests() = put(guest);
}

Report get(const wire::Report& from, Checker& check) {
  Report to;
  check.require(from.has_term() && from.has_executed(), "report: a part is missing");
  to.host = get_host(from.host(), check, "report: no host");
  to.boot = check.name(from.boot(), "report: boot id too long");
  to.state_id = check.name(from.state_id(), "report: state id too long");
  to.process = check.name(from.process(), "report: process too long");
  to.term = get(from.term());
  to.lease_epoch = from.lease_epoch();
  to.number = from.number();
  to.executed = get(from.executed(), check);
  for (const wire::Unfinished& unfinished : from.unfinished()) {
    check.require(unfinished.has_id() && unfinished.has_action(),
                  "report: a part of a command is missing");
    to.unfinished.push_back({get(unfinished.id(), check), get(unfinished.action(), check)});
  }
  to.gateway = {from.gateway().open()};
  for (const wire::Observed& guest : from.gateway().guests()) {
    to.gateway.guests.push_back(get(guest, check));
  }
  to.polled = !from.not_polled();
  to.hypervisor_answers = from.hypervisor_answers();
  to.hypervisor_error = from.hypervisor_error();
  to.disks_unreadable = from.disks_unreadable();
  to.guard_error = from.guard_error();
  to.capacity.memory_total_kib = from.memory_total_kib();
  to.capacity.memory_free_kib = from.memory_free_kib();
  to.capacity.memory_reserved_kib = from.memory_reserved_kib();
  to.capacity.memory_returning_kib = from.memory_returning_kib();
  to.capacity.cpus_total = from.cpus_total();
  to.capacity.cpus_free = from.cpus_free();
  to.capacity.disk_total_bytes = from.disk_total_bytes();
  to.capacity.disk_free_bytes = from.disk_free_bytes();
  to.images = get_pairs(from.images(), check);
  to.images_asked = get_names(from.images_asked(), check, "report: path of an image too long");
  for (const wire::NamedContent& content : from.contents()) {
    const bool added =
        to.contents.emplace(content.image(), codec::get(content.content(), check)).second;
    check.require(added, "report: duplicate image");
  }
  for (const wire::ImageCopy& copy : from.copies()) to.copies.push_back(get(copy, check));
  to.networks = get_names(from.networks(), check, "report: name of a network too long");
  for (const wire::Observed& observed : from.instances()) {
    if (!check.ok()) break;  // Do not allocate many instances for a rejected report.
    // A host may report only its own instances.
    check.require(observed.host() == from.host(), "report: an instance of another host");
    to.instances.push_back(get(observed, check));
  }
  for (const wire::NetworkState& state : from.network_states()) {
    const bool known = state.gateway() <= static_cast<std::uint32_t>(GatewayState::silent);
    to.network_states.push_back({state.cidr(), state.fault(),
                                 static_cast<GatewayState>(known ? state.gateway() : 0),
                                 state.suspect()});
  }
  to.migrates = from.migrates();
  to.migration_problem = from.migration_problem();
  to.storage = get_pairs(from.storage(), check);
  for (const wire::RetainedDisk& disk : from.retained()) to.retained.push_back(get(disk, check));
  to.replicates = from.replicates();
  to.filter.error = from.filter_error();
  for (const std::string& name : from.filter_dropping()) to.filter.dropping.push_back({name});
  for (const std::string& name : from.filter_unfiltered()) to.filter.unfiltered.push_back({name});
  to.filter.addresses = get_names(from.addresses(), check, "report: address too long");
  to.shared_digest = check.name(from.shared_digest(), "report: digest too long");
  to.replication_problem = from.replication_problem();
  for (const wire::Replica& replica : from.replicas()) to.replicas.push_back(get(replica, check));
  for (const std::string& name : from.pool_disks())
    to.pool.disks.push_back({check.name(name, "report: name of an instance too long")});
  if (from.has_pool_free_bytes()) to.pool.free_bytes = from.pool_free_bytes();
  to.pool.access = from.pool_access() <= static_cast<std::uint32_t>(PoolAccess::timed_out)
                       ? static_cast<PoolAccess>(from.pool_access())
                       : PoolAccess::unusable;
  to.software = check.name(from.software(), "report: version too long");
  to.wall_seconds = from.wall_seconds();
  for (const wire::OriginalVm& vm : from.originals()) {
    to.originals.push_back(
        {check.name(vm.uuid(), "report: UUID too long"), vm.name(), vm.running(), vm.autostart()});
  }
  return to;
}

}  // namespace cierzo::codec
