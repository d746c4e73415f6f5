#include "agent/api/call.hpp"

#include "agent/api/containment.hpp"
#include "agent/proto/api.pb.h"
#include "agent/runtime/log.hpp"

namespace cierzo::api {
namespace {

constexpr Duration catalog_poll_interval = std::chrono::milliseconds(20);
constexpr int request_elements_max = 10'000;  // Handlers walk these lists on the main loop.

std::function<void()> in_handler_scope(const Route* route, std::function<void()> work) {
  return [name = work_name(route), work = std::move(work)] {
    const WorkScope scope(WorkKind::handler, name);
    work();
  };
}

bool has_leaked(const InternalError& error) { return error.cause == InternalError::Cause::limit; }

ParsedBody parse_as(const BodyType& type, const std::string& json) {
  if (json.empty()) return {nullptr, "it is empty"};
  const std::shared_ptr<google::protobuf::Message> message(
      type.prototype != nullptr ? type.prototype().New() : new EmptyRequest);
  if (auto error = parse_json(json, *message, UnknownFields::refuse))
    return {nullptr, std::move(error->text)};
  if (count_elements(*message) > request_elements_max) return {nullptr, "too many elements"};
  return {message};
}

// A body is refused, because a `dry_run` in it would otherwise be ignored.
ParsedBody parse_from_target(const Call& call) {
  if (!call.request.body.empty()) return {nullptr, "this request takes query parameters instead"};
  const std::shared_ptr<google::protobuf::Message> message(
      call.target.route->handler.request.prototype().New());
  for (const auto& [field, text] : call.target.fields) set_texts(*message, field, {text});
  return {message};
}

}  // namespace

std::string_view BodyType::name() const {
  return prototype != nullptr ? std::string_view(prototype().GetDescriptor()->name()) : media_type;
}

bool read_empty_body(const Call& call) {
  return read_body<EmptyRequest>(call, Body::optional).has_value();
}

std::string work_name(const Route* route) {
  return route != nullptr ? route->name() : "the search for problems";
}

ApiResponse report_bug(const Route* route, const std::string& text) {
  const std::string error = "internal error in " + work_name(route) + ": " + text;
  log::error(error);
  const bool mutates = route != nullptr && route->mutates == Mutates::yes;
  return failure(500, error,
                 std::string(mutates ? "check whether the change was made, and " : "") +
                     "report this bug with the log of agentd");
}

ApiResponse too_busy() {
  return failure(429, "the agent is busy with other requests; nothing was changed", "try again");
}

void run_guarded(const Route* route, const Answer& answer, const std::function<void()>& step) {
  if (const auto error = catch_internal_error(in_handler_scope(route, [&step] { step(); })))
    answer(report_bug(route, error->text));
}

bool Call::awaits_catalog() const {
  const Leader* leader = cluster.active_leader();
  if (leader != nullptr && leader->is_storing_quarantine()) return true;
  return mutates() &&
         (catalog.is_writing() || (leader != nullptr && leader->are_writes_blocking_plans()));
}

void Call::reply(const google::protobuf::Message& view) const {
  if (mutates() || view.ByteSizeLong() <= inline_bytes_max) return answer({200, to_json(view)});
  const std::shared_ptr<google::protobuf::Message> copy(view.New());
  copy->CopyFrom(view);
  answer_computed(*this, target.route->role > Role::reader ? Lane::change : Lane::status, [copy] {
    return ApiResponse{200, to_json(*copy)};
  });
}

void parse_body(Call call, std::function<void(Call)> then) {
  const RouteHandler& handler = call.target.route->handler;
  if (handler.parses_body) return then(std::move(call));
  if (call.target.route->has_request_in_target()) {
    call.parsed = parse_from_target(call);
    return then(std::move(call));
  }
  if (call.request.body.size() <= inline_bytes_max) {
    call.parsed = parse_as(handler.request, call.request.body);
    return then(std::move(call));
  }
  const auto parsed = std::make_shared<ParsedBody>();
  compute_required(
      call, call.mutates() ? Lane::change : Lane::preview,
      [parsed, type = handler.request, body = call.request.body] {
        *parsed = parse_as(type, body);
      },
      [parsed, call, then = std::move(then)]() mutable {
        call.parsed = std::move(*parsed);
        then(std::move(call));
      });
}

void resume_on_leader(const Call& call, std::optional<Term> term, Time give_up,
                      std::function<void(Leader&)> then) {
  Leader* leader = call.cluster.active_leader();
  if (leader == nullptr || call.cluster.leader_term() != term)
    return call.answer(no_leader("the leader has changed; nothing was changed"));
  if (call.mutates() && call.executor.now() >= give_up) return call.answer(too_busy());
  if (!call.awaits_catalog()) return then(*leader);
  call.executor.after(catalog_poll_interval,
                      call.guard([=] { resume_on_leader(call, term, give_up, then); }));
}

std::function<void()> on_same_leader(const Call& call, Time give_up,
                                     std::function<void(Leader&)> then) {
  return [call, term = call.cluster.leader_term(), give_up, then = std::move(then)] {
    resume_on_leader(call, term, give_up, then);
  };
}

// The work always gets the whole limit. With only the rest of its request's time, sound work would
// be taken for an endless loop.
void compute_required(const Call& call, Lane lane, std::function<void()> work,
                      std::function<void()> then) {
  const Route* route = call.target.route;
  if (auto refusal = call.containment->refuse_if_suspended(work_name(route), call.executor.now()))
    return call.answer(*refusal);
  call.executor.compute(lane, planning_limit, in_handler_scope(route, std::move(work)),
                        [route, deps = Dependencies(call), answer = call.answer,
                         then = std::move(then)](const std::optional<InternalError>& error) {
                          if (!error) return run_guarded(route, answer, then);
                          if (error->cause == InternalError::Cause::busy) return answer(too_busy());
                          // A leader quarantines a resource that is to blame, and the route must
                          // then say so.
                          if (has_leaked(*error) &&
                              (error->kind == WorkKind::handler || !deps.cluster.active_leader()))
                            deps.containment->back_off(work_name(route), deps.executor.now());
                          answer(report_bug(route, error->text));
                        });
}

void compute_optional(const Call& call, Lane lane, std::function<void()> work,
                      std::function<void(bool)> then) {
  const std::string part = "a part of " + work_name(call.target.route);
  if (call.containment->refuse_if_suspended(part, call.executor.now())) return then(false);
  call.executor.compute(
      lane, planning_limit, in_handler_scope(call.target.route, std::move(work)),
      call.guard([call, part, then = std::move(then)](const std::optional<InternalError>& error) {
        if (error && error->cause != InternalError::Cause::busy)
          log::error("internal error in " + part + ": " + error->text);
        if (error && has_leaked(*error)) call.containment->back_off(part, call.executor.now());
        then(!error);
      }));
}

void run_blocking(const Call& call, const Strand& strand, std::function<void()> work,
                  std::function<void()> then) {
  call.executor.offload(
      strand, planning_limit, std::move(work),
      call.guard(
          [route = call.target.route, answer = call.answer, then = std::move(then)](CallEnd end) {
            if (end == CallEnd::returned) return then();
            answer(end == CallEnd::threw ? report_bug(route, "an exception") : too_busy());
          }));
}

void answer_computed(const Call& call, Lane lane, std::function<ApiResponse()> make) {
  const auto response = std::make_shared<ApiResponse>();
  compute_required(
      call, lane, [response, make = std::move(make)] { *response = make(); },
      [response, answer = call.answer] { answer(std::move(*response)); });
}

void answer_computed_as_leader(const Call& call, Lane lane, Time give_up,
                               std::function<std::string()> make_json) {
  const auto json = std::make_shared<std::string>();
  compute_required(
      call, lane, [json, make = std::move(make_json)] { *json = make(); },
      on_same_leader(call, give_up, [json, answer = call.answer](Leader&) {
        answer({200, std::move(*json)});
      }));
}

void answer_from_files(const Call& call, std::function<std::string()> make_json) {
  const auto json = std::make_shared<std::string>();
  run_blocking(
      call, {Pool::parser, "type directories"},
      in_handler_scope(call.target.route, [json, make = std::move(make_json)] { *json = make(); }),
      [json, answer = call.answer] {
        answer({200, std::move(*json)});
      });
}

}  // namespace cierzo::api
