// Validates a resource that arrives as a record: from the API, a catalog export or a backup. The
// record is exported and parsed again, so every rule of the manifest parser applies to it. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// Returns why no manifest could declare the record. It accepts what the leader adds to a stored
// resource, such as identities and scaled counts. No error quotes a secret.
[[nodiscard]] std::vector<std::string> find_record_errors(const Resource& record, const Type& type);

}  // namespace cierzo
