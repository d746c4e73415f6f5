// Parses the body of a request that has manifest text. Readers may send one, so it is hostile.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "agent/api/manifests/record.hpp"
#include "agent/proto/request.hpp"

namespace cierzo::api {

// The name of the manifest in positions: "manifest:3:5".
inline constexpr const char* manifest_file_name = "manifest";

struct ParsedManifest {
  Declarations declarations;  // Exactly one resource and its type.
  ManifestSource source;      // Without the author and the options.
};

// `body` is the JSON of a ManifestRequest if it starts with a brace, and otherwise the manifest.
// The resource must have the `name`, unless that is empty. A path in the manifest names a file of
// the request, never one of this host. Returns the refusal for anything invalid. The type of a
// stored resource, if one is given, is used instead of the installed types.
//
// It blocks for seconds at most, so call it on another thread. The parser runs in a child process
// with limited memory and time, because a short text can expand to gigabytes.
[[nodiscard]] std::variant<ParsedManifest, ApiResponse> parse_manifest_request(
    const std::string& body, const std::string& name, const std::vector<std::string>& type_roots,
    const Type* stored_type = nullptr);

}  // namespace cierzo::api
