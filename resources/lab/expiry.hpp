// The time at which a lab stops by itself. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "resources/model/resource.hpp"

namespace cierzo {

// Parses "2027-01-15 18:00 +01:00", "2027-01-15 17:00 UTC" or "2027-01-15T17:00:00Z" into seconds
// since 1970. The offset is required, because hosts and clients may be in different time zones.
[[nodiscard]] std::optional<std::int64_t> parse_expiry(std::string_view text);

// Returns "expired at TIME" if the resource is a lab whose time is over, and otherwise an empty
// string. `now` is in seconds since 1970.
[[nodiscard]] std::string describe_expiry(const Resource& resource, std::int64_t now);

}  // namespace cierzo
