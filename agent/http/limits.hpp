// The limits of the HTTP server.
#pragma once
#include <chrono>
#include <cstddef>

namespace cierzo::api {

// A larger body gets status 413. A request must fit into one peer message (message_bytes_max, 8
// MiB), both when it is forwarded and when it is replicated. The other half is for overhead.
inline constexpr std::size_t body_max = 4 * 1024 * 1024;
// The same for strangers and students, who must not be able to fill the agent's memory.
inline constexpr std::size_t untrusted_body_max = 16 * 1024;
inline constexpr std::size_t header_max = 16 * 1024;  // A larger header ends the connection.
// Further connections wait in the kernel's queue.
inline constexpr std::size_t connections_max = 64;
// The limit for users other than root and the agent's own. A further one
// replaces an idle one, or else gets status 429. Root can therefore always connect.
inline constexpr std::size_t non_root_connections_max = 48;
// The limit for each such user, so that one client cannot lock out the others.
inline constexpr std::size_t client_connections_max = 16;
// Over TCP, where a client is an address, these three limits are so many times higher. A browser
// opens six connections, and a classroom or a reverse proxy is one address.
inline constexpr std::size_t tcp_limit_factor = 12;
// The time limit for receiving a request, including idle time, and for sending a response.
inline constexpr auto request_timeout = std::chrono::seconds(30);

// A client of the live view is disconnected when more bytes than this are queued for it.
inline constexpr std::size_t unsent_max = 8 * 1024 * 1024;
// A larger message ends a WebSocket.
inline constexpr std::size_t console_message_max = 64 * 1024;

}  // namespace cierzo::api
