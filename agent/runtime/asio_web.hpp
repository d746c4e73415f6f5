// What Boost.Asio has for TCP and TLS, for agent/api alone: dear to compile. See asio.hpp.
#pragma once
#include "agent/runtime/asio.hpp"

#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
