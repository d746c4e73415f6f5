// Sends requests to the agent on the control socket, and prints their results and failures.
#pragma once

#include <algorithm>
#include <ostream>
#include <string>
#include <variant>

#include "agent/ctl/context.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/proto/request.hpp"

namespace cierzo::ctl {

// A failure of a subcommand, for fail().
struct Refusal {
  int exit = exit_failed;
  std::string message{};               // One line that names the object and its state.
  std::string next{};                  // What to do about it, as a command where possible.
  std::vector<std::string> details{};  // The individual errors, if there are several.
};

// Converts the error response of an agent.
[[nodiscard]] Refusal to_refusal(int exit, const api::ErrorView& error);

// Long enough to forward a request to the leader and for a quorum to store a change.
inline constexpr Duration answer_deadline = std::chrono::seconds(30);

// Returns the body of a 200 response. Any other outcome is a Refusal with the matching exit code.
[[nodiscard]] std::variant<std::string, Refusal> ask_text(const Context& context,
                                                          const std::string& method,
                                                          const std::string& target,
                                                          const std::string& body,
                                                          Duration deadline);

template <class View>
[[nodiscard]] std::variant<View, Refusal> ask_view(const Context& context,
                                                   const std::string& method,
                                                   const std::string& target,
                                                   const std::string& body = {},
                                                   Duration deadline = answer_deadline) {
  auto text = ask_text(context, method, target, body, deadline);
  if (auto* refusal = std::get_if<Refusal>(&text)) return std::move(*refusal);
  auto view = api::from_json<View>(std::get<std::string>(text));
  if (auto* good = std::get_if<View>(&view)) return std::move(*good);
  return Refusal{exit_failed,
                 "the agent's answer is not understood: " + std::get<api::JsonError>(view).text,
                 "compare the versions with: agentctl version"};
}

// Prints the details, "SUBCOMMAND failed: ..." and the next step to stderr. With --output json or
// yaml it also prints them to stdout as an object. Returns the exit code.
int fail(Context& context, const Refusal& refusal);

// Prints `view` to stdout as JSON or YAML, or `text` for the other output formats.
void print(Context& context, const google::protobuf::Message& view, const std::string& text);

// Prints an answer with `format`, or reports the refusal. Returns the exit code.
template <class View>
int print_answer(Context& context, const std::variant<View, Refusal>& answer,
                 std::string (*format)(const View&)) {
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(context, *refusal);
  const View& view = std::get<View>(answer);
  print(context, view, format(view));
  return exit_done;
}

// Removes the rows of a repeated field for which `predicate` is true.
template <class Rows, class Predicate>
void erase_rows(Rows& rows, Predicate predicate) {
  rows.erase(std::remove_if(rows.begin(), rows.end(), predicate), rows.end());
}

// Quotes an argument for the shell if it contains special characters.
[[nodiscard]] std::string quote_argument(const std::string& text);

// Asks a yes-or-no question. Only "y" and "yes" confirm.
[[nodiscard]] bool ask_confirmation(Context& context, const std::string& question);

// Percent-encodes a name: "my%20web".
[[nodiscard]] std::string encode_path_segment(const std::string& name);
// Returns the API path of a resource: "/v1/resources/my%20web".
[[nodiscard]] std::string resource_path(const std::string& name);

}  // namespace cierzo::ctl
