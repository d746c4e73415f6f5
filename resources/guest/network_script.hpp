// The parts of the configure script (scripts.hpp) that concern a guest's interfaces. They work with
// busybox or iproute2. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/network/network.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// Gives each static interface its addresses and default routes, and starts a DHCP client for each
// interface that the guest does not configure itself. It does not wait for a lease. It selects an
// interface by its MAC address. If there is only one, it takes the first device without a MAC
// address, and the only device with an unknown one.
[[nodiscard]] std::string set_addresses_snippet(const std::vector<GuestInterface>& interfaces);

// Fails unless the guest has all static addresses, which cloud-init should have set.
[[nodiscard]] std::string check_addresses_snippet(const std::vector<GuestInterface>& interfaces);

// Makes the guest's own DHCP clients ask for a lease at once if $taking_over is not empty.
[[nodiscard]] std::string wake_dhcp_snippet(const std::vector<GuestInterface>& interfaces,
                                            NetworkBy network);

}  // namespace cierzo
