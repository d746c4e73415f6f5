// The shell code that keeps the services of a new root disk away from clients until each role's
// `start` has succeeded on that root disk. With the image's settings, they could acknowledge writes
// that the configured service will not find. It is part of the scripts in scripts.hpp. Pure.
// (docs/design/STANDBY.md, "Held services")
#pragma once
#include <set>
#include <string>

#include "resources/common/ids.hpp"

namespace cierzo {

// Holds the systemd units that the code of volumes.hpp has stopped. The hold outlasts a reboot.
[[nodiscard]] std::string hold_services_snippet();

// Records the roles whose `start` the held services wait for. Without any, it starts the services.
// The volumes must be mounted.
[[nodiscard]] std::string await_roles_snippet(const std::set<RoleName>& roles);

// Returns shell code that lets a role's `start` script start the held services. It runs before that
// script, with the role's state file in $fact.
[[nodiscard]] std::string allow_held_services_snippet();

// Returns shell code to run after a successful `start`. It releases the held services once the last
// role has started.
[[nodiscard]] std::string release_services_snippet();

}  // namespace cierzo
