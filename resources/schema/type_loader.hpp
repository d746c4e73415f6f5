// Loads types from their directories. This is the only part of the library that reads files.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "resources/model/type.hpp"

namespace cierzo {

inline constexpr std::size_t type_files_max = 64;          // Per type.
inline constexpr std::size_t type_bytes_max = 256 * 1024;  // Per type, which is sent to hosts.

// Returns the regular, non-hidden files of a directory by name. If it is unreadable or too large,
// the result is empty and `error` has the reason.
[[nodiscard]] std::map<std::string, std::string> read_type_directory(const std::string& directory,
                                                                     std::string& error);

struct TypesRead {
  std::map<std::string, Type> types;  // The valid types, by name.
  std::vector<manifests::Diagnostic> diagnostics;
  // The errors of invalid types, by type name or else directory name. An invalid type still hides a
  // type of the same name in an earlier root, because it was meant to replace it.
  std::map<std::string, std::vector<manifests::Diagnostic>> unusable;
};

// Loads each directory with a type.yaml in `roots`. A type of a later root replaces one of the same
// name, so an administrator can override a built-in type. Missing roots are ignored.
[[nodiscard]] TypesRead load_types(const std::vector<std::string>& roots);

// Returns the type of a declaration, or null after adding an error.
[[nodiscard]] const Type* find_declared_type(const manifests::Declaration& declaration,
                                             const TypesRead& types,
                                             std::vector<manifests::Diagnostic>& diagnostics);

}  // namespace cierzo
