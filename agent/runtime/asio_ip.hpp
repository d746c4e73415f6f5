// Boost.Asio's TCP and ICMP headers, without those of TLS.
#pragma once
#include "agent/runtime/asio.hpp"

#include <boost/asio/ip/icmp.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/write.hpp>
