// What all requests on a host share, so that a bug or a flood in one route harms no other. Main
// loop only.
#pragma once

#include <list>
#include <map>
#include <optional>
#include <string>

#include "agent/proto/request.hpp"
#include "resources/common/executor.hpp"

namespace cierzo::api {

class Containment {
 public:
  // `work` is a Route::name(), or names a part that the route can do without.
  void suspend(const std::string& work, Time until);
  // The same for a time that doubles with each failure, because each one leaks a thread.
  void back_off(const std::string& work, Time now);
  // Returns the response for suspended work.
  [[nodiscard]] std::optional<ApiResponse> refuse_if_suspended(const std::string& work,
                                                               Time now) const;

  // A request of decide_in_child().
  struct Turn {
    std::string user;
    std::function<void()> begin;
  };
  // Returns the requests in their order. The first one has begun.
  [[nodiscard]] std::list<Turn>& queue(Lane lane) { return queues_[lane]; }
  // Adds a request. Users take turns, so that many requests of one delay no other user for long.
  void enqueue(Lane lane, Turn turn);

 private:
  struct Suspension {
    Time until{};
    Duration backoff{};
  };
  std::map<std::string, Suspension> suspensions_;
  std::map<Lane, std::list<Turn>> queues_;
};

}  // namespace cierzo::api
