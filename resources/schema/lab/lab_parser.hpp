// Parses a lab. It rewrites the declaration as one with inline roles (inline_roles.hpp), in which
// every role has an address for each seat and starts with the type's `login` script. Pure.
#pragma once
#include <string>

#include "resources/schema/resource_parser.hpp"

namespace cierzo {

// Like read_resource(). The addresses follow the order of the seats, and the leader corrects them
// with keep_seat_addresses(). Precondition: type.has_seats.
[[nodiscard]] ResourceRead read_lab(const manifests::Declaration& declaration, const Type& type,
                                    const FileReader& read_file);

// Returns the manifest's part of a lab role's start script, which is empty if it had none.
[[nodiscard]] std::string declared_start_script(const Type& type, const std::string& script);

}  // namespace cierzo
