// The one compilation of Boost.Asio: half of what its headers cost, once.
#include "agent/runtime/asio.hpp"

#include <boost/asio/impl/src.hpp>
#include <boost/asio/ssl/impl/src.hpp>
