// A token bucket that limits the traffic read from one peer. An agent sends tens of messages a
// second, and megabytes only to transfer the catalog. Traffic beyond the limit comes from a broken
// or hostile peer and is not decoded, so that it cannot delay other peers.
//
// Each host has one bucket, however often it connects. Each connection also has a small one, so an
// agent gets through even if an attacker floods with its key over another connection.
#pragma once
#include <algorithm>
#include <chrono>
#include <cstddef>

namespace cierzo {

class RateLimit {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  struct Rates {
    double messages_per_second, messages_burst, bytes_per_second, bytes_burst;
  };
  static constexpr double mib = 1024.0 * 1024;
  static constexpr Rates of_host{1000, 4000, 32 * mib, 128 * mib};
  static constexpr Rates of_connection{200, 200, mib, 8 * mib};

  // A host starts with a full bucket. A connection starts empty, so that reconnecting gains
  // nothing.
  [[nodiscard]] static RateLimit for_host(Instant now) {
    return {now, of_host, of_host.messages_burst, of_host.bytes_burst};
  }
  [[nodiscard]] static RateLimit for_connection(Instant now) { return {now, of_connection, 0, 0}; }

  // Returns false if the message exceeds the limit. A rejected message takes no tokens.
  [[nodiscard]] bool admit(std::size_t bytes, Instant now) {
    const double seconds = std::chrono::duration<double>(now - filled_).count();
    filled_ = now;
    messages_ = std::min(rates_.messages_burst, messages_ + seconds * rates_.messages_per_second);
    bytes_ = std::min(rates_.bytes_burst, bytes_ + seconds * rates_.bytes_per_second);
    const auto size = static_cast<double>(bytes);
    if (messages_ < 1 || bytes_ < size) return false;
    messages_ -= 1;
    bytes_ -= size;
    return true;
  }

  // Adds the tokens for one message that this host has asked for.
  void expect(std::size_t bytes) {
    messages_ += 1;
    bytes_ += static_cast<double>(bytes);
  }

 private:
  RateLimit(Instant now, const Rates& rates, double messages, double bytes)
      : rates_(rates), filled_(now), messages_(messages), bytes_(bytes) {}

  Rates rates_;
  Instant filled_;
  double messages_, bytes_;
};

}  // namespace cierzo
