// The field tables of the records in the catalog and the state database.
#include <algorithm>
#include "agent/proto/codec.hpp"
#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {

// These two records have a single value.
struct TypeRecord {
  TypeFiles files;
};
struct DrainRecord {
  bool keep_disks = false;
};

static_assert(has_same_order(ReplicationState::promoting, wire::ReplicationState_MAX));
static_assert(has_same_order(LaunchPhase::terminated, wire::LaunchPhase_MAX));

void describe(Table<TypeRecord>& table) { table.add("files", &TypeRecord::files, required); }

void describe(Table<DrainRecord>& table) { table.add("keep_disks", &DrainRecord::keep_disks); }

void describe(Table<Revision>& table) {
  table.add("number", &Revision::number, required);
  table.add("time", &Revision::time, required);
  table.add("resource", &Revision::resource, required);
  table.add("who", &Revision::who);
  table.add("what", &Revision::what);
  table.add("details", &Revision::details);
}

void describe(Table<StoppedHostRecord>& table) {
  table.add("instances", &StoppedHostRecord::instances);
  table.add("vacated", &StoppedHostRecord::vacated);
  table.require("an instance without a name", [](const StoppedHostRecord& it) {
    return std::ranges::count(it.instances, InstanceName{}) == 0;
  });
}

void describe(Table<HostShutdownRecord>& table) {
  table.add("boot", &HostShutdownRecord::boot);
  table.add("migrate_for", &HostShutdownRecord::migrate_for, duration);
}

void describe(Table<ClusterShutdownRecord>& table) {
  table.add("boots", &ClusterShutdownRecord::boots);
  table.add("revisions", &ClusterShutdownRecord::revisions);
}

void describe(Table<Move>& table) {
  table.add("instance", &Move::instance, required);
  table.add("incarnation", &Move::copy, required);
  table.add("from", &Move::from, required);
  table.add("to", &Move::to, required);
}

void describe(Table<MaintenanceRecord>& table) {
  table.add("instances", &MaintenanceRecord::instances);
  table.add("left", &MaintenanceRecord::left, not_negative);
}

void describe(Table<BootRecord>& table) {
  table.add("boots", &BootRecord::boots);
  table.add("missing", &BootRecord::missing);
  table.add("declared", &BootRecord::declared);
  table.add("left", &BootRecord::left, not_negative);
  table.require("a host without its ID",
                [](const BootRecord& it) { return !it.boots.contains(HostId{}); });
}

void describe(Table<RoleOutputs>& table) {
  table.add("resource", &RoleOutputs::resource, required);
  table.add("key", &RoleOutputs::key, required);
  table.add("outputs", &RoleOutputs::outputs);
  table.require("no instance", [](const RoleOutputs& it) { return !it.key.first.value.empty(); });
}

void describe(Table<ReplicationRecord>& table) {
  table.add("state", &ReplicationRecord::state);
  table.add("generation", &ReplicationRecord::generation);
  table.add("replica", &ReplicationRecord::replica);
  table.add("promoted", &ReplicationRecord::promoted);
  table.add("before_start", &ReplicationRecord::before_start);
}

void describe(Table<DiskRecord>& table) {
  table.add("instance", &DiskRecord::instance, required);
  table.add("incarnation", &DiskRecord::incarnation, required);
  table.add("resource", &DiskRecord::resource);
  table.add("host", &DiskRecord::host);
  table.add("local", &DiskRecord::local);
  table.add("next_host", &DiskRecord::next_host);
  table.add("abandoned", &DiskRecord::abandoned);
  table.add("storage", &DiskRecord::storage);
  table.add("restore", &DiskRecord::restore);
  table.add("restore_host", &DiskRecord::restore_host);
  table.add("replication", &DiskRecord::replication);
  table.add("reset", &DiskRecord::reset);
  table.add("volumes", &DiskRecord::volumes);
  table.add("may_be_lost", &DiskRecord::may_be_lost);
}

void describe(Table<CircuitBreaker>& table) {
  table.add("instance", &CircuitBreaker::instance, required);
  table.add("role", &CircuitBreaker::role, required);
  table.add("incarnation", &CircuitBreaker::incarnation, required);
  table.add("inputs", &CircuitBreaker::inputs);
  table.add("reason", &CircuitBreaker::reason);
  table.add("reset", &CircuitBreaker::reset);
}

void describe(Table<Cloud>& table) {
  table.add("name", &Cloud::name, required);
  table.add("placements", &Cloud::placements, required);
  table.add("provider", &Cloud::provider);
  table.add("endpoint", &Cloud::endpoint);
  table.add("location", &Cloud::location);
  table.add("settings", &Cloud::settings);
  table.add("credentials", &Cloud::credentials);
  table.add("gateways", &Cloud::gateways);
  table.add("timeout", &Cloud::timeout, required | duration);
}

void describe(Table<CloudKey>& table) {
  table.add("private_key", &CloudKey::private_key);
  table.add("public_key", &CloudKey::public_key);
}

void describe(Table<CloudIdentity>& table) {
  table.add("owner", &CloudIdentity::owner, required);
  table.add("gateway", &CloudIdentity::gateway);
}

void describe(Table<LaunchRequest>& table) {
  table.add("token", &LaunchRequest::token, required);
  table.add("image", &LaunchRequest::image);
  table.add("type", &LaunchRequest::type);
  table.add("placement", &LaunchRequest::placement);
  table.add("settings", &LaunchRequest::settings);
  table.add("spot", &LaunchRequest::spot);
  table.add("user_data", &LaunchRequest::user_data);
  table.add("tags", &LaunchRequest::tags);
}

void describe(Table<CloudLaunch>& table) {
  table.add("instance", &CloudLaunch::instance, required);
  table.add("incarnation", &CloudLaunch::incarnation, required);
  table.add("request", &CloudLaunch::request, required);
  table.add("resource", &CloudLaunch::resource);
  table.add("role", &CloudLaunch::role);
  table.add("cloud", &CloudLaunch::cloud);
  table.add("address", &CloudLaunch::address);
  table.add("mac", &CloudLaunch::mac);
  table.add("phase", &CloudLaunch::phase);
  table.add("tunnel_key", &CloudLaunch::tunnel_key);
  table.add("ssh", &CloudLaunch::ssh);
  table.add("replaces", &CloudLaunch::replaces);
  table.add("id", &CloudLaunch::id);
  table.add("zone", &CloudLaunch::zone);
  table.add("endpoint", &CloudLaunch::endpoint);
  table.add("launched_at", &CloudLaunch::launched_at, not_negative);
  table.add("terminated_at", &CloudLaunch::terminated_at, not_negative);
}

void describe(Table<election::Timing>& table) { table.delegate<wire::Timing>(put, get); }

void describe(Table<election::LongestLeases>& table) {
  table.delegate<wire::LongestLeases>(put, get);
}

void describe(Table<election::Configuration>& table) {
  table.delegate<wire::Configuration>(put, get);
}

void describe(Table<election::Record>& table) {
  table.add("cluster", &election::Record::cluster);
  table.add("votes", &election::Record::votes);
  table.add("state_id", &election::Record::state_id);
  table.add("promised", &election::Record::promised, required);
  table.add("promised_before", &election::Record::promised_before, required);
  table.add("last_led", &election::Record::last_led, required);
  table.add("longest", &election::Record::longest, required);
  table.add("members", &election::Record::members, required);
  table.add("host_lease_interruptions", &election::Record::host_lease_interruptions);
  table.add("timing", &election::Record::timing);
  table.add("founding", &election::Record::founding);
  table.add("rivals", &election::Record::rivals);
  table.require("host 0",
                [](const election::Record& it) { return !it.founding.contains(HostId{}); });
}

}  // namespace cierzo::codec

namespace cierzo {

std::string encode_resource(const Resource& resource) {
  return codec::encode_as<wire::ResourceRecord>(resource);
}
std::optional<Resource> decode_resource(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::ResourceRecord, Resource>(bytes, error);
}

std::string encode_revision(const Revision& revision) {
  return codec::encode_as<wire::RevisionRecord>(revision);
}
std::optional<Revision> decode_revision(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::RevisionRecord, Revision>(bytes, error);
}

std::string encode_stopped_host(const StoppedHostRecord& record) {
  return codec::encode_as<wire::StoppedHostRecord>(record);
}
std::optional<StoppedHostRecord> decode_stopped_host(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::StoppedHostRecord, StoppedHostRecord>(bytes, error);
}

std::string encode_host_shutdown(const HostShutdownRecord& record) {
  return codec::encode_as<wire::HostShutdownRecord>(record);
}
std::optional<HostShutdownRecord> decode_host_shutdown(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::HostShutdownRecord, HostShutdownRecord>(bytes, error);
}

std::string encode_cluster_shutdown(const ClusterShutdownRecord& record) {
  return codec::encode_as<wire::ClusterShutdownRecord>(record);
}
std::optional<ClusterShutdownRecord> decode_cluster_shutdown(std::string_view bytes,
                                                             std::string& error) {
  return codec::decode_as<wire::ClusterShutdownRecord, ClusterShutdownRecord>(bytes, error);
}

std::string encode_move(const Move& move) { return codec::encode_as<wire::MoveRecord>(move); }
std::optional<Move> decode_move(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::MoveRecord, Move>(bytes, error);
}

std::string encode_maintenance(const MaintenanceRecord& maintenance) {
  return codec::encode_as<wire::MaintenanceRecord>(maintenance);
}
std::optional<MaintenanceRecord> decode_maintenance(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::MaintenanceRecord, MaintenanceRecord>(bytes, error);
}

std::string encode_boots(const BootRecord& record) {
  return codec::encode_as<wire::BootRecord>(record);
}
std::optional<BootRecord> decode_boots(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::BootRecord, BootRecord>(bytes, error);
}

std::string encode_outputs(const RoleOutputs& record) {
  return codec::encode_as<wire::OutputsRecord>(record);
}
std::optional<RoleOutputs> decode_outputs(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::OutputsRecord, RoleOutputs>(bytes, error);
}

std::string encode_disk_record(const DiskRecord& record) {
  return codec::encode_as<wire::DiskRecord>(record);
}
std::optional<DiskRecord> decode_disk_record(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::DiskRecord, DiskRecord>(bytes, error);
}

std::string encode_breaker(const CircuitBreaker& breaker) {
  return codec::encode_as<wire::BreakerRecord>(breaker);
}
std::optional<CircuitBreaker> decode_breaker(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::BreakerRecord, CircuitBreaker>(bytes, error);
}

std::string encode_cloud(const Cloud& cloud) { return codec::encode_as<wire::CloudRecord>(cloud); }
std::optional<Cloud> decode_cloud(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::CloudRecord, Cloud>(bytes, error);
}

std::string encode_cloud_identity(const CloudIdentity& identity) {
  return codec::encode_as<wire::CloudIdentityRecord>(identity);
}
std::optional<CloudIdentity> decode_cloud_identity(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::CloudIdentityRecord, CloudIdentity>(bytes, error);
}

std::string encode_launch(const CloudLaunch& launch) {
  return codec::encode_as<wire::LaunchRecord>(launch);
}
std::optional<CloudLaunch> decode_launch(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::LaunchRecord, CloudLaunch>(bytes, error);
}

std::string encode_record(const election::Record& record) {
  return codec::encode_as<wire::VoterRecord>(record);
}
std::optional<election::Record> decode_record(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::VoterRecord, election::Record>(bytes, error);
}

std::string encode_command(const Command& command) {
  return codec::encode_as<wire::Command>(command);
}
std::optional<Command> decode_command(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::Command, Command>(bytes, error);
}

std::string encode_type_files(const TypeFiles& files) {
  return codec::encode_as<wire::TypeRecord>(codec::TypeRecord{files});
}
std::optional<TypeFiles> decode_type_files(std::string_view bytes, std::string& error) {
  auto record = codec::decode_as<wire::TypeRecord, codec::TypeRecord>(bytes, error);
  return record ? std::optional(std::move(record->files)) : std::nullopt;
}

std::string encode_drain(HostDrain drain) {
  return codec::encode_as<wire::DrainRecord>(codec::DrainRecord{drain == HostDrain::keep_disks});
}
std::optional<HostDrain> decode_drain(std::string_view bytes, std::string& error) {
  const auto record = codec::decode_as<wire::DrainRecord, codec::DrainRecord>(bytes, error);
  if (!record) return std::nullopt;
  return record->keep_disks ? HostDrain::keep_disks : HostDrain::all;
}

}  // namespace cierzo
