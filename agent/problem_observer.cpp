#include "agent/problem_observer.hpp"

#include "agent/api/route_table.hpp"
#include "agent/problems/problems.hpp"

namespace cierzo {

void observe_problems(const api::Dependencies& dependencies,
                      const std::function<void(const notify::Observation*)>& done) {
  Leader* leader = dependencies.cluster.active_leader();
  if (leader == nullptr) return done(nullptr);
  const api::Call call{dependencies, {}, {}, [done](const api::ApiResponse&) { done(nullptr); }};
  const auto observation = std::make_shared<notify::Observation>();
  api::collect_status(
      call, *leader, api::LossForecasts::for_problems,
      [observation](const api::StatusView& view) { *observation = problems::observe(view); },
      [observation, done] { done(observation.get()); });
}

}  // namespace cierzo
