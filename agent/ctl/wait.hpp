// Polls the agent until the cluster has reached a state, and prints the progress.
#pragma once

#include <chrono>
#include <optional>
#include <ostream>
#include <set>
#include <string>

#include "agent/convergence/progress.hpp"
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/subcommand.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

using convergence::Goals;
using convergence::Progress;

// The longest time that one of several repeated requests may take.
inline constexpr Duration poll_timeout_max = std::chrono::seconds(10);

// The options of a subcommand that changes something and then waits for the result.
struct WaitOptions {
  bool no_wait = false;
  std::chrono::seconds timeout{600};  // Zero waits forever.
  bool needs_replicas = true;         // See Progress.
};

[[nodiscard]] Option no_wait_option(WaitOptions& options);
[[nodiscard]] Option timeout_option(WaitOptions& options);

struct ResourceOptions : WaitOptions {
  std::string name;
};

// While one exists, Ctrl-C prints a line to standard error before it ends the process. The line
// says that the cluster goes on with the work. Only one may exist at a time.
class InterruptionNote {
 public:
  explicit InterruptionNote(const std::string& line);
  ~InterruptionNote();
  InterruptionNote(const InterruptionNote&) = delete;
  InterruptionNote& operator=(const InterruptionNote&) = delete;

 private:
  void (*former_handler_)(int) = nullptr;
};

// The state of a polling loop with a timeout:
//
//     Waiting waiting(context, options.timeout);
//     do {
//       const auto answer = waiting.ask<View>("GET", ...);
//       ...
//     } while (waiting.again());
class Waiting {
 public:
  // A `limit` of zero waits forever.
  Waiting(const Context& context, Duration limit)
      : context_(context), out_(context.messages()), limit_(limit) {}
  ~Waiting() { clear(); }
  Waiting(const Waiting&) = delete;
  Waiting& operator=(const Waiting&) = delete;

  // Sends a request. Its deadline is the remaining time, but between 1 s and 10 s.
  template <class View>
  [[nodiscard]] std::variant<View, Refusal> ask(const std::string& method,
                                                const std::string& target,
                                                const std::string& body = {}) const {
    return ask_view<View>(context_, method, target, body, poll_deadline());
  }

  // The same, but reports a failure as the reason to wait, and then returns nothing.
  template <class View>
  [[nodiscard]] std::optional<View> poll(const std::string& method, const std::string& target,
                                         const std::string& body = {}) {
    auto answer = ask<View>(method, target, body);
    if (auto* view = std::get_if<View>(&answer)) return std::move(*view);
    report_problem(std::get<Refusal>(answer).message + "; waiting");
    return std::nullopt;
  }

  // Prints a line with the elapsed seconds to Context::messages().
  void print_line(const std::string& text);
  // Prints a status line that the next output replaces. Does nothing without a terminal.
  void overwrite(const std::string& text);
  void clear();  // Removes that line.
  // Prints why there is no progress, unless it repeats the last text. An empty text resets it.
  void report_problem(const std::string& text);

  [[nodiscard]] Duration elapsed() const { return std::chrono::steady_clock::now() - begin_; }
  // Sleeps until the next poll. Returns false if the time is over.
  [[nodiscard]] bool again();

 private:
  [[nodiscard]] Duration poll_deadline() const;

  const Context& context_;
  std::ostream& out_;
  const Duration limit_;
  const std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
  std::string last_problem_;
  bool overwritten_ = false;
};

// Repeats an idempotent request for up to `limit`, while it fails with one of the `transient` exit
// codes. Throws the last Refusal, unless that would invite a retry although an earlier attempt may
// have taken effect. The last attempt gets the full deadline too: an agent holds a request while it
// waits for a leader, and giving up before its refusal would leave the outcome unknown.
template <class View>
View ask_with_retries(const Context& context, Duration limit, const std::set<int>& transient,
                      const std::string& method, const std::string& target,
                      const std::string& body = {}) {
  std::optional<Refusal> uncertain;
  for (Waiting waiting(context, limit);;) {
    auto answer = ask_view<View>(context, method, target, body, poll_timeout_max);
    const auto* refusal = std::get_if<Refusal>(&answer);
    if (!refusal) return value_or_throw(std::move(answer));
    if (refusal->exit == exit_outcome_unknown) uncertain = *refusal;
    if (transient.contains(refusal->exit)) {
      waiting.report_problem(refusal->message + "; waiting");
      if (waiting.again()) continue;
    }
    throw uncertain && refusal->code().is_retryable ? *uncertain : *refusal;
  }
}

// Posts the request again for up to `limit`, while the leader answers that it is busy and has done
// nothing. Returns the last answer.
template <class View>
auto post_while_busy(const Context& context, Duration limit, const std::string& target,
                     const std::string& body) {
  for (Waiting waiting(context, limit);;) {
    auto answer = ask_view<View>(context, "POST", target, body);
    const auto* refusal = std::get_if<Refusal>(&answer);
    if (!refusal || refusal->exit != exit_busy) return answer;
    waiting.report_problem(refusal->message + "; waiting");
    if (!waiting.again()) return answer;
  }
}

// Like api_post(), but repeats the request through an election, while the leader is busy, and if
// its outcome is unknown.
template <class View>
View post_idempotent(const Context& context, const std::string& target,
                     const google::protobuf::Message& request) {
  return ask_with_retries<View>(context, answer_deadline,
                                {exit_no_leader, exit_busy, exit_outcome_unknown}, "POST", target,
                                api::to_request_json(request));
}

// Prints the progress until its goals are reached, it has failed, or the timeout expires.
[[nodiscard]] api::ApplyOutcome::Value await_goals(Context& context, const WaitOptions& options,
                                                   Progress& progress);

// Prints the stored changes unless they were already `shown`. Unless --no-wait is given, it then
// waits until every goal is reached, the timeout expires or a resource has failed permanently. It
// also waits through leader changes and restarts of the agent. Returns the exit code.
int finish_change(Context& context, const WaitOptions& options, api::ApplyAnswer answer,
                  const Goals& goals, bool shown = false);

// Sends a request to the path of a resource plus `suffix`, and calls finish_change().
int change_resource(Context& context, const ResourceOptions& options, const std::string& method,
                    const std::string& suffix, Ensure goal);

}  // namespace cierzo::ctl
