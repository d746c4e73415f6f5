// What follows when a stranger has the disks of a host. Main loop only.
// (docs/guides/disaster-recovery.md#hacked-and-stolen-hosts)
#pragma once
#include <string>
#include <vector>

#include "agent/api/call.hpp"

namespace cierzo::api {

// Returns the changes that revoke all API tokens and invitations, and end all login sessions.
[[nodiscard]] std::vector<election::CatalogChange> revoke_all_access(const Call& call);

// Returns a sentence for each kind of secret that the host may have had, with what to do about it.
// A host without a vote has no catalog, but gets the same secrets with its tasks.
[[nodiscard]] std::vector<std::string> describe_exposed_secrets(const Call& call,
                                                                const Leader& leader,
                                                                const std::string& host);

}  // namespace cierzo::api
