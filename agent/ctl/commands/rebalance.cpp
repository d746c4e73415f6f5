// agentctl rebalance: moves VMs to better hosts. It shows the moves and their cost, asks for
// confirmation, and starts each move when the previous VM is healthy again. The leader knows only
// one move at a time, so interrupting the subcommand cancels the remaining moves.
#include <set>

#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

struct RebalanceOptions : WaitOptions {
  bool dry_run = false, yes = false;
};

std::string body_of(const std::string& begin = {}) {
  api::RebalanceRequest request;
  request.set_instance(begin);
  return api::to_request_json(request);
}

std::variant<api::RebalanceView, Refusal> ask(const Context& context, const std::string& begin) {
  return ask_view<api::RebalanceView>(context, "POST", "/v1/rebalance", body_of(begin));
}

Refusal needs_yes(const Context& context, const api::RebalanceView& view) {
  return {exit_failed,
          counted(view.moves().size(), "VM") +
              " would be moved; confirmation is required, but there is no terminal",
          "to list the moves, run: agentctl rebalance --dry-run; to confirm, run: " +
              command_hint(context, "rebalance --yes")};
}

// Describes what is left after the approved moves.
std::string remaining(const api::RebalanceView& view) {
  if (!view.moves().empty()) return "more moves are possible; run agentctl rebalance again\n";
  if (view.pinned().empty()) return "the cluster is balanced\n";
  return "these VMs cannot move:\n" +
         join(std::vector<std::string>(view.pinned().begin(), view.pinned().end()), "\n") + "\n";
}

// Returns the instance's row, or an empty one.
api::InstanceRow find_instance_row(const api::StatusView& status, const std::string& name) {
  for (const api::ResourceRow& resource : status.resources()) {
    for (const api::InstanceRow& row : resource.instances()) {
      if (row.name() == name) return row;
    }
  }
  return {};
}

// Performs the moves that the user approved, and none that were proposed later.
class Mover {
 public:
  Mover(Context& context, const RebalanceOptions& options, const api::RebalanceView& approved)
      : context_(context), timeout_(options.timeout), waiting_(context, options.timeout) {
    for (const api::MoveRow& row : approved.moves()) approved_.insert(row.instance());
  }

  int run() {
    do {
      const auto answer = waiting_.ask<api::RebalanceView>("POST", "/v1/rebalance", body_of());
      if (const auto* refusal = std::get_if<Refusal>(&answer)) {
        waiting_.report_problem(refusal->message + "; waiting");
      } else if (const auto done = handle_poll(std::get<api::RebalanceView>(answer))) {
        return *done;
      }
    } while (waiting_.again());
    return stop("not balanced within " + std::to_string(timeout_.count()) + " s");
  }

 private:
  // Returns the exit code when there is nothing more to wait for.
  std::optional<int> handle_poll(const api::RebalanceView& view) {
    if (view.failed()) return stop(view.current() + " did not become healthy: " + view.reason());
    if (!view.current().empty()) {
      if (!view.reason().empty()) waiting_.report_problem(view.current() + ": " + view.reason());
      return std::nullopt;
    }
    if (moving_ && !confirm_move()) return std::nullopt;
    if (view.moves().empty() || !approved_.contains(view.moves(0).instance())) {
      if (!approved_.empty()) {
        return stop(*approved_.begin() + " was not moved, because the cluster has changed");
      }
      print(context_, view, "moved " + counted(moved_, "VM") + "; " + remaining(view));
      return exit_done;
    }
    const api::MoveRow next = view.moves(0);
    auto answer = ask(context_, next.instance());
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      if (refusal->exit != exit_failed) return std::nullopt;
      throw *refusal;
    }
    const auto& begun = std::get<api::RebalanceView>(answer);
    if (begun.current() == next.instance()) {
      approved_.erase(next.instance());
      moving_ = next;
      waiting_.print_line(next.instance() + " is moving from " + next.from() + " to " + next.to());
    } else if (!begun.reason().empty()) {
      waiting_.report_problem(next.instance() + " is waiting to move: " + begun.reason());
    }
    return std::nullopt;
  }

  // The leader also ends a move that has failed, so only the VM's host shows the result. Returns
  // false while that is unknown, and throws Refusal if the VM has not moved.
  bool confirm_move() {
    const auto answer = waiting_.ask<api::StatusView>("GET", "/v1/status");
    const auto* status = std::get_if<api::StatusView>(&answer);
    if (!status || status->local_view()) return false;
    const api::InstanceRow row = find_instance_row(*status, moving_->instance());
    if (row.host().empty() || row.host() == moving_->from()) {
      stop(moving_->instance() + " did not move to " + moving_->to() +
           (row.host().empty() ? "" : ", and is still on " + row.host()) +
           (row.reason().empty() ? "" : ": " + row.reason()));
    }
    if (row.host() != moving_->to()) {
      waiting_.print_line(row.name() + " has moved to " + row.host() + " instead");
    }
    moving_.reset();
    ++moved_;
    return true;
  }

  int stop(const std::string& why) {
    throw Refusal{exit_failed, why + "; the remaining moves are canceled",
                  "see: agentctl status; to continue, run: agentctl rebalance"};
  }

  Context& context_;
  const std::chrono::seconds timeout_;
  std::set<std::string> approved_;      // The approved moves that have not started.
  std::optional<api::MoveRow> moving_;  // The last move that has started, until it is confirmed.
  std::size_t moved_ = 0;
  Waiting waiting_;
};

int run_rebalance(Context& context, const RebalanceOptions& options) {
  const auto view = value_or_throw(ask(context, {}));
  if (options.dry_run || (view.moves().empty() && view.current().empty()))
    return print_answer(context, view, show_rebalance);
  if (!options.yes && !view.moves().empty()) {
    if (!context.interactive) throw needs_yes(context, view);
    context.err << show_rebalance(view);
    require_confirmation(context, "Move " + counted(view.moves().size(), "VM") + "?");
  }
  return Mover(context, options, view).run();
}

std::vector<Option> declare_rebalance(RebalanceOptions& options) {
  return {dry_run_option(options.dry_run), yes_option(options.yes), timeout_option(options)};
}

const Registration rebalance_subcommand(
    {.name = "rebalance",
     .category = Category::maintenance,
     .position = 30,
     .summary = "Move VMs to even out load and satisfy affinity rules",
     .description = R"(
Moves one VM at a time, in the same way as `agentctl drain`, and fails if a VM
does not reach a new host or does not become healthy. Ctrl-C cancels the
remaining moves. Needs confirmation.
)",
     .examples = {"agentctl rebalance --dry-run"}},
    declare_rebalance, run_rebalance);

}  // namespace
}  // namespace cierzo::ctl
