// Limits the guessing of the passwords of accounts. Pure.
#pragma once
#include <deque>
#include <string>

#include "resources/common/ids.hpp"

namespace cierzo::login {

inline constexpr Duration attempt_window = std::chrono::minutes(5);
// The most failures within that window. One address cannot use up the limit of a user, so it
// cannot lock that user out of other addresses. An IPv6 address counts as its /64 network.
inline constexpr std::size_t user_and_address_attempts_max = 5, address_attempts_max = 20,
                             user_attempts_max = 25, all_attempts_max = 2000;

class AttemptLimiter {
 public:
  // Returns how long the client must wait, or zero if the attempt may begin. The attempt then
  // counts as a failure at once, so that parallel attempts cannot exceed a limit.
  [[nodiscard]] Duration begin(const std::string& user, const std::string& address, Time now);
  // Forgets the failures of this user from this address, after a successful login.
  void forgive(const std::string& user, const std::string& address);

 private:
  struct Attempt {
    std::string user, network;
    Time at;
  };
  std::deque<Attempt> attempts_;  // The oldest is first.
};

}  // namespace cierzo::login
