// Reads and validates manifests and the files that they refer to. The resulting request needs no
// file of this host.
#pragma once

#include <iosfwd>
#include <optional>
#include <string>
#include <vector>

#include "agent/ctl/subcommand.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/declarations.hpp"
#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"

namespace cierzo::ctl {

struct LoadedManifests {
  Declarations request;  // Valid only if `errors` is empty.
  // The diagnostics of all files, in the order of the files.
  std::vector<std::string> errors, warnings;
  std::vector<std::string> files;  // The manifests that were read.

  // Appends each diagnostic to `errors` or `warnings`.
  void add(const std::vector<manifests::Diagnostic>& diagnostics);
};

[[nodiscard]] Option manifests_argument(std::vector<std::string>& files);

// Returns the type directories: the built-in one, /etc/cierzo/types and each --types. A type in a
// later directory replaces one of the same name.
[[nodiscard]] std::vector<std::string> type_roots(const Context& context);

// Returns "web.yaml" or "3 files".
[[nodiscard]] std::string describe_files(const std::vector<std::string>& files);

// Each of `files` is a manifest, a directory of manifests, or "-" for standard input.
[[nodiscard]] LoadedManifests load_manifests(const Context& context,
                                             const std::vector<std::string>& files);

// Prints the warnings to stderr. Throws Refusal if there are errors.
void require_valid(Context& context, const LoadedManifests& declared);

// Reads the files that a manifest or a recipe names, from its directory. A path can begin with ~/.
[[nodiscard]] FileReader relative_reader(const std::string& manifest);

// Returns the content of a file of at most `max_bytes` bytes. "-" reads from `in`. After a failure
// it returns nothing and sets `error`.
[[nodiscard]] std::optional<std::string> read_bytes(const std::string& file, std::istream& in,
                                                    std::size_t max_bytes, std::string& error);
// The same through decode_text(). It throws Refusal: "FILE: ", `preface` and the error.
[[nodiscard]] std::string read_input(const Context& context, const std::string& file,
                                     std::size_t max_bytes, const std::string& preface = {});

// Returns the name of the stored resource that the declaration replaces, which a rename changes. It
// is empty for a new resource.
[[nodiscard]] std::string stored_name(const api::StatusView& status, const Resource& declared);

}  // namespace cierzo::ctl
