// The interfaces of an instance, as the status shows them. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/observed.hpp"

namespace cierzo {

struct InterfaceStatus {
  Interface declared;  // An interface that only the template has counts as unmanaged.
  std::vector<std::string> addresses{};  // The static ones, or the lease that its host has seen.
  std::vector<std::string> claimed{};    // The further ones that the guest lists.
  std::string problem{};
};

// `vm` is null if the instance has none.
[[nodiscard]] std::vector<InterfaceStatus> interface_status(const Instance& instance,
                                                            const Observed* vm);

}  // namespace cierzo
