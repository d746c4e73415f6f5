#include "agent/api/containment.hpp"

#include <algorithm>

#include "resources/common/text.hpp"

namespace cierzo::api {
namespace {

constexpr Duration suspension_min = std::chrono::seconds(10),
                   suspension_max = std::chrono::minutes(30);

}  // namespace

void Containment::suspend(const std::string& work, Time until) {
  Time& end = suspensions_[work].until;
  end = std::max(end, until);
}

void Containment::back_off(const std::string& work, Time now) {
  Suspension& last = suspensions_[work];
  if (now < last.until) return;  // The work was already queued at the last failure.
  if (now > last.until + suspension_max) last.backoff = {};
  last.backoff = std::clamp(2 * last.backoff, suspension_min, suspension_max);
  last.until = now + last.backoff;
}

std::optional<ApiResponse> Containment::refuse_if_suspended(const std::string& work,
                                                            Time now) const {
  const auto found = suspensions_.find(work);
  if (found == suspensions_.end() || found->second.until <= now) return std::nullopt;
  const Duration left = std::chrono::ceil<std::chrono::seconds>(found->second.until - now);
  return failure(
      500, work + " is suspended after an internal error; nothing was changed",
      "try again in " + format_duration(left) + ", and report this bug with the log of agentd");
}

void Containment::enqueue(Lane lane, Turn turn) {
  std::list<Turn>& queue = queues_[lane];
  const auto round = std::ranges::count(queue, turn.user, &Turn::user);
  std::map<std::string, std::ptrdiff_t> earlier;
  auto place = queue.begin();
  for (auto waiting = queue.begin(); waiting != queue.end(); ++waiting) {
    if (earlier[waiting->user]++ <= round) place = std::next(waiting);
  }
  queue.insert(place, std::move(turn));
}

}  // namespace cierzo::api
