// Compiles Boost.Asio's implementation once, which halves the cost of its headers.
#include "agent/runtime/asio.hpp"

#include <boost/asio/impl/src.hpp>
#include <boost/asio/ssl/impl/src.hpp>
