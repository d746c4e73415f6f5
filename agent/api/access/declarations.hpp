// The steps of an admission that decide what a client may declare. Pure.
// (docs/design/SECURITY.md, "Roles")
#pragma once
#include <string>
#include <vector>

#include "agent/api/handlers/admission.hpp"

namespace cierzo::api {

// Gives the resources their grants. Precondition: the client may declare them.
void record_grants(Declared& made, const OperatorAllowances& allowed);

}  // namespace cierzo::api
