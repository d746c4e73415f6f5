// Creates all sockets between hosts, with their options. Include this only in agent/net.
#pragma once
#include <string>

#include "agent/config/host_keys.hpp"
#include "agent/net/endpoint.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

[[nodiscard]] zmq::context_t new_context();

// Returns an unbound PULL socket. The context's Zap, which authenticates clients, must exist first.
[[nodiscard]] zmq::socket_t receiving_socket(zmq::context_t& context, const std::string& endpoint,
                                             const std::string& secret_key);

// Returns an unconnected PUSH socket that authenticates as `own` to the owner of `server_key`.
[[nodiscard]] zmq::socket_t sending_socket(zmq::context_t& context, const std::string& endpoint,
                                           const std::string& server_key, const KeyPair& own,
                                           Duration link_timeout);

// Passes the socket's `events` (ZMQ_EVENT_*) to `on_event`. Returns null and sets errno if libzmq
// cannot monitor it. Stop the monitor before the returned reader.
// (pitfall Z10: blocking socket monitor)
[[nodiscard]] std::shared_ptr<Endpoint> start_monitor(
    asio::io_context& io, zmq::context_t& context, zmq::socket_t& socket, int events,
    std::function<void(Endpoint::Frames)> on_event);

// True if a message would be queued. A socket from sending_socket() is writable only after the peer
// has proved its key and accepted ours.
[[nodiscard]] bool is_writable(zmq::socket_t& socket);

// Queues one frame without blocking. Returns false if the queue is full or no peer is connected.
[[nodiscard]] bool try_send(zmq::socket_t& socket, const std::string& bytes,
                            zmq::send_flags flags = zmq::send_flags::none);

}  // namespace cierzo
