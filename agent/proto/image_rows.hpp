// The values of api::ImageRow that clients act on.
#pragma once

namespace cierzo::api {

// The `reason` of an image that its host has yet to read.
inline constexpr const char* checksum_pending = "checksum pending";

}  // namespace cierzo::api
