// The WebSocket (RFC 6455) of a console in the browser. Only connection.cpp uses it.
#pragma once
#include "agent/http/connection.hpp"

namespace cierzo::api {

// Answers the upgrade request, and sends each message of the client as a frame. Returns the
// receiver of the Gateway's frames, which keeps the WebSocket and the connection alive.
[[nodiscard]] FrameSink serve_console_socket(std::shared_ptr<Connection> connection,
                                             const RequestParser::value_type& request);

}  // namespace cierzo::api
