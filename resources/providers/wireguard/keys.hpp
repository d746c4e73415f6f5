// WireGuard's keys: X25519 (RFC 7748) in Base64, as `wg genkey` and `wg pubkey` print them.
#pragma once
#include "resources/model/cloud/launch.hpp"

namespace cierzo::wireguard {

// Any thread. Throws std::runtime_error if the system has no random numbers.
[[nodiscard]] CloudKey make_key_pair();

}  // namespace cierzo::wireguard
