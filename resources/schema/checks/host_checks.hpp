// Parses the health checks that a host sends to its guests: `{tcp: PORT}`, `{http: {port: PORT,
// path: PATH}}` and `{ping: true}`, each with the options of any health check. Pure.
#pragma once
#include <optional>
#include <string>

#include "manifests/value.hpp"
#include "manifests/yaml_tree.hpp"
#include "resources/model/resource.hpp"
#include "resources/schema/attributes.hpp"

namespace cierzo {

// True when the value of a `health_check` has one of the keys `tcp`, `http` and `ping`.
[[nodiscard]] bool is_host_check(const manifests::Value& value);

// Returns none after reporting an error. Precondition: is_host_check(value).
[[nodiscard]] std::optional<Check> read_host_check(const manifests::Value& value,
                                                   const FieldReport& report);

// Returns a valid check with texts for all of its scalars, so that YAML and Puppet manifests give
// their type the same digest.
[[nodiscard]] manifests::Value with_text_scalars(manifests::Value check);

// Moves each `health_check` and `allow_reset` out of the roles of a declaration whose type defines
// its roles itself. Returns the text of checks_file, which is empty if they change nothing.
[[nodiscard]] std::string extract_host_checks(manifests::Declaration& declaration, const Type& type,
                                              std::vector<manifests::Diagnostic>& diagnostics);

// Returns the key that checks_file has if the manifest forbids the role's reset.
[[nodiscard]] std::string reset_key(const RoleName& role);

// Changes a role of the type as the parsed checks_file says.
void apply_manifest_checks(const manifests::YamlNode& checks, RoleType& role,
                           std::vector<manifests::Diagnostic>& diagnostics);

// True if the manifest times a check of the type or forbids a reset. A leader that does not support
// this format level would ignore both.
[[nodiscard]] bool tunes_checks(const Type& type);
inline constexpr std::uint32_t tuned_checks_level = 2;

// Sets Places::checks from the declaration as it was written.
void locate_host_checks(const manifests::Declaration& declaration, const Type& type,
                        Places& places);

}  // namespace cierzo
