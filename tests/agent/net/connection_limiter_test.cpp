// Tests the connection limiter and the rate limit.
#include "agent/net/connection_limiter.hpp"

#include <gtest/gtest.h>

#include "agent/net/rate_limit.hpp"

namespace cierzo::connection_limiter_test {
namespace {

using namespace std::chrono_literals;

const ConnectionLimiter::Instant start = ConnectionLimiter::Instant() + 1h;
constexpr HostId one{1}, two{2};

TEST(ConnectionLimiter, drops_unauthenticated_connections_after_a_timeout) {
  ConnectionLimiter limiter;
  EXPECT_EQ(limiter.accepted(5, "192.0.2.9", start), std::nullopt);
  EXPECT_TRUE(limiter.overdue(start + ConnectionLimiter::authentication_timeout).empty());
  EXPECT_EQ(limiter.overdue(start + ConnectionLimiter::authentication_timeout + 1s),
            std::vector<int>{5});
  EXPECT_EQ(limiter.connections(), 0U);
}

TEST(ConnectionLimiter, keeps_idle_authenticated_connections) {
  ConnectionLimiter limiter;
  (void)limiter.accepted(5, "192.0.2.1", start);
  EXPECT_EQ(limiter.authenticated(5, one, start + 1s), std::nullopt);
  EXPECT_TRUE(limiter.overdue(start + 24h).empty());
}

TEST(ConnectionLimiter, drops_the_oldest_connection_of_the_busiest_address) {
  ConnectionLimiter limiter;
  limiter.set_hosts(2);
  const std::size_t most = ConnectionLimiter::unauthenticated_max + 2;
  (void)limiter.accepted(1, "192.0.2.1", start);  // A host in the middle of its handshake.
  (void)limiter.accepted(2, "192.0.2.2", start);
  for (std::size_t i = 2; i < most; ++i) {
    EXPECT_EQ(limiter.accepted(static_cast<int>(i) + 100, "192.0.2.9", start + 1s * i),
              std::nullopt);
  }
  for (int i = 0; i < 10'000; ++i) {
    EXPECT_TRUE(limiter.accepted(1000 + i, "192.0.2.9", start + 1h + 1ms * i).has_value());
    EXPECT_LE(limiter.connections(), most);
  }
  EXPECT_EQ(limiter.authenticated(1, one, start + 2h), std::nullopt);
  EXPECT_EQ(limiter.authenticated(2, two, start + 2h), std::nullopt);
  EXPECT_EQ(limiter.accepted(20'000, "192.0.2.9", start + 2h), std::nullopt)
      << "authenticated hosts do not count";
}

// The choice must not depend on how the addresses sort.
TEST(ConnectionLimiter, breaks_ties_between_addresses_by_age) {
  for (const bool turned : {false, true}) {
    ConnectionLimiter limiter;
    const std::string first = turned ? "192.0.2.9" : "192.0.2.1";
    const std::string second = turned ? "192.0.2.1" : "192.0.2.9";
    for (int i = 0; i < static_cast<int>(ConnectionLimiter::unauthenticated_max); ++i) {
      EXPECT_EQ(limiter.accepted(10 + i, i % 2 == 0 ? first : second, start + 1s * i),
                std::nullopt);
    }
    EXPECT_EQ(limiter.accepted(99, "192.0.2.5", start + 1h), 10) << first;
  }
}

TEST(ConnectionLimiter, a_host_has_four_connections_and_the_newest_stay) {
  ConnectionLimiter limiter;
  for (int i = 0; i < 5; ++i) (void)limiter.accepted(10 + i, "192.0.2.1", start);
  EXPECT_EQ(limiter.authenticated(10, one, start), std::nullopt);
  EXPECT_EQ(limiter.authenticated(11, one, start + 1s), std::nullopt);
  EXPECT_EQ(limiter.authenticated(10, one, start + 2s), std::nullopt) << "already authenticated";
  EXPECT_EQ(limiter.authenticated(12, one, start + 3s), std::nullopt) << "one may be for images";
  EXPECT_EQ(limiter.authenticated(13, one, start + 3s), std::nullopt)
      << "each may have a stale one";
  EXPECT_EQ(limiter.authenticated(14, one, start + 4s), 11) << "it was idle longest";
  EXPECT_EQ(limiter.authenticated(11, one, start + 5s), std::nullopt)
      << "a queued message of a dropped connection";
  EXPECT_EQ(limiter.connections(), 4U);
}

TEST(ConnectionLimiter, drops_the_flooding_connection_of_a_host_first) {
  ConnectionLimiter limiter;
  for (int i = 0; i < 6; ++i) (void)limiter.accepted(10 + i, "192.0.2.1", start);
  EXPECT_EQ(limiter.authenticated(10, one, start), std::nullopt) << "the agent's main connection";
  EXPECT_EQ(limiter.authenticated(14, one, start), std::nullopt) << "the agent's image connection";
  EXPECT_EQ(limiter.authenticated(15, one, start), std::nullopt) << "a stale connection";
  EXPECT_EQ(limiter.authenticated(11, one, start + 1s), std::nullopt);
  EXPECT_FALSE(limiter.unread(11));
  EXPECT_EQ(limiter.authenticated(12, one, start + 2s), 11);
  EXPECT_FALSE(limiter.unread(12));
  EXPECT_FALSE(limiter.unread(12));
  EXPECT_FALSE(limiter.unread(10)) << "limited when the flood began";
  EXPECT_EQ(limiter.authenticated(13, one, start + 3s), 12);
}

TEST(ConnectionLimiter, drops_a_connection_after_too_many_limited_messages) {
  ConnectionLimiter limiter;
  (void)limiter.accepted(10, "192.0.2.1", start);
  (void)limiter.authenticated(10, one, start);
  for (std::uint64_t i = 1; i < ConnectionLimiter::unread_max; ++i)
    EXPECT_FALSE(limiter.unread(10)) << i;
  EXPECT_TRUE(limiter.unread(10));
  EXPECT_EQ(limiter.connections(), 0U);
  EXPECT_FALSE(limiter.unread(10)) << "a dropped connection is no longer counted";
}

TEST(ConnectionLimiter, a_reused_descriptor_is_a_new_connection) {
  ConnectionLimiter limiter;
  (void)limiter.accepted(5, "192.0.2.1", start);
  (void)limiter.authenticated(5, one, start);
  limiter.ended(5);
  (void)limiter.accepted(5, "192.0.2.9", start + 1h);
  EXPECT_EQ(limiter.overdue(start + 2h), std::vector<int>{5});
}

// A flood with a host's key over new connections cannot use up the limit of the real agent's
// connection.
TEST(ConnectionLimiter, each_connection_has_its_own_rate_limit) {
  ConnectionLimiter limiter;
  (void)limiter.accepted(10, "192.0.2.1", start);
  EXPECT_FALSE(limiter.admits(10, 100, start)) << "a connection starts with an empty bucket";
  EXPECT_FALSE(limiter.admits(99, 100, start + 1s)) << "unknown connection";
  int read_of_flood = 0;
  for (int i = 0; i < 100; ++i) {
    const ConnectionLimiter::Instant now = start + 1s + 100ms * i;
    (void)limiter.accepted(11, "192.0.2.9", now);
    for (int k = 0; k < 5000; ++k) read_of_flood += limiter.admits(11, 100, now + 1ms) ? 1 : 0;
    limiter.ended(11);
    EXPECT_TRUE(limiter.admits(10, 100, now + 2ms)) << i;
  }
  EXPECT_EQ(read_of_flood, 0) << "connecting again and again gains nothing";
}

TEST(RateLimit, admits_normal_traffic_and_limits_a_flood) {
  RateLimit rate_limit = RateLimit::for_host(start);
  for (int i = 0; i < 100'000; ++i) EXPECT_TRUE(rate_limit.admit(1000, start + 2ms * i));
  RateLimit flooded = RateLimit::for_host(start);
  int read = 0;
  for (int i = 0; i < 1'000'000; ++i) read += flooded.admit(1000, start + 1us * i) ? 1 : 0;
  EXPECT_LE(read, RateLimit::of_host.messages_burst + RateLimit::of_host.messages_per_second + 1);
  EXPECT_TRUE(flooded.admit(1000, start + 10s));
}

TEST(RateLimit, large_messages_count_by_their_bytes) {
  RateLimit rate_limit = RateLimit::for_host(start);
  int read = 0;
  for (int i = 0; i < 1000; ++i) read += rate_limit.admit(8 << 20, start) ? 1 : 0;
  EXPECT_EQ(read, 16);
  EXPECT_FALSE(rate_limit.admit(8 << 20, start + 100ms));
  EXPECT_TRUE(rate_limit.admit(8 << 20, start + 500ms));
}

TEST(RateLimit, requested_messages_are_not_limited) {
  RateLimit rate_limit = RateLimit::for_host(start);
  for (int i = 0; i < 10'000; ++i) {
    rate_limit.expect(1 << 20);
    ASSERT_TRUE(rate_limit.admit(1 << 20, start));
  }
}

}  // namespace
}  // namespace cierzo::connection_limiter_test
