// Every socket between hosts is made here, with each option that matters and its reason. Gate file:
// libzmq's types stay in this folder.
#pragma once
#include <string>

#include "agent/config/host_keys.hpp"
#include "agent/net/endpoint.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

[[nodiscard]] zmq::context_t new_context();

// PULL, not bound yet. Whoever connects must pass the context's Zap, which must be there before.
[[nodiscard]] zmq::socket_t receiving_socket(zmq::context_t& context, const std::string& endpoint,
                                             const std::string& secret_key);

// PUSH, not connected yet, to whoever has the secret half of `server_key`, as `own`.
[[nodiscard]] zmq::socket_t sending_socket(zmq::context_t& context, const std::string& endpoint,
                                           const std::string& server_key, const KeyPair& own,
                                           Duration link_timeout);

// Queues one frame without blocking. Returns false if the queue is full or no peer is connected.
[[nodiscard]] bool try_send(zmq::socket_t& socket, const std::string& bytes,
                            zmq::send_flags flags = zmq::send_flags::none);

}  // namespace cierzo
