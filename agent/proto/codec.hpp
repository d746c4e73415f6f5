// Between our structures and bytes. The schema is peer.proto; protobuf's own types stay in
// codec*.cpp. Pure.
//
// Reading is strict where a mistake could be acted on: a missing message, an unknown kind or
// enumerator, a host id 0 where there must be one, a name or text beyond its bound are refused with
// a reason. Fields that this version does not know are ignored, so that hosts can be upgraded one
// at a time.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/messages.hpp"
#include "election/durable.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// The protocol version. Agents of different protocol versions refuse each other's messages. Raise
// it only when an older agent would misread a message; adding a field is no reason.
inline constexpr std::uint32_t wire_version = 2;

// A message within message_bytes_max may be millions of empty parts, of two bytes each, that would
// take hundreds of times the room in memory: it is refused before it is taken apart. A full catalog
// has 450,000 (catalog_bytes_max).
inline constexpr std::size_t message_parts_max = 500'000;

[[nodiscard]] std::string encode(const PeerMessage& message);
// None: `error` says why, for a log line: "unknown kind of message", "store.delta.changes: key is
// empty".
[[nodiscard]] std::optional<PeerMessage> decode(std::string_view bytes, std::string& error);

// What the catalog's entries hold; the catalog itself knows only bytes.
[[nodiscard]] std::string encode_resource(const Resource& resource);
[[nodiscard]] std::optional<Resource> decode_resource(std::string_view bytes, std::string& error);

// Type::files
using TypeFiles = std::map<std::string, std::string>;
[[nodiscard]] std::string encode_type_files(const TypeFiles& files);
[[nodiscard]] std::optional<TypeFiles> decode_type_files(std::string_view bytes,
                                                         std::string& error);

// Beside the held mark (election::stopped_key): what ran on the host when it was stopped cleanly.
struct StoppedHostRecord {
  std::vector<InstanceName> instances;
  bool operator==(const StoppedHostRecord&) const = default;
};
[[nodiscard]] std::string encode_stopped_host(const StoppedHostRecord& held);
[[nodiscard]] std::optional<StoppedHostRecord> decode_stopped_host(std::string_view bytes,
                                                                   std::string& error);

// What an administrator has said of a host: that it is to be empty.
[[nodiscard]] std::string encode_drain(HostDrain drain);
[[nodiscard]] std::optional<HostDrain> decode_drain(std::string_view bytes, std::string& error);

// Which VM is being moved to balance the cluster.
[[nodiscard]] std::string encode_move(const Move& move);
[[nodiscard]] std::optional<Move> decode_move(std::string_view bytes, std::string& error);

// That he works on a host, or on the cluster.
struct MaintenanceRecord {
  std::vector<InstanceName> instances;  // That the host had when it began.
  Duration left{};                      // From when it was written; 0: it has no end.
  bool operator==(const MaintenanceRecord&) const = default;
};
[[nodiscard]] std::string encode_maintenance(const MaintenanceRecord& maintenance);
[[nodiscard]] std::optional<MaintenanceRecord> decode_maintenance(std::string_view bytes,
                                                                  std::string& error);

// In which boot each host was heard last. After a power cut of all hosts it says who was there.
struct BootRecord {
  std::map<HostId, std::string> boots;
  std::set<HostId> missing;         // Of these: not heard since the cluster had no majority.
  std::set<ResourceName> declared;  // Then; empty where nobody is missing.
  Duration left{};                  // So long they are still waited for.
  bool operator==(const BootRecord&) const = default;
};
[[nodiscard]] std::string encode_boots(const BootRecord& record);
[[nodiscard]] std::optional<BootRecord> decode_boots(std::string_view bytes, std::string& error);

// What a resource was from a change on, and who has made it so (agent/cluster/revisions.hpp).
struct Revision {
  std::uint32_t number = 0;  // Resource::revision
  std::string time;          // RFC 3339 in UTC
  std::string who;           // "alice on node2"
  std::string what;          // created changed scaled stopped started deleted "rolled back to 3"
  std::vector<std::string> details;  // Difference::details
  Resource resource;                 // Without its secrets.
};
[[nodiscard]] std::string encode_revision(const Revision& revision);
[[nodiscard]] std::optional<Revision> decode_revision(std::string_view bytes, std::string& error);

[[nodiscard]] std::string encode_outputs(const RoleOutputs& said);
[[nodiscard]] std::optional<RoleOutputs> decode_outputs(std::string_view bytes, std::string& error);
[[nodiscard]] std::string encode_disk_record(const DiskRecord& record);
[[nodiscard]] std::optional<DiskRecord> decode_disk_record(std::string_view bytes,
                                                           std::string& error);
[[nodiscard]] std::string encode_breaker(const CircuitBreaker& breaker);
[[nodiscard]] std::optional<CircuitBreaker> decode_breaker(std::string_view bytes,
                                                           std::string& error);

// What the state database holds beside the catalog.
[[nodiscard]] std::string encode_record(const election::Record& record);
[[nodiscard]] std::optional<election::Record> decode_record(std::string_view bytes,
                                                            std::string& error);
[[nodiscard]] std::string encode_command(const Command& command);
[[nodiscard]] std::optional<Command> decode_command(std::string_view bytes, std::string& error);

}  // namespace cierzo
