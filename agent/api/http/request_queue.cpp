#include "agent/api/http/request_queue.hpp"

#include <algorithm>

namespace cierzo::api {

void RequestQueue::push(PendingRequest pending) {
  const Identity& client = pending.request.identity;
  auto own = std::ranges::find_if(users_, [&client](const auto& requests) {
    const Identity& other = requests.front().request.identity;
    return other.user == client.user && other.role == client.role;
  });
  if (own == users_.end()) own = users_.emplace(own);
  const auto from_address = std::ranges::count_if(*own, [&client](const PendingRequest& one) {
    return one.request.identity.source == client.source;
  });
  if (own->size() >= (client.role == Role::seat ? seat_requests_max : user_requests_max) ||
      static_cast<std::size_t>(from_address) >= address_requests_max) {
    return pending.answer(failure(429, "too many requests are waiting; nothing was changed",
                                  "try again in a moment"));
  }
  own->push_back(std::move(pending));
}

PendingRequest RequestQueue::pop() {
  PendingRequest next = std::move(users_.front().front());
  users_.front().pop_front();
  users_.splice(users_.end(), users_, users_.begin());
  if (users_.back().empty()) users_.pop_back();
  return next;
}

}  // namespace cierzo::api
