// The records in the catalog and the state database.
#include <cstdlib>
#include <set>

#include "agent/proto/codec.hpp"
#include "agent/proto/codec_parts.hpp"

namespace cierzo {
namespace {

using codec::Checker;

wire::Ensure put(Ensure value) {
  switch (value) {
    case Ensure::running:
      return wire::ENSURE_RUNNING;
    case Ensure::stopped:
      return wire::ENSURE_STOPPED;
    case Ensure::absent:
      return wire::ENSURE_ABSENT;
  }
  std::abort();
}

Ensure get(wire::Ensure from, Checker& check) {
  return codec::get_enum(from, put, Ensure::absent, check, "resource: unknown ensure");
}

void put_slots(const std::vector<Slot>& from, google::protobuf::RepeatedPtrField<wire::Slot>& to) {
  for (const Slot& slot : from) {
    wire::Slot& put = *to.Add();
    put.set_address(slot.address);
    put.set_image(slot.image);
    put.set_position(slot.position);
    if (!slot.seat.empty()) put.set_seat(slot.seat);
  }
}

std::vector<Slot> get_slots(const google::protobuf::RepeatedPtrField<wire::Slot>& from,
                            Checker& check) {
  std::vector<Slot> slots;
  for (const wire::Slot& slot : from) {
    check.require(slot.position() >= 1, "resource: a position below 1");
    slots.push_back({check.name(slot.address(), "resource: address too long"), slot.image(),
                     slot.position(), check.name(slot.seat(), "resource: seat too long")});
  }
  return slots;
}

void put_counts(const Resource& from, const RoleName& role, wire::RoleSlots& to) {
  to.set_role(role.value);
  if (const auto count = from.count.find(role); count != from.count.end())
    to.set_count(count->second);
  if (const auto scaled = from.scaled.find(role); scaled != from.scaled.end())
    to.set_scaled(scaled->second);
  if (const auto spared = from.spared.find(role); spared != from.spared.end())
    for (const std::string& address : spared->second) to.add_spared(address);
  if (const auto leaving = from.leaving.find(role); leaving != from.leaving.end())
    put_slots(leaving->second, *to.mutable_leaving());
  if (const auto found = from.rules.find(role); found != from.rules.end()) {
    to.set_one_per_host(found->second.one_per_host);
    for (const std::string& name : found->second.anti_affinity) to.add_anti_affinity(name);
    for (const RoleName& name : found->second.affinity) to.add_affinity(name.value);
  }
}

// A role may be in `count`, `scaled` or another map without being in `slots`.
void put_roles(const Resource& from, wire::ResourceRecord& to) {
  for (const auto& [role, slots] : from.slots) {
    wire::RoleSlots& one = *to.add_roles();
    put_counts(from, role, one);
    one.set_declared(true);
    put_slots(slots, *one.mutable_slots());
  }
  std::set<RoleName> counted;
  const auto add_undeclared = [&](const auto& by_role) {
    for (const auto& entry : by_role) {
      if (!from.slots.contains(entry.first)) counted.insert(entry.first);
    }
  };
  add_undeclared(from.count);
  add_undeclared(from.scaled);
  add_undeclared(from.spared);
  add_undeclared(from.leaving);
  add_undeclared(from.rules);
  for (const RoleName& role : counted) put_counts(from, role, *to.add_roles());
}

void get_roles(const wire::ResourceRecord& from, Resource& to, Checker& check) {
  std::set<RoleName> roles;
  for (const wire::RoleSlots& one : from.roles()) {
    const RoleName role{check.name(one.role(), "resource: name of a role too long")};
    check.require(roles.insert(role).second, "resource: duplicate role");
    check.require(one.count() >= 0 && one.scaled() >= 0, "resource: a negative count");
    if (one.has_count()) to.count[role] = one.count();
    if (one.has_scaled()) to.scaled[role] = one.scaled();
    for (const std::string& address : one.spared()) {
      to.spared[role].insert(check.name(address, "resource: address too long"));
    }
    if (one.leaving_size() > 0) to.leaving[role] = get_slots(one.leaving(), check);
    RoleRules rules;
    rules.one_per_host = one.one_per_host();
    for (const std::string& name : one.anti_affinity()) {
      rules.anti_affinity.insert(check.name(name, "resource: name in a rule too long"));
    }
    for (const std::string& name : one.affinity()) {
      rules.affinity.insert(RoleName{check.name(name, "resource: name in a rule too long")});
    }
    if (rules != RoleRules{}) to.rules[role] = std::move(rules);
    if (one.declared()) to.slots[role] = get_slots(one.slots(), check);
  }
}

wire::ResourceRecord put(const Resource& resource) {
  wire::ResourceRecord to;
  to.set_name(resource.name.value);
  to.set_type(resource.type);
  to.set_type_digest(resource.type_digest);
  to.set_ensure(put(resource.ensure));
  put_roles(resource, to);
  codec::put_policies(resource, to);
  codec::put_overflow(resource, to);
  codec::put_vm_settings(resource, to);
  to.set_first_mac(resource.first_mac);
  to.set_update_manually(resource.update == Update::manual);
  to.set_revision(resource.revision);
  if (resource.priority != 0) to.set_priority(resource.priority);
  if (resource.default_disk) to.set_default_disk(true);
  if (resource.temporary) to.set_temporary(true);
  if (!resource.imported_from.empty()) to.set_imported_from(resource.imported_from);
  if (!resource.backup.empty()) to.set_backup(resource.backup);
  codec::put_pairs(resource.attributes, *to.mutable_attributes());
  codec::put_pairs(resource.secrets, *to.mutable_secrets());
  return to;
}

Resource get(const wire::ResourceRecord& from, Checker& check) {
  Resource to;
  check.require(!from.name().empty() && !from.type().empty(), "resource: no name or type");
  check.require(from.memory_kib() > 0 && from.vcpus() > 0, "resource: no memory or CPU");
  to.name.value = check.name(from.name(), "resource: name too long");
  to.type = check.name(from.type(), "resource: type too long");
  to.type_digest = check.name(from.type_digest(), "resource: digest too long");
  to.ensure = get(from.ensure(), check);
  get_roles(from, to, check);
  codec::get_policies(from, to, check);
  codec::get_overflow(from, to, check);
  codec::get_vm_settings(from, to, check, "resource: a host of the pool is too long");
  to.first_mac = check.name(from.first_mac(), "resource: mac too long");
  to.update = from.update_manually() ? Update::manual : Update::rolling;
  to.revision = from.revision();
  to.priority = from.priority();
  to.default_disk = from.default_disk();
  to.temporary = from.temporary();
  to.imported_from = check.name(from.imported_from(), "resource: imported_from too long");
  to.backup = from.backup();
  to.attributes = codec::get_pairs(from.attributes(), check);
  to.secrets = codec::get_pairs(from.secrets(), check);
  return to;
}

}  // namespace

std::string encode_resource(const Resource& resource) { return put(resource).SerializeAsString(); }

std::optional<Resource> decode_resource(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::ResourceRecord>(
      bytes, error, [](const auto& from, Checker& check) { return get(from, check); });
}

std::string encode_revision(const Revision& revision) {
  wire::RevisionRecord to;
  to.set_revision(revision.number);
  to.set_time(revision.time);
  to.set_who(revision.who);
  to.set_what(revision.what);
  for (const std::string& line : revision.details) to.add_details(line);
  *to.mutable_resource() = put(revision.resource);
  return to.SerializeAsString();
}

std::optional<Revision> decode_revision(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::RevisionRecord>(bytes, error, [](const auto& from, Checker& check) {
    check.require(from.revision() > 0 && !from.time().empty() && from.has_resource(),
                  "revision: a part is missing");
    return Revision{from.revision(),
                    check.name(from.time(), "revision: time too long"),
                    from.who(),
                    from.what(),
                    {from.details().begin(), from.details().end()},
                    get(from.resource(), check)};
  });
}

std::string encode_type_files(const TypeFiles& files) {
  wire::TypeRecord to;
  codec::put_pairs(files, *to.mutable_files());
  return to.SerializeAsString();
}

std::optional<TypeFiles> decode_type_files(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::TypeRecord>(bytes, error, [](const auto& from, Checker& check) {
    TypeFiles to = codec::get_pairs(from.files(), check);
    check.require(!to.empty(), "type: no files");
    return to;
  });
}

std::string encode_drain(HostDrain drain) {
  wire::DrainRecord to;
  to.set_keep_disks(drain == HostDrain::keep_disks);
  return to.SerializeAsString();
}

std::optional<HostDrain> decode_drain(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::DrainRecord>(bytes, error, [](const auto& from, Checker&) {
    return from.keep_disks() ? HostDrain::keep_disks : HostDrain::all;
  });
}

std::string encode_maintenance(const MaintenanceRecord& maintenance) {
  wire::MaintenanceRecord to;
  for (const InstanceName& name : maintenance.instances) to.add_instances(name.value);
  to.set_left(maintenance.left.count());
  return to.SerializeAsString();
}

std::optional<MaintenanceRecord> decode_maintenance(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::MaintenanceRecord>(
      bytes, error, [](const auto& from, Checker& check) {
        MaintenanceRecord to;
        for (std::string& name :
             codec::get_names(from.instances(), check, "maintenance: name too long")) {
          to.instances.push_back(InstanceName{std::move(name)});
        }
        check.require(from.left() >= 0, "maintenance: negative duration");
        to.left = Duration(from.left());
        return to;
      });
}

std::string encode_boots(const BootRecord& record) {
  wire::BootRecord to;
  for (const auto& [host, boot] : record.boots) {
    wire::BootRecord::Host& one = *to.add_hosts();
    one.set_id(host.value);
    one.set_boot(boot);
    one.set_missing(record.missing.contains(host));
  }
  for (const ResourceName& name : record.declared) to.add_declared(name.value);
  to.set_left(record.left.count());
  return to.SerializeAsString();
}

std::optional<BootRecord> decode_boots(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::BootRecord>(bytes, error, [](const auto& from, Checker& check) {
    BootRecord to;
    for (const wire::BootRecord::Host& host : from.hosts()) {
      check.require(host.id() != 0, "boots: a host without its id");
      to.boots[HostId{host.id()}] = check.name(host.boot(), "boots: the id of a boot is too long");
      if (host.missing()) to.missing.insert(HostId{host.id()});
    }
    for (std::string& name : codec::get_names(from.declared(), check, "boots: name too long")) {
      to.declared.insert(ResourceName{std::move(name)});
    }
    check.require(from.left() >= 0, "boots: negative grace period");
    to.left = Duration(from.left());
    return to;
  });
}

std::string encode_stopped_host(const StoppedHostRecord& record) {
  wire::StoppedHostRecord to;
  to.set_vacated(record.vacated);
  for (const InstanceName& name : record.instances) to.add_instances(name.value);
  return to.SerializeAsString();
}

std::optional<StoppedHostRecord> decode_stopped_host(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::StoppedHostRecord>(
      bytes, error, [](const auto& from, Checker& check) {
        StoppedHostRecord to;
        to.vacated = from.vacated();
        for (std::string& name :
             codec::get_names(from.instances(), check, "stopped host: name too long")) {
          check.require(!name.empty(), "stopped host: an instance without a name");
          to.instances.push_back(InstanceName{std::move(name)});
        }
        return to;
      });
}

std::string encode_host_shutdown(const HostShutdownRecord& record) {
  wire::HostShutdownRecord to;
  to.set_boot(record.boot);
  to.set_migrate_for(record.migrate_for.count());
  return to.SerializeAsString();
}

std::optional<HostShutdownRecord> decode_host_shutdown(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::HostShutdownRecord>(
      bytes, error, [](const auto& from, Checker& check) {
        return HostShutdownRecord{
            from.boot(), codec::get_length(from.migrate_for(), check, "shutdown: invalid time")};
      });
}

std::string encode_cluster_shutdown(const ClusterShutdownRecord& record) {
  wire::ClusterShutdownRecord to;
  for (const auto& [host, boot] : record.boots) (*to.mutable_boots())[host.value] = boot;
  for (const auto& [name, number] : record.revisions)
    (*to.mutable_revisions())[name.value] = number;
  return to.SerializeAsString();
}

std::optional<ClusterShutdownRecord> decode_cluster_shutdown(std::string_view bytes,
                                                             std::string& error) {
  return codec::decode_as<wire::ClusterShutdownRecord>(
      bytes, error, [](const auto& from, Checker&) {
        ClusterShutdownRecord to;
        for (const auto& host : from.boots()) to.boots[HostId{host.first}] = host.second;
        for (const auto& one : from.revisions()) to.revisions[ResourceName{one.first}] = one.second;
        return to;
      });
}

std::string encode_move(const Move& move) {
  wire::MoveRecord to;
  to.set_instance(move.instance.value);
  *to.mutable_incarnation() = codec::put(move.copy);
  to.set_from(move.from.value);
  to.set_to(move.to.value);
  return to.SerializeAsString();
}

std::optional<Move> decode_move(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::MoveRecord>(bytes, error, [](const auto& from, Checker& check) {
    check.require(!from.instance().empty() && from.has_incarnation(), "move: a part is missing");
    Move to;
    to.instance.value = check.name(from.instance(), "move: name of an instance too long");
    to.copy = codec::get(from.incarnation(), check);
    to.from = get_host(from.from(), check, "move: no host");
    to.to = get_host(from.to(), check, "move: no host");
    return to;
  });
}

std::string encode_breaker(const CircuitBreaker& breaker) {
  wire::BreakerRecord to;
  to.set_instance(breaker.instance.value);
  to.set_role(breaker.role.value);
  *to.mutable_incarnation() = codec::put(breaker.incarnation);
  to.set_inputs(breaker.inputs);
  to.set_reason(breaker.reason);
  to.set_reset(breaker.reset);
  return to.SerializeAsString();
}

std::optional<CircuitBreaker> decode_breaker(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::BreakerRecord>(bytes, error, [](const auto& from, Checker& check) {
    check.require(!from.instance().empty() && !from.role().empty() && from.has_incarnation(),
                  "circuit breaker: a part is missing");
    CircuitBreaker to;
    to.instance.value =
        check.name(from.instance(), "circuit breaker: name of an instance too long");
    to.role.value = check.name(from.role(), "circuit breaker: name of a role too long");
    to.incarnation = codec::get(from.incarnation(), check);
    to.inputs = check.name(from.inputs(), "circuit breaker: digest too long");
    to.reason = from.reason();
    to.reset = from.reset();
    return to;
  });
}

std::string encode_outputs(const RoleOutputs& record) {
  wire::OutputsRecord to;
  to.set_resource(record.resource.value);
  to.set_instance(record.key.first.value);
  to.set_role(record.key.second.value);
  codec::put_pairs(record.outputs, *to.mutable_outputs());
  return to.SerializeAsString();
}

std::optional<RoleOutputs> decode_outputs(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::OutputsRecord>(bytes, error, [](const auto& from, Checker& check) {
    check.require(!from.resource().empty() && !from.instance().empty() && !from.role().empty(),
                  "outputs: a part is missing");
    RoleOutputs to;
    to.resource.value = check.name(from.resource(), "outputs: name of a resource too long");
    to.key.first.value = check.name(from.instance(), "outputs: name of an instance too long");
    to.key.second.value = check.name(from.role(), "outputs: name of a role too long");
    to.outputs = codec::get_pairs(from.outputs(), check);
    return to;
  });
}

std::string encode_record(const election::Record& record) {
  wire::VoterRecord to;
  to.set_cluster(record.cluster);
  to.set_votes(record.votes);
  *to.mutable_members() = codec::put(record.members);
  to.set_state_id(record.state_id);
  *to.mutable_promised() = codec::put(record.promised);
  *to.mutable_promised_before() = codec::put(record.promised_before);
  *to.mutable_last_led() = codec::put(record.last_led);
  to.set_host_lease_interruptions(record.host_lease_interruptions);
  *to.mutable_longest() = codec::put(record.longest);
  if (record.timing) *to.mutable_timing() = codec::put(*record.timing);
  for (const auto& [host, state_id] : record.founding) {
    wire::HostState& one = *to.add_founding();
    one.set_host(host.value);
    one.set_state_id(state_id);
  }
  for (const std::string& cluster : record.rivals) to.add_rivals(cluster);
  return to.SerializeAsString();
}

std::optional<election::Record> decode_record(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::VoterRecord>(bytes, error, [](const auto& from, Checker& check) {
    election::Record to;
    check.require(from.has_promised() && from.has_promised_before() && from.has_last_led() &&
                      from.has_longest() && from.has_members(),
                  "record: a part is missing");
    to.cluster = check.name(from.cluster(), "record: cluster id too long");
    to.votes = from.votes();
    to.members = codec::get(from.members(), check);
    to.state_id = check.name(from.state_id(), "record: state id too long");
    to.promised = codec::get(from.promised());
    to.promised_before = codec::get(from.promised_before());
    to.last_led = codec::get(from.last_led());
    to.host_lease_interruptions = from.host_lease_interruptions();
    to.longest = codec::get(from.longest(), check);
    if (from.has_timing()) to.timing = codec::get(from.timing(), check);
    for (const wire::HostState& one : from.founding()) {
      to.founding[codec::get_host(one.host(), check, "record: host 0")] =
          check.name(one.state_id(), "record: state id too long");
    }
    to.rivals = codec::get_names(from.rivals(), check, "record: cluster id too long");
    return to;
  });
}

std::string encode_command(const Command& command) {
  return codec::put(command).SerializeAsString();
}

std::optional<Command> decode_command(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::Command>(
      bytes, error, [](const auto& from, Checker& check) { return codec::get(from, check); });
}

}  // namespace cierzo
