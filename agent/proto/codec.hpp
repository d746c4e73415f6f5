// Encodes and decodes peer messages and stored records. The schema is peer.proto, whose generated
// types are confined to codec*.cpp. Pure.
//
// Decoders reject missing messages, unknown kinds and enumerators, a required host ID of 0, and
// texts and lists beyond their bounds. They ignore unknown fields and capabilities.
// docs/design/COMPATIBILITY.md says how a format may change.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/messages.hpp"
#include "election/catalog/format_level.hpp"
#include "election/durable.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/storage/deletion.hpp"

namespace cierzo {

// The protocol version. Agents of different protocol versions refuse each other's messages, so it
// only keeps out development builds, and never changes again. A new format gets a format level.
inline constexpr std::uint32_t wire_version = 27;

// The format levels of this release (rule 38: format levels). Only the pretended release of
// tests/upgrade changes them, before main().
inline election::FormatLevels supported_format_levels{1, 2};

// A message with more fields is rejected before parsing. An empty field has two bytes on the wire
// but hundreds in memory. A full catalog (catalog_bytes_max) has 450,000 fields.
inline constexpr std::size_t message_parts_max = 500'000;

// `copy_id` identifies the copies of a message on redundant links, and is 0 for a single message.
// `excess` gets the field that the decoder would refuse as too long, and is empty if there is none.
// `format_level` is the sender's. A receiver that is below it does not decode the message.
[[nodiscard]] std::string encode(const PeerMessage& message, std::uint64_t copy_id = 0,
                                 std::string* excess = nullptr, std::uint32_t format_level = 0);
// Returns the size of the encoding in bytes, plus field_weight for each of its fields.
[[nodiscard]] std::size_t message_weight(const PeerMessage& message);
// On failure every decoder returns nothing and sets `error`, such as "unknown kind of message".
// `is_of_later_release` is set if the message fails only for its kind or its format level.
[[nodiscard]] std::optional<PeerMessage> decode(std::string_view bytes, std::string& error,
                                                std::uint64_t* copy_id = nullptr,
                                                bool* is_of_later_release = nullptr);
// True if the bytes begin like the encoding of a Report. It decodes nothing else.
[[nodiscard]] bool is_encoded_report(std::string_view bytes);

// Returns the SHA-256 of the report's encoding without its ages, number and wall clock, so that
// time alone never changes it. Only the reporting host computes it (Report::digest).
[[nodiscard]] std::string report_digest(const Report& report);

// Returns what a report carries of the action: no Secret, script or template.
[[nodiscard]] Action as_reported(const Action& action);

// ---- Records in the catalog, which treats them as opaque bytes, and in the state database

// True if the other voters can decode a catalog that has this key.
[[nodiscard]] bool is_valid_catalog_key(std::string_view key);

// codec_records.cpp instantiates this for each kind of record.
template <class Record>
struct RecordCodec {
  static std::string encode(const Record& record);
  static std::optional<Record> decode(std::string_view bytes, std::string& error);
};
template <class Record>
[[nodiscard]] std::string encode_record(const Record& record) {
  return RecordCodec<Record>::encode(record);
}
template <class Record>
[[nodiscard]] std::optional<Record> decode_record(std::string_view bytes, std::string& error) {
  return RecordCodec<Record>::decode(bytes, error);
}

// Type::files
using TypeFiles = std::map<std::string, std::string>;
[[nodiscard]] std::string encode_type_files(const TypeFiles& files);
[[nodiscard]] std::optional<TypeFiles> decode_type_files(std::string_view bytes,
                                                         std::string& error);

// The instances that a host ran when its agent was stopped. It accompanies election::stopped_key.
struct StoppedHostRecord {
  std::vector<InstanceName> instances;
  bool vacated = false;                             // HostFacts::vacated
  std::map<std::string, InstanceName> addresses{};  // HostFacts::addresses_at_stop; from level 2.
  bool operator==(const StoppedHostRecord&) const = default;
};

// A host that is about to be powered off, or is off. (rule 28: host shutdown)
struct HostShutdownRecord {
  std::string boot;        // The boot of the host that is ending.
  Duration migrate_for{};  // Each leader counts it from when it first sees the record.
  bool operator==(const HostShutdownRecord&) const = default;
};

// What `agentctl cluster shutdown` has stopped, to be started when the cluster is back.
struct ClusterShutdownRecord {
  std::map<HostId, std::string> boots;  // The boot IDs of the hosts that were online.
  // Resource::revision of each. A resource that an administrator changes meanwhile is left alone.
  std::map<ResourceName, std::uint32_t> revisions;
  bool operator==(const ClusterShutdownRecord&) const = default;
};

// The drain mode of a host.
[[nodiscard]] std::string encode_drain(const DrainOrder& drain);
[[nodiscard]] std::optional<DrainOrder> decode_drain(std::string_view bytes, std::string& error);

// The maintenance of a host or of the whole cluster.
struct MaintenanceRecord {
  std::vector<InstanceName> instances;  // The host's instances when maintenance began.
  Duration left{};                      // Counted from the write. Zero means no end.
  std::int64_t began_at = 0;            // In seconds since 1970.
  bool operator==(const MaintenanceRecord&) const = default;
};

// The last known boot ID of each host. It detects a full-cluster outage.
struct BootRecord {
  std::map<HostId, std::string> boots;
  std::set<HostId> missing;         // Hosts that have not been seen since quorum was lost.
  std::set<ResourceName> declared;  // The resources at that time. Empty if no host is missing.
  Duration left{};                  // The rest of the boot grace period.
  bool operator==(const BootRecord&) const = default;
};

// One entry in the history of a resource (agent/cluster/revisions.hpp).
struct Revision {
  std::uint32_t number = 0;          // Resource::revision
  std::string time;                  // RFC 3339 in UTC
  std::string who;                   // "alice on node2"
  std::string what;                  // As in api::RevisionRow::change.
  std::vector<std::string> details;  // Difference::details
  Resource resource;                 // Without its secrets.
  std::vector<std::string> diff{};   // Difference::diff
};

}  // namespace cierzo
