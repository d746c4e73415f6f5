// Waiting for the site: how every verb does it; and for resources to be as declared, with progress.
#pragma once

#include <chrono>
#include <ostream>
#include <string>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/progress.hpp"
#include "agent/ctl/subcommand.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

// The options of a subcommand that changes something and then waits for the result.
struct WaitOptions {
  bool no_wait = false;
  std::chrono::seconds timeout{600};  // Zero waits forever.
};

[[nodiscard]] Option no_wait_option(WaitOptions& options);
[[nodiscard]] Option timeout_option(WaitOptions& options);

struct ResourceOptions : WaitOptions {
  std::string name;
};

// Declares the argument NAME, --no-wait and --timeout.
[[nodiscard]] std::vector<Option> declare_resource_options(ResourceOptions& options);

// A verb asks, says what is new, and does it again; until it has what it waits for, or the time is
// over:
//
//     Waiting waiting(options, terminal, options.timeout);
//     do {
//       const auto answer = waiting.ask<View>("GET", ...);
//       ...
//     } while (waiting.again());
class Waiting {
 public:
  // `limit` 0: for ever.
  Waiting(const Context& context, Duration limit)
      : context_(context), out_(context.messages()), limit_(limit) {}
  ~Waiting() { clear(); }
  Waiting(const Waiting&) = delete;
  Waiting& operator=(const Waiting&) = delete;

  // An agent that hangs takes no more time than there is.
  template <class View>
  [[nodiscard]] std::variant<View, Refusal> ask(const std::string& method,
                                                const std::string& target,
                                                const std::string& body = {}) const {
    return ask_view<View>(context_, method, target, body, look_deadline());
  }

  // A line that stays, with the seconds since it began. With JSON on stdout it goes to stderr.
  void say(const std::string& text);
  // One below it that the next one takes the place of. On a terminal only.
  void overwrite(const std::string& text);
  // Why nothing can be seen now: said once, until it is another or over (empty).
  void trouble(const std::string& text);

  [[nodiscard]] Duration elapsed() const { return std::chrono::steady_clock::now() - begin_; }
  // Pauses until the next look. False: the time is over.
  [[nodiscard]] bool again();

 private:
  [[nodiscard]] Duration look_deadline() const;
  void clear();

  const Context& context_;
  std::ostream& out_;
  const Duration limit_;
  const std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
  std::string trouble_;
  bool overwritten_ = false;
};

// Prints what was stored, unless it was `shown` before a question. Then, but for --no-wait, looks
// again and again until every goal is reached, the time-out has passed or a resource has failed for
// good. A site without a leader, or an agent that is restarted, is waited for as well. Returns the
// exit code.
int finish_change(Context& context, const WaitOptions& options, api::ApplyAnswer answer,
                  const Goals& goals, bool shown = false);

// stop, start and delete: asks the leader, then finish_change.
int change_resource(Context& context, const ResourceOptions& options, const std::string& method,
                    const std::string& suffix, Ensure goal);

}  // namespace cierzo::ctl
