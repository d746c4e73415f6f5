// The changes of its UEFI variables that a VM made too shortly before its end to reach the firmware
// volume. They have the form of a patch, which the next start of the VM applies. Pure.
// (docs/design/FIRMWARE.md, "Unsaved variables")
#pragma once
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cierzo::firmware {

// Returns the patch that turns each of `saved` into `last`, for the domain with this UUID. `saved`
// has the variables that the volume may have; those of another size are ignored. The patch is empty
// if there is nothing to change.
[[nodiscard]] std::string make_patch(const std::string& uuid, std::vector<std::string> saved,
                                     const std::string& last);

// Returns the changed variables. Returns none if the patch is damaged, or was made for another
// domain or for other variables. Any bytes are safe.
[[nodiscard]] std::optional<std::string> apply_patch(std::string_view patch,
                                                     const std::string& uuid,
                                                     std::string variables);

}  // namespace cierzo::firmware
