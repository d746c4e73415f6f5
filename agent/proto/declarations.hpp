// The validated form of an api::ApplyRequest, in the types of the resource model. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/json.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

namespace api {
class ApplyRequest;
inline constexpr const char* catalog_export_format = "cierzo backup 1";  // CatalogExport.format
}  // namespace api

// Everything that one `agentctl apply` declares.
struct Declarations {
  std::vector<Resource> resources{};  // The files that they refer to have been read.
  std::map<std::string, std::map<std::string, std::string>> types{};  // Type::files by type.
  std::map<std::string, Places> places{};                             // By resource.
  // ChangeRow.before by resource, from an earlier plan. The request is refused if one has changed.
  std::map<std::string, std::string> planned{};
  // The administrator's consent that another image may replace stateful disks.
  bool new_disks = false;
  // Resources to roll back, which are not in `resources`. Revision 0 means the previous one.
  std::map<std::string, std::uint32_t> rollback{};
  // The administrator's consent to a restart of VMs that are declared to be resized without one.
  bool allow_restart = false;
  // Instances of `resources` that are stopped in the same write, as those of an exported catalog.
  std::set<std::string> stopped{};
  // The stored manifest texts of an exported catalog, as encoded ManifestRecords by resource.
  std::map<std::string, std::string> manifests{};
  bool unconfirmed = false;  // The request is refused if it gives up data.
  // The resources return with their retained disks, and need no new space. No client can set this.
  bool undeletes = false;
  // The changed VMs keep running until their next restart. Only a request for one manifest has it.
  bool defer_restart = false;
};

[[nodiscard]] api::ApplyRequest to_request(const Declarations& declarations);

// Returns nothing and sets `error` if a resource or a type fails the checks of codec.hpp.
[[nodiscard]] std::optional<Declarations> read_declarations(const api::ApplyRequest& request,
                                                            std::string& error);

// The same for the JSON of an ApplyRequest.
[[nodiscard]] std::variant<Declarations, api::JsonError> read_declarations(std::string_view json);

}  // namespace cierzo
