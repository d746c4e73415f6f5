#include "agent/api/call.hpp"

#include "agent/proto/api.pb.h"

namespace cierzo::api {

std::string_view BodyType::name() const {
  return prototype != nullptr ? std::string_view(prototype().GetDescriptor()->name()) : media_type;
}

bool read_empty_body(const Call& call) {
  return read_body<EmptyRequest>(call, Body::optional).has_value();
}

void compute_aside(const Call& call, Leader&, Lane lane, Time give_up, std::function<void()> work,
                   std::function<void(Leader&)> then) {
  call.executor.compute(
      lane, give_up - call.executor.now(), std::move(work),
      [&cluster = call.cluster, term = call.cluster.leader_term(), answer = call.answer,
       then = std::move(then)](const std::optional<InternalError>& error) {
        Leader* still = cluster.active_leader();
        if (still == nullptr || cluster.leader_term() != term)
          return answer(no_leader("the leader has changed; nothing was changed"));
        if (!error) return then(*still);
        if (error->cause != InternalError::Cause::busy)
          return answer(failure(500, "internal error: " + error->text, "report this bug"));
        answer(failure(429, "the leader did not finish planning in time; nothing was changed",
                       "try again, with fewer instances at once"));
      });
}

void reply_aside(const Call& call, Leader& leader, Lane lane, Time give_up,
                 std::function<std::string()> make_json) {
  const auto response = std::make_shared<ApiResponse>();
  compute_aside(
      call, leader, lane, give_up,
      [response, make = std::move(make_json)] { response->body = make(); },
      [response, answer = call.answer](Leader&) { answer(std::move(*response)); });
}

}  // namespace cierzo::api
