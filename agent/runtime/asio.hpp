// Include Boost.Asio only through this header: Boost 1.74's awaitable.hpp does not compile without
// <utility> (pitfall T3: missing include). The implementation is compiled in asio.cpp.
//
// Prefer plain handlers to coroutines. In coroutines:
// - Use named functions with arguments by value, because a lambda's captures dangle.
//   (pitfall T2: dangling captures)
// - Never use asio::detached, which swallows exceptions. (pitfall T6: discarded exceptions)
#pragma once
#include <utility>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>

namespace cierzo {
namespace asio = boost::asio;
}  // namespace cierzo
