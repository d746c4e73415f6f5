// The shell code that gives the copy of a VM its own /etc/machine-id. Pure.
// (docs/design/CLONES.md, "Machine ID")
#pragma once
#include <string>

#include "resources/model/network/network.hpp"

namespace cierzo {

// Returns the part of configure_script() for `guest_setup: agent`. The guest's services have read
// the old ID by then, so the snippet reboots a copy, and exits the script with a message.
[[nodiscard]] std::string renew_machine_id_and_reboot_snippet(
    const std::string& name, const std::vector<GuestInterface>& interfaces);

// Returns the part of cloud-init's boothook. That runs before the guest's services start.
[[nodiscard]] std::string renew_machine_id_at_boot_snippet(
    const std::string& name, const std::vector<GuestInterface>& interfaces);

}  // namespace cierzo
