// Turns the catalog's entries of one resource into the planner's input. Its cost depends on a
// user's manifest, so the leader does it on another thread. Pure. (docs/design/CONTAINMENT.md)
#pragma once
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// The catalog entry `quarantine/NAME`. It applies to one revision of the resource, so that any
// change by an administrator ends it. (rule 31: quarantine)
struct QuarantineRecord {
  // How much of the resource is still used: its expansion, only its outline, or nothing.
  enum class Level { expanded, outline, inert };
  Level level = Level::expanded;
  std::string error{};
};
inline constexpr const char* quarantine_prefix = "quarantine/";
[[nodiscard]] std::string quarantine_key(const ResourceName& name);
[[nodiscard]] std::string encode_quarantine(const QuarantineRecord& record,
                                            const Resource& resource);

struct ExpansionInput {
  ResourceName name;
  std::string bytes, quarantine_bytes;  // The latter is empty without an entry.
  std::map<RoleKey, Outputs> outputs;
  bool operator==(const ExpansionInput&) const = default;
};

struct Expansion {
  ExpansionInput input;
  std::optional<DesiredResource> desired{};  // None if the resource is unreadable.
  std::string why_unreadable{};
  std::optional<QuarantineRecord> quarantine{};
};

[[nodiscard]] std::shared_ptr<const Type> read_stored_type(const std::string& bytes);

// `failure` is the error of an earlier attempt, if any. The result is then a quarantined outline.
[[nodiscard]] Expansion expand_stored(ExpansionInput input, const StoredTypes& types,
                                      const std::map<InstanceName, DiskRecord>& records,
                                      const std::string& failure = {});

}  // namespace cierzo
