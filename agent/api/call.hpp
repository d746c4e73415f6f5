// What a handler receives, and the adapter that parses the body for it. Main loop only.
#pragma once

#include <optional>
#include <string>
#include <type_traits>
#include <utility>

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

// Parses the body as a message or as Declarations. On an error it answers the call with status 400.
template <class Request>
[[nodiscard]] std::optional<Request> read_body(const Call& call, Body body = Body::required) {
  const std::string& text = call.request.body;
  if (text.empty() && body == Body::optional) return Request();
  auto parsed = [&text] {
    if constexpr (std::is_same_v<Request, Declarations>) {
      return read_declarations(text);
    } else {
      return from_json<Request>(text, UnknownFields::refuse);
    }
  }();
  if (auto* request = std::get_if<Request>(&parsed)) return std::move(*request);
  call.answer(usage("invalid request body: " + std::get<JsonError>(parsed).text));
  return std::nullopt;
}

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

// Makes a Route::handler from a handler of any of these forms.
template <auto handler, Body body = Body::required>
void adapt(const Call& call, Leader* leader) {
  invoke_handler(handler, call, leader, body);
}

}  // namespace cierzo::api
