// Boost.Asio's TCP and TLS headers. They are slow to compile, so only agent/http includes them.
#pragma once
#include "agent/runtime/asio.hpp"

#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
