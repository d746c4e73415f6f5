// The TCP requests that wait for the main loop. Users take turns, and all strangers share one turn,
// so that a flood of logins or one busy student delays the others by little. The addresses of one
// user take turns too. Pure.
#pragma once
#include <deque>
#include <list>

#include "agent/proto/request.hpp"

namespace cierzo::api {

// The most requests that wait for one user. A class that logs in at once must fit.
inline constexpr std::size_t user_requests_max = 128, seat_requests_max = 8;
// The most bytes of their bodies.
inline constexpr std::size_t user_body_bytes_max = 32 * 1024 * 1024;

struct PendingRequest {
  ApiRequest request;
  Answer answer;
};

class RequestQueue {
 public:
  // Beyond the limit, the newest request of the user's busiest address gets status 429.
  void push(PendingRequest pending);
  // The queue must not be empty.
  [[nodiscard]] PendingRequest pop();
  [[nodiscard]] bool empty() const { return users_.empty(); }

 private:
  // Both lists are in the order of their turns, and have no entry without a request.
  struct Address {
    std::string key;
    std::deque<PendingRequest> requests{};
  };
  struct User {
    std::string key;
    std::list<Address> addresses{};
    std::size_t count = 0, body_bytes = 0;
  };
  std::list<User> users_;
};

}  // namespace cierzo::api
