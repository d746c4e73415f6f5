// What a handler receives, and the adapter that parses the body for it. Main loop only.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include <tuple>
#include <type_traits>
#include "agent/api/dependencies.hpp"
#include "agent/api/route.hpp"
#include "agent/proto/declarations.hpp"
#include "agent/proto/json.hpp"

namespace cierzo::api {

// One request. A handler must call `answer` or reply(), now or later. It may copy the Call for
// that, but it must not keep the Leader, whose term may end.
struct Call : Dependencies {
  ApiRequest request;
  Target target;
  Answer answer;

  // Answers with status 200.
  void reply(const google::protobuf::Message& view) const { answer({200, to_json(view)}); }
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

// Parses the body as a message. On an error it answers the call with status 400.
template <class Request>
[[nodiscard]] std::optional<Request> read_body(const Call& call, Body body = Body::required) {
  const std::string& text = call.request.body;
  if (text.empty() && body == Body::optional) return Request();
  auto parsed = from_json<Request>(text, UnknownFields::refuse);
  if (auto* request = std::get_if<Request>(&parsed)) return std::move(*request);
  return call.finish(usage("invalid request body: " + std::get<JsonError>(parsed).text));
}

// Calls `work`, and then `then` on the main loop, with the leader if its term has lasted. The call
// is refused if it has not, or if `give_up` passes first. `work` runs on another thread, so it
// may use only what it owns; see Executor::compute(). Its failure answers the call with status 500.
void compute_aside(const Call& call, Leader& leader, Lane lane, Time give_up,
                   std::function<void()> work, std::function<void(Leader&)> then);
// The same for work that makes the JSON of the response.
void reply_aside(const Call& call, Leader& leader, Lane lane, Time give_up,
                 std::function<std::string()> make_json);
// The time for such work. A forwarded change must begin before its sender gives up. (rule 10)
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
