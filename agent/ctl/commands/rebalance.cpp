// agentctl rebalance: VMs that would be better off on another host move there. First it says which,
// why, and what each costs; then it asks, and has them moved one after the other, the next only
// when the last one serves again. The leader knows of one move at a time: whoever stops this
// command stops the rest, and what is balanced already stays as it is.
#include <set>

#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

std::string body_of(const std::string& begin = {}) {
  return api::to_json(api::RebalanceRequest{begin});
}

std::variant<api::RebalanceView, Refusal> ask(const Options& options, const std::string& begin) {
  return ask_view<api::RebalanceView>(options, "POST", "/v1/rebalance", body_of(begin));
}

Refusal needs_yes(const Options& options, const api::RebalanceView& view) {
  return {exit_failed,
          {counted(view.moves.size(), "VM") + " would be stopped and started elsewhere, and there "
                                              "is no terminal to ask on",
           {},
           "see which: agentctl rebalance --dry-run; to do it without a question: agentctl "
           "--socket " +
               quote_argument(options.socket) + " rebalance --yes"}};
}

// Moves what was agreed to, and nothing that only came up since.
class Mover {
 public:
  Mover(const Options& options, Terminal& terminal, const api::RebalanceView& agreed)
      : options_(options), terminal_(terminal), waiting_(options, terminal, options.timeout) {
    for (const api::MoveRow& row : agreed.moves) agreed_.insert(row.instance);
  }

  int run() {
    do {
      const auto answer = waiting_.ask<api::RebalanceView>("POST", "/v1/rebalance", body_of());
      if (const auto* refusal = std::get_if<Refusal>(&answer)) {
        waiting_.trouble(refusal->error.error + "; waiting");
      } else if (const auto done = look(std::get<api::RebalanceView>(answer))) {
        return *done;
      }
    } while (waiting_.again());
    return stop("not balanced within " + std::to_string(options_.timeout.count()) + " s");
  }

 private:
  // The exit code, once there is nothing more to wait for.
  std::optional<int> look(const api::RebalanceView& view) {
    if (view.failed) return stop(view.moving + " does not get well: " + view.reason);
    if (!view.moving.empty()) {
      if (!view.reason.empty()) waiting_.trouble(view.moving + ": " + view.reason);
      return std::nullopt;
    }
    if (view.moves.empty() || !agreed_.contains(view.moves.front().instance)) {
      print(options_, terminal_, view, show_rebalance(view));
      return exit_done;
    }
    const api::MoveRow next = view.moves.front();
    auto answer = ask(options_, next.instance);
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      if (refusal->exit != exit_failed) return std::nullopt;
      return fail(options_, terminal_, *refusal);
    }
    const auto& begun = std::get<api::RebalanceView>(answer);
    if (begun.moving == next.instance) {
      agreed_.erase(next.instance);
      waiting_.say(next.instance + " moves from " + next.from + " to " + next.to);
    } else if (!begun.reason.empty()) {
      waiting_.trouble(next.instance + " will move: " + begun.reason);
    }
    return std::nullopt;
  }

  int stop(const std::string& why) {
    return fail(options_, terminal_,
                {exit_failed,
                 {why + "; nothing more is moved",
                  {},
                  "see agentctl status, then: agentctl "
                  "rebalance"}});
  }

  const Options& options_;
  Terminal& terminal_;
  std::set<std::string> agreed_;  // And not begun yet.
  Waiting waiting_;
};

}  // namespace

std::string show_rebalance(const api::RebalanceView& view) {
  std::string out;
  if (!view.moving.empty()) {
    out = view.moving + " is on its way" + (view.reason.empty() ? "" : ": " + view.reason) + "\n";
  }
  for (const std::string& line : view.staying) out += line + "\n";
  if (view.moves.empty() && !view.moving.empty()) return out;
  if (view.moves.empty()) {
    return out + (out.empty() ? "nothing to move: the site is balanced\n" : "nothing to move\n");
  }
  bool loses = false, stops = false;
  for (const api::MoveRow& row : view.moves) {
    out += "  " + row.instance + " from " + row.from + " to " + row.to +
           (row.live         ? " while it runs: "
            : row.loses_disk ? ", on a fresh disk: "
                             : ": ") +
           row.reason + "\n";
    loses = loses || row.loses_disk;
    stops = stops || !row.live;
  }
  if (!stops) return out + "They move one after the other.\n";
  out +=
      "One that does not move while it runs is stopped and started once. They move one after the "
      "other; what holds data stays where it would have to be stopped.";
  return out + (loses ? " The old disks are retained (agentctl disk list).\n" : "\n");
}

int rebalance(const Options& options, Terminal& terminal) {
  auto answer = ask(options, {});
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::RebalanceView>(answer);
  if (options.dry_run || (view.moves.empty() && view.moving.empty())) {
    print(options, terminal, view, show_rebalance(view));
    return exit_done;
  }
  if (!options.yes && !view.moves.empty()) {
    if (!terminal.asks) return fail(options, terminal, needs_yes(options, view));
    terminal.err << show_rebalance(view);
    if (!agreed(terminal, "Move " + counted(view.moves.size(), "VM") + "?")) return exit_failed;
  }
  return Mover(options, terminal, view).run();
}

}  // namespace cierzo::ctl
