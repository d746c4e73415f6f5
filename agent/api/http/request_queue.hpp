// The TCP requests that wait for the main loop. Users take turns, and all strangers share one turn,
// so that a flood of logins or one busy student delays the others by little. Pure.
#pragma once
#include <deque>
#include <list>

#include "agent/proto/request.hpp"

namespace cierzo::api {

// The most requests that wait for one user, and for one user at one address. A class that logs in
// from one address must fit.
inline constexpr std::size_t user_requests_max = 192, address_requests_max = 96;
inline constexpr std::size_t seat_requests_max = 8;

struct PendingRequest {
  ApiRequest request;
  Answer answer;
};

class RequestQueue {
 public:
  // Answers the request with status 429 if it exceeds a limit.
  void push(PendingRequest pending);
  // The queue must not be empty.
  [[nodiscard]] PendingRequest pop();
  [[nodiscard]] bool empty() const { return users_.empty(); }

 private:
  std::list<std::deque<PendingRequest>> users_;  // In the order of their turns. None is empty.
};

}  // namespace cierzo::api
