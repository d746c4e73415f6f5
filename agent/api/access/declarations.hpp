// The steps of an admission that decide what a client may declare. Pure.
// (docs/design/SECURITY.md, "Roles")
#pragma once
#include <string>
#include <vector>

#include "agent/api/handlers/admission.hpp"

namespace cierzo::api {

// Returns the errors that the manifest parser finds in the request's records. Call it before any
// other step reads them. declared() reports a missing or invalid type.
[[nodiscard]] std::vector<std::string> find_invalid_records(const Declarations& request,
                                                            const Desired& desired);

// Gives the resources their grants. Precondition: the client may declare them.
void record_grants(Declared& made, const OperatorAllowances& allowed);

}  // namespace cierzo::api
