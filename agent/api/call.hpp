// What a handler receives, and the adapter that parses the body for it. Main loop only.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include <memory>
#include <tuple>
#include <type_traits>
#include "agent/api/dependencies.hpp"
#include "agent/api/route.hpp"
#include "agent/proto/declarations.hpp"
#include "agent/proto/json.hpp"

namespace cierzo::api {

// Calls `step` in the WorkScope of the route, which may be null. An exception is logged, and
// answered with status 500.
void run_guarded(const Route* route, const Answer& answer, const std::function<void()>& step);
// Logs a bug in the work for the route, and returns the response with status 500.
[[nodiscard]] ApiResponse report_bug(const Route* route, const std::string& text);
// Returns the subject of the route's WorkScope.
[[nodiscard]] std::string work_name(const Route* route);

// The body of a request, as the message that its route takes.
struct ParsedBody {
  std::shared_ptr<const google::protobuf::Message> message{};  // Null if the body is invalid.
  std::string error{};
};

// One request. A handler must call `answer` or reply(), now or later. It may copy the Call for
// that, but it must not keep the Leader, whose term may end.
struct Call : Dependencies {
  ApiRequest request;
  Target target;
  Answer answer;
  ParsedBody parsed{};

  // Returns `step` as a callback that runs in run_guarded(). Use it for each later step.
  template <class Step>
  [[nodiscard]] auto guard(Step step) const {
    return [route = target.route, to = answer,
            step = std::move(step)]<class... Values>(Values&&... values) {
      run_guarded(route, to, [&] { step(std::forward<Values>(values)...); });
    };
  }
  // Answers with status 200. For a read, a large view is rendered on another thread.
  void reply(const google::protobuf::Message& view) const;
  [[nodiscard]] bool mutates() const {
    return target.route != nullptr && target.route->mutates == Mutates::yes;
  }
  // Returns whether a change must wait for pending writes, or for a plan that writes have starved.
  // Every request waits for a pending quarantine, because even the status plans, and would meet the
  // bug that has caused it.
  [[nodiscard]] bool awaits_catalog() const;
  // Answers for a helper, which then returns an empty optional so that its handler stops.
  [[nodiscard]] std::nullopt_t finish(const ApiResponse& response) const {
    answer(response);
    return std::nullopt;
  }
  // Answers with status 503 and the reason why there is no leader.
  void refuse_without_leader() const { answer(no_leader(cluster.explain_no_leader())); }
};

// The result of Route::locate.
struct InstanceHost {
  std::string instance;
  HostFacts host;
};

// Whether an empty body is an error or stands for an empty message.
enum class Body { required, optional };

// A larger body or view takes too long on the main loop.
inline constexpr std::size_t inline_bytes_max = 32 * 1024;

// Calls `then` with a call that has `parsed`, unless its handler parses the body itself.
void parse_body(Call call, std::function<void(Call)> then);

// Returns the message that the route takes. On an error it answers the call with status 400.
template <class Request>
[[nodiscard]] std::optional<Request> read_body(const Call& call, Body body = Body::required) {
  if (call.request.body.empty() && body == Body::optional) return Request();
  if (call.parsed.message) return dynamic_cast<const Request&>(*call.parsed.message);
  return call.finish(usage("invalid request body: " + call.parsed.error));
}

// Calls `then` with the leader of `term`, or else refuses the call. A call that mutates first waits
// for the catalog, and is refused once `give_up` has passed. (rule 10: leader lease check)
void resume_on_leader(const Call& call, std::optional<Term> term, Time give_up,
                      std::function<void(Leader&)> then);

// Returns a step for the main loop that calls resume_on_leader() with the present term. The catalog
// may have changed by the time of `then`.
[[nodiscard]] std::function<void()> on_same_leader(const Call& call, Time give_up,
                                                   std::function<void(Leader&)> then);

// A handler has three ways to leave the main loop. Each calls `work` on another thread, and then
// `then` on the main loop. `work` may use only what it owns. Work whose cost the client controls
// needs a process instead; see decide_in_child().

// For pure work that the response needs; see Executor::compute(). A failure answers the call, and
// `then` is not called.
void compute_required(const Call& call, Lane lane, std::function<void()> work,
                      std::function<void()> then);
// For pure work that the response can do without. `then` learns whether the work has succeeded, and
// a failure suspends only this part of the route.
void compute_optional(const Call& call, Lane lane, std::function<void()> work,
                      std::function<void(bool)> then);
// For work that waits for files or for a child process. An exception or a timeout answers the call,
// and `then` is not called. A handler that reports such failures itself uses offload() instead.
void run_blocking(const Call& call, const Strand& strand, std::function<void()> work,
                  std::function<void()> then);

// Short forms for work whose result is the response.

// Answers with the result of `make`, which runs in compute_required().
void answer_computed(const Call& call, Lane lane, std::function<ApiResponse()> make);
// Like answer_computed(), but refuses the call if the term has ended meanwhile.
void answer_computed_as_leader(const Call& call, Lane lane, Time give_up,
                               std::function<std::string()> make_json);
// Answers with the result of `make_json`, which reads the type directories in run_blocking().
void answer_from_files(const Call& call, std::function<std::string()> make_json);

// Returns status 429, for work that has not begun or ended in time.
[[nodiscard]] ApiResponse too_busy();
// The time limit of work that leaves the main loop. A forwarded change must begin before its sender
// gives up. (rule 10: leader lease check)
inline constexpr Duration planning_limit = std::chrono::seconds(7);

// Returns true if the body is empty or has no fields. Otherwise it answers with status 400.
[[nodiscard]] bool read_empty_body(const Call& call);

// The four forms of a handler: with or without the leader, and with or without a body.
inline void invoke_handler(void (*handler)(const Call&), const Call& call, Leader*, Body) {
  if (read_empty_body(call)) handler(call);
}
inline void invoke_handler(void (*handler)(const Call&, Leader&), const Call& call, Leader* leader,
                           Body) {
  if (leader == nullptr) return call.refuse_without_leader();
  if (read_empty_body(call)) handler(call, *leader);
}
template <class Request>
void invoke_handler(void (*handler)(const Call&, const Request&), const Call& call, Leader*,
                    Body body) {
  if (const auto request = read_body<Request>(call, body)) handler(call, *request);
}
template <class Request>
void invoke_handler(void (*handler)(const Call&, Leader&, const Request&), const Call& call,
                    Leader* leader, Body body) {
  if (leader == nullptr) return call.refuse_without_leader();
  if (const auto request = read_body<Request>(call, body)) handler(call, *leader, *request);
}

template <class Type>
constexpr BodyType body_type() {
  if constexpr (requires { Type::media_type; }) {
    return {nullptr, Type::media_type};
  } else {
    return {[]() -> const google::protobuf::Message& { return Type::default_instance(); }};
  }
}

// Returns the type of the body that a handler of one of these forms takes.
template <class... Parameters>
constexpr BodyType request_type(void (*)(Parameters...)) {
  using Last =
      std::decay_t<std::tuple_element_t<sizeof...(Parameters) - 1, std::tuple<Parameters...>>>;
  if constexpr (std::is_same_v<Last, Call> || std::is_same_v<Last, Leader>) {
    return {};
  } else {
    return body_type<Last>();
  }
}

template <auto handler, Body body>
void run_adapted(const Call& call, Leader* leader) {
  invoke_handler(handler, call, leader, body);
}

// The Route::handler for a handler of any of these forms.
template <auto handler, class Response, Body body = Body::required>
inline constexpr RouteHandler adapt{run_adapted<handler, body>, request_type(handler),
                                    body_type<Response>()};

// The Route::handler for a handler that takes the body as it was sent.
template <auto handler, class Request, class Response>
inline constexpr RouteHandler unparsed{handler, body_type<Request>(), body_type<Response>(), true};

}  // namespace cierzo::api
