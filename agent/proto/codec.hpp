// Encodes and decodes peer messages and stored records. The schema is peer.proto, whose generated
// types are confined to codec*.cpp. Pure.
//
// Decoders reject missing messages, unknown kinds and enumerators, a required host ID of 0, and
// oversized names. They ignore unknown fields, so that hosts can be upgraded one at a time.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/messages.hpp"
#include "election/durable.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// The protocol version. Agents of different protocol versions refuse each other's messages. Raise
// it only when an older agent would misread a message; adding a field is no reason.
inline constexpr std::uint32_t wire_version = 6;

// A message with more fields is rejected before parsing. An empty field has two bytes on the wire
// but hundreds in memory. A full catalog (catalog_bytes_max) has 450,000 fields.
inline constexpr std::size_t message_parts_max = 500'000;

// `copy_id` identifies the copies of a message on redundant links, and is 0 for a single message.
[[nodiscard]] std::string encode(const PeerMessage& message, std::uint64_t copy_id = 0);
// On failure every decoder returns nothing and sets `error`, such as "unknown kind of message".
[[nodiscard]] std::optional<PeerMessage> decode(std::string_view bytes, std::string& error,
                                                std::uint64_t* copy_id = nullptr);

// Returns the SHA-256 of the report's encoding without its ages, number and wall clock, so that
// time alone never changes it. Only the reporting host computes it (Report::digest).
[[nodiscard]] std::string report_digest(const Report& report);

// ---- Catalog entries. The catalog itself treats them as opaque bytes.
[[nodiscard]] std::string encode_resource(const Resource& resource);
[[nodiscard]] std::optional<Resource> decode_resource(std::string_view bytes, std::string& error);

// Type::files
using TypeFiles = std::map<std::string, std::string>;
[[nodiscard]] std::string encode_type_files(const TypeFiles& files);
[[nodiscard]] std::optional<TypeFiles> decode_type_files(std::string_view bytes,
                                                         std::string& error);

// The instances that a host ran when its agent was stopped. It accompanies election::stopped_key.
struct StoppedHostRecord {
  std::vector<InstanceName> instances;
  bool vacated = false;  // HostFacts::vacated
  bool operator==(const StoppedHostRecord&) const = default;
};
[[nodiscard]] std::string encode_stopped_host(const StoppedHostRecord& record);
[[nodiscard]] std::optional<StoppedHostRecord> decode_stopped_host(std::string_view bytes,
                                                                   std::string& error);

// A host that is about to be powered off, or is off. (rule 28)
struct HostShutdownRecord {
  std::string boot;        // The boot of the host that is ending.
  Duration migrate_for{};  // Each leader counts it from when it first sees the record.
  bool operator==(const HostShutdownRecord&) const = default;
};
[[nodiscard]] std::string encode_host_shutdown(const HostShutdownRecord& record);
[[nodiscard]] std::optional<HostShutdownRecord> decode_host_shutdown(std::string_view bytes,
                                                                     std::string& error);

// What `agentctl cluster shutdown` has stopped, to be started when the cluster is back.
struct ClusterShutdownRecord {
  std::map<HostId, std::string> boots;  // Of the hosts that were online.
  // Resource::revision of each. A resource that an administrator changes meanwhile is left alone.
  std::map<ResourceName, std::uint32_t> revisions;
  bool operator==(const ClusterShutdownRecord&) const = default;
};
[[nodiscard]] std::string encode_cluster_shutdown(const ClusterShutdownRecord& record);
[[nodiscard]] std::optional<ClusterShutdownRecord> decode_cluster_shutdown(std::string_view bytes,
                                                                           std::string& error);

// The drain mode of a host.
[[nodiscard]] std::string encode_drain(HostDrain drain);
[[nodiscard]] std::optional<HostDrain> decode_drain(std::string_view bytes, std::string& error);

// The move that is in progress to rebalance the cluster.
[[nodiscard]] std::string encode_move(const Move& move);
[[nodiscard]] std::optional<Move> decode_move(std::string_view bytes, std::string& error);

// The maintenance of a host or of the whole cluster.
struct MaintenanceRecord {
  std::vector<InstanceName> instances;  // The host's instances when maintenance began.
  Duration left{};                      // Counted from the write. Zero means no end.
  bool operator==(const MaintenanceRecord&) const = default;
};
[[nodiscard]] std::string encode_maintenance(const MaintenanceRecord& maintenance);
[[nodiscard]] std::optional<MaintenanceRecord> decode_maintenance(std::string_view bytes,
                                                                  std::string& error);

// The last known boot ID of each host. It detects a full-cluster outage.
struct BootRecord {
  std::map<HostId, std::string> boots;
  std::set<HostId> missing;         // Hosts that have not been seen since quorum was lost.
  std::set<ResourceName> declared;  // The resources at that time. Empty if no host is missing.
  Duration left{};                  // The rest of the boot grace period.
  bool operator==(const BootRecord&) const = default;
};
[[nodiscard]] std::string encode_boots(const BootRecord& record);
[[nodiscard]] std::optional<BootRecord> decode_boots(std::string_view bytes, std::string& error);

// One entry in the history of a resource (agent/cluster/revisions.hpp).
struct Revision {
  std::uint32_t number = 0;          // Resource::revision
  std::string time;                  // RFC 3339 in UTC
  std::string who;                   // "alice on node2"
  std::string what;                  // As in api::RevisionRow::change.
  std::vector<std::string> details;  // Difference::details
  Resource resource;                 // Without its secrets.
};
[[nodiscard]] std::string encode_revision(const Revision& revision);
[[nodiscard]] std::optional<Revision> decode_revision(std::string_view bytes, std::string& error);

[[nodiscard]] std::string encode_outputs(const RoleOutputs& record);
[[nodiscard]] std::optional<RoleOutputs> decode_outputs(std::string_view bytes, std::string& error);
[[nodiscard]] std::string encode_disk_record(const DiskRecord& record);
[[nodiscard]] std::optional<DiskRecord> decode_disk_record(std::string_view bytes,
                                                           std::string& error);
[[nodiscard]] std::string encode_breaker(const CircuitBreaker& breaker);
[[nodiscard]] std::optional<CircuitBreaker> decode_breaker(std::string_view bytes,
                                                           std::string& error);

// The clouds, and the instances in them.
[[nodiscard]] std::string encode_cloud(const Cloud& cloud);
[[nodiscard]] std::optional<Cloud> decode_cloud(std::string_view bytes, std::string& error);
[[nodiscard]] std::string encode_cloud_identity(const CloudIdentity& identity);
[[nodiscard]] std::optional<CloudIdentity> decode_cloud_identity(std::string_view bytes,
                                                                 std::string& error);
[[nodiscard]] std::string encode_launch(const CloudLaunch& launch);
[[nodiscard]] std::optional<CloudLaunch> decode_launch(std::string_view bytes, std::string& error);

// ---- Records in the state database, outside the catalog
[[nodiscard]] std::string encode_record(const election::Record& record);
[[nodiscard]] std::optional<election::Record> decode_record(std::string_view bytes,
                                                            std::string& error);
[[nodiscard]] std::string encode_command(const Command& command);
[[nodiscard]] std::optional<Command> decode_command(std::string_view bytes, std::string& error);

}  // namespace cierzo
