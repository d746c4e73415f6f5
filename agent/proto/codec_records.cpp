// The field tables of the records in the catalog and the state database.
#include <algorithm>
#include "agent/proto/codec.hpp"
#include "agent/proto/codec_parts.hpp"
#include "monitor/recovery/history.hpp"

namespace cierzo::codec {

// These two records have another form in memory.
struct TypeRecord {
  TypeFiles files;
};
struct DrainRecord {
  bool keep_disks = false;
  bool for_reboot = false;
  bool limits_restarts = false;
  std::set<InstanceName> restarts{};
};

void describe(Table<TypeRecord>& table) {
  table.add("files", &TypeRecord::files, required | long_text);
}

void describe(Table<DrainRecord>& table) {
  table.add("keep_disks", &DrainRecord::keep_disks);
  table.add("for_reboot", &DrainRecord::for_reboot);
  table.add("limits_restarts", &DrainRecord::limits_restarts);
  table.add("restarts", &DrainRecord::restarts, long_list);
}

void describe(Table<PlatformRecord::Group>& table) {
  table.add("platform", &PlatformRecord::Group::platform);
  table.add("hosts", &PlatformRecord::Group::hosts);
}

void describe(Table<PlatformRecord>& table) { table.add("groups", &PlatformRecord::groups); }

void describe(Table<RecordedTime>& table) {
  table.add("length", &RecordedTime::length, duration);
  table.add("basis", &RecordedTime::basis);
}

void describe(Table<RecoveryRecord>& table) {
  table.add("times", &RecoveryRecord::times, long_list);
}

void describe(Table<Revision>& table) {
  table.add("number", &Revision::number, required);
  table.add("time", &Revision::time, required);
  table.add("resource", &Revision::resource, required);
  table.add("who", &Revision::who, note);
  table.add("what", &Revision::what, note);
  table.add("details", &Revision::details, note);
  table.add("diff", &Revision::diff, note);
}

void describe(Table<StoppedHostRecord>& table) {
  table.add("instances", &StoppedHostRecord::instances, long_list);
  table.add("vacated", &StoppedHostRecord::vacated);
  table.add("addresses", &StoppedHostRecord::addresses, long_list);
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
  table.add("revisions", &ClusterShutdownRecord::revisions, long_list);
}

void describe(Table<Move>& table) {
  table.add("instance", &Move::instance, required);
  table.add("incarnation", &Move::copy, required);
  table.add("from", &Move::from, required);
  table.add("to", &Move::to, required);
}

void describe(Table<MaintenanceRecord>& table) {
  table.add("instances", &MaintenanceRecord::instances, long_list);
  table.add("left", &MaintenanceRecord::left, not_negative);
  table.add("began_at", &MaintenanceRecord::began_at, not_negative);
}

void describe(Table<DegradedRecord>& table) {
  table.add("kind", &DegradedRecord::kind);
  table.add("measurement", &DegradedRecord::measurement, note);
  table.add("relapses", &DegradedRecord::relapses);
  table.add("moves", &DegradedRecord::moves);
}

void describe(Table<BootRecord>& table) {
  table.add("boots", &BootRecord::boots);
  table.add("missing", &BootRecord::missing);
  table.add("declared", &BootRecord::declared, long_list);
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

void describe(Table<RecordedReplica>& table) {
  table.add("host", &RecordedReplica::host, required);
  table.add("generation", &RecordedReplica::generation, required);
  table.add("in_sync", &RecordedReplica::in_sync);
}

void describe(Table<FormerCopy>& table) {
  table.add("host", &FormerCopy::host, required);
  table.add("generation", &FormerCopy::generation, required);
  table.add("is_disk", &FormerCopy::is_disk);
  table.add("dropped", &FormerCopy::dropped);
  table.add("current_after", &FormerCopy::current_after);
  table.add("missed_a_run", &FormerCopy::missed_a_run);
}

void describe(Table<SlowReplica>& table) {
  table.add("host", &SlowReplica::host, required);
  table.add("generation", &SlowReplica::generation, required);
}

void describe(Table<ReplicationRecord>& table) {
  table.add("state", &ReplicationRecord::state);
  table.add("generation", &ReplicationRecord::generation);
  table.add("replica", &ReplicationRecord::replica);
  table.add("promoted", &ReplicationRecord::promoted);
  table.add("before_start", &ReplicationRecord::before_start);
  table.add("replicas", &ReplicationRecord::replicas);
  table.add("former", &ReplicationRecord::former);
  table.add("failed", &ReplicationRecord::failed);
  table.add("slow", &ReplicationRecord::slow);
}

void describe(Table<LeftBehind>& table) {
  table.add("from", &LeftBehind::from);
  table.add("until", &LeftBehind::until);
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
  table.add("late_writes", &DiskRecord::late_writes);
  table.add("restore", &DiskRecord::restore);
  table.add("restore_host", &DiskRecord::restore_host);
  table.add("replication", &DiskRecord::replication);
  table.add("reset", &DiskRecord::reset);
  table.add("volumes", &DiskRecord::volumes);
  table.add("last_rewind", &DiskRecord::last_rewind);
  table.add("may_be_lost", &DiskRecord::may_be_lost);
  table.add("undeleted", &DiskRecord::undeleted);
  table.add("undeleted_from", &DiskRecord::undeleted_from);
  table.add("undeleted_until", &DiskRecord::undeleted_until);
  table.add("left_behind", &DiskRecord::left_behind, long_list);
}

void describe(Table<Deletion>& table) {
  table.add("resource", &Deletion::resource, required);
  table.add("id", &Deletion::id, required);
  table.add("user", &Deletion::user, note);
  table.add("deleted_at", &Deletion::deleted_at);
  table.add("until", &Deletion::until, required);
  table.add("disk_records", &Deletion::disk_records, long_list);
  table.add("entries", &Deletion::entries, long_text | long_list);
}

void describe(Table<ReleaseRecord>& table) {
  table.add("instance", &ReleaseRecord::instance, required);
  table.add("host", &ReleaseRecord::host, required);
  table.add("addresses", &ReleaseRecord::addresses);
}

void describe(Table<CircuitBreaker>& table) {
  table.add("instance", &CircuitBreaker::instance, required);
  table.add("role", &CircuitBreaker::role, required);
  table.add("incarnation", &CircuitBreaker::incarnation, required);
  table.add("inputs", &CircuitBreaker::inputs);
  table.add("reason", &CircuitBreaker::reason, note);
  table.add("reset", &CircuitBreaker::reset);
}

void describe(Table<Cloud>& table) {
  table.add("name", &Cloud::name, required);
  table.add("placements", &Cloud::placements, required);
  table.add("provider", &Cloud::provider);
  table.add("endpoint", &Cloud::endpoint);
  table.add("location", &Cloud::location);
  table.add("settings", &Cloud::settings, long_text);
  table.add("credentials", &Cloud::credentials, long_text);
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
  table.add("settings", &LaunchRequest::settings, long_text);
  table.add("spot", &LaunchRequest::spot);
  table.add("user_data", &LaunchRequest::user_data, long_text);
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
  table.add("is_bound_to_id", &CloudLaunch::is_bound_to_id);
  table.add("id", &CloudLaunch::id);
  table.add("zone", &CloudLaunch::zone, note);
  table.add("endpoint", &CloudLaunch::endpoint);
  table.add("launched_at", &CloudLaunch::launched_at, not_negative);
  table.add("terminated_at", &CloudLaunch::terminated_at, not_negative);
  table.add("interrupted", &CloudLaunch::interrupted);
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
  table.add("format_level", &election::Record::format_level);
  table.require("host 0",
                [](const election::Record& it) { return !it.founding.contains(HostId{}); });
}

// The message that stores each kind of record. Only the types of these functions are used.
wire::ResourceRecord stored_as(const Resource&);
wire::RevisionRecord stored_as(const Revision&);
wire::StoppedHostRecord stored_as(const StoppedHostRecord&);
wire::HostShutdownRecord stored_as(const HostShutdownRecord&);
wire::ClusterShutdownRecord stored_as(const ClusterShutdownRecord&);
wire::PlatformRecord stored_as(const PlatformRecord&);
wire::RecoveryRecord stored_as(const RecoveryRecord&);
wire::DegradedRecord stored_as(const DegradedRecord&);
wire::MoveRecord stored_as(const Move&);
wire::MaintenanceRecord stored_as(const MaintenanceRecord&);
wire::BootRecord stored_as(const BootRecord&);
wire::OutputsRecord stored_as(const RoleOutputs&);
wire::DiskRecord stored_as(const DiskRecord&);
wire::DeletionRecord stored_as(const Deletion&);
wire::ReleaseRecord stored_as(const ReleaseRecord&);
wire::BreakerRecord stored_as(const CircuitBreaker&);
wire::CloudRecord stored_as(const Cloud&);
wire::CloudIdentityRecord stored_as(const CloudIdentity&);
wire::LaunchRecord stored_as(const CloudLaunch&);
wire::VoterRecord stored_as(const election::Record&);
wire::Command stored_as(const Command&);

}  // namespace cierzo::codec

namespace cierzo {

template <class Record>
std::string RecordCodec<Record>::encode(const Record& record) {
  return codec::encode_as<decltype(codec::stored_as(record))>(record);
}

template <class Record>
std::optional<Record> RecordCodec<Record>::decode(std::string_view bytes, std::string& error) {
  return codec::decode_as<decltype(codec::stored_as(Record{})), Record>(bytes, error);
}

template struct RecordCodec<Resource>;
template struct RecordCodec<Revision>;
template struct RecordCodec<StoppedHostRecord>;
template struct RecordCodec<HostShutdownRecord>;
template struct RecordCodec<ClusterShutdownRecord>;
template struct RecordCodec<PlatformRecord>;
template struct RecordCodec<RecoveryRecord>;
template struct RecordCodec<DegradedRecord>;
template struct RecordCodec<Move>;
template struct RecordCodec<MaintenanceRecord>;
template struct RecordCodec<BootRecord>;
template struct RecordCodec<RoleOutputs>;
template struct RecordCodec<DiskRecord>;
template struct RecordCodec<Deletion>;
template struct RecordCodec<ReleaseRecord>;
template struct RecordCodec<CircuitBreaker>;
template struct RecordCodec<Cloud>;
template struct RecordCodec<CloudIdentity>;
template struct RecordCodec<CloudLaunch>;
template struct RecordCodec<election::Record>;
template struct RecordCodec<Command>;

std::string encode_type_files(const TypeFiles& files) {
  return codec::encode_as<wire::TypeRecord>(codec::TypeRecord{files});
}
std::optional<TypeFiles> decode_type_files(std::string_view bytes, std::string& error) {
  auto record = codec::decode_as<wire::TypeRecord, codec::TypeRecord>(bytes, error);
  return record ? std::optional(std::move(record->files)) : std::nullopt;
}

std::string encode_drain(const DrainOrder& drain) {
  return codec::encode_as<wire::DrainRecord>(codec::DrainRecord{
      drain.vms == HostDrain::keep_disks, drain.for_reboot, drain.restarts.has_value(),
      drain.restarts.value_or(std::set<InstanceName>{})});
}
std::optional<DrainOrder> decode_drain(std::string_view bytes, std::string& error) {
  const auto record = codec::decode_as<wire::DrainRecord, codec::DrainRecord>(bytes, error);
  if (!record) return std::nullopt;
  return DrainOrder{record->keep_disks ? HostDrain::keep_disks : HostDrain::all, record->for_reboot,
                    record->limits_restarts ? std::optional(record->restarts) : std::nullopt};
}

}  // namespace cierzo
