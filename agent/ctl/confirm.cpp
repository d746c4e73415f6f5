#include "agent/ctl/confirm.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <ostream>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/backup/snapshots.hpp"
#include "agent/ctl/images/pending_imports.hpp"
#include "agent/ctl/output/format.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::ctl {
namespace {

Goals goals_of(const Changes& changes, const Declarations& request) {
  Goals goals;
  for (const Resource& resource : request.resources) goals[resource.name.value] = resource.ensure;
  // Resources that are rolled back are not in `request.resources`.
  for (const api::ChangeRow& row : changes) {
    // An expired lab is stored as stopped, whatever was requested.
    if (row.ensure() == api::DesiredState::stopped) goals.erase(row.name());
    goals.emplace(row.name(), row.ensure() == api::DesiredState::stopped  ? Ensure::stopped
                              : row.ensure() == api::DesiredState::absent ? Ensure::absent
                                                                          : Ensure::running);
  }
  return goals;
}

// The leader defers a rollback while a VM whose volume it brings back is restarting.
template <class View>
auto post_declarations(const Context& context, Duration limit, const std::string& target,
                       const Declarations& request) {
  const std::string body = api::to_request_json(to_request(request));
  return request.rollback.empty() ? ask_view<View>(context, "POST", target, body)
                                  : post_while_busy<View>(context, limit, target, body);
}

// One slow sync of a voter's disk is enough to end the leader's lease during the write. Storing the
// same declarations twice does no harm, so the next leader is asked again. A rollback is relative
// to the current revision, and a second one could undo the first.
api::ApplyAnswer submit_declarations(const Context& context, const Declarations& request,
                                     Duration limit) {
  const auto ask = [&] {
    return post_declarations<api::ApplyAnswer>(context, limit, "/v1/apply", request);
  };
  const auto first = ask();
  const auto* uncertain = std::get_if<Refusal>(&first);
  if (!uncertain || uncertain->exit != exit_outcome_unknown || !request.rollback.empty())
    return value_or_throw(first);
  Waiting waiting(context, answer_deadline);
  waiting.report_problem("the outcome of the write is unknown; repeating it");
  while (waiting.again()) {
    auto answer = ask();
    const auto* refusal = std::get_if<Refusal>(&answer);
    if (!refusal) return value_or_throw(std::move(answer));
    // Another refusal may be due to the first attempt, so it does not show that nothing changed.
    if (refusal->exit != exit_no_leader && refusal->exit != exit_outcome_unknown) break;
  }
  throw *uncertain;
}

// Shows a harmful plan and asks. Returns false for a harmless one.
bool confirm_changes(Context& context, const api::PlanView& plan) {
  const Harm harm = harm_of(plan.changes());
  return confirm_by_harm(context, harm, show_plan(plan),
                         harm == Harm::data_loss ? "Data will be given up. Apply these changes?"
                                                 : "Apply these changes?");
}

}  // namespace

Harm harm_of(const Changes& changes) {
  if (std::ranges::any_of(changes, &api::ChangeRow::removes_disks)) return Harm::data_loss;
  return std::ranges::any_of(changes, &api::ChangeRow::disruptive) ? Harm::disruption : Harm::none;
}

bool confirm_by_harm(Context& context, Harm harm, const std::string& effects,
                     const std::string& question) {
  if (harm == Harm::none || (harm == Harm::disruption && !context.interactive)) return false;
  context.err << effects << std::flush;
  if (!context.interactive) {
    throw Refusal{exit_not_confirmed, "confirmation is required, but there is no terminal",
                  "to confirm, run it again with --yes"};
  }
  require_confirmation(context, question);
  return true;
}

Option new_disks_option(bool& new_disks) {
  return {"--new-disks", &new_disks,
          "Allow stateful VMs to restart on empty disks; the old disks are retained"};
}

Option allow_restart_option(bool& allow_restart) {
  return {"--allow-restart", &allow_restart,
          "Restart VMs with a declared maximum for a size that they cannot get live"};
}

api::PlanView plan_declarations(const Context& context, const WaitOptions& options,
                                const Declarations& request) {
  return value_or_throw(
      post_declarations<api::PlanView>(context, options.timeout, "/v1/plan", request));
}

Stored store_declarations(Context& context, const ChangeOptions& options, Declarations request,
                          const std::string& command) {
  bool shown = false;
  if (!options.yes && !command.empty()) require_terminal(context, "", command);
  PendingImports imports(context, request);
  const bool asks = context.interactive && !options.yes;
  request.unconfirmed = !options.yes && !asks;
  if (asks || options.snapshot || options.rehearsal.is_wanted) {
    const auto view = plan_declarations(context, options, request);
    // The agent refuses the request if another user changes these resources in the meantime.
    for (const api::ChangeRow& row : view.changes()) request.planned[row.name()] = row.before();
    shown = !options.yes && confirm_changes(context, view);
    request.unconfirmed = !options.yes && harm_of(view.changes()) != Harm::data_loss;
    RehearsedImages images;
    if (options.rehearsal.is_wanted && !changes_nothing(view.changes()))
      images = rehearse_changes(context, options.rehearsal, request, view);
    if (options.snapshot) snapshot_before_changes(context, view, options.yes);
    require_same_images(context, images);
  }
  imports.copy_disks();
  auto accepted = submit_declarations(context, request, options.timeout);
  if (!shown) context.messages() << show_changes(accepted) << std::flush;
  Goals goals = goals_of(accepted.changes(), request);
  return Stored{std::move(accepted), std::move(goals)};
}

int apply_declarations(Context& context, const ChangeOptions& options, Declarations request,
                       const std::string& command) {
  auto [answer, goals] = store_declarations(context, options, std::move(request), command);
  return finish_change(context, options, std::move(answer), goals, true);
}

std::string consent_query(const ChangeOptions& options) {
  return fmt::format("?new_disks={}&allow_restart={}", options.new_disks, options.allow_restart) +
         (options.defer_restart ? "&defer_restart=true" : "");
}

Stored store_planned(Context& context, const ChangeOptions& options, const api::PlanView& plan,
                     const std::string& method, const std::string& path,
                     const google::protobuf::Message& request) {
  const bool shown = !options.yes && confirm_changes(context, plan);
  const std::string revision = plan.changes().empty() ? "" : plan.changes(0).before();
  const char* confirmation = harm_of(plan.changes()) == Harm::data_loss ? "&confirm=true" : "";
  auto accepted = value_or_throw(ask_view<api::ApplyAnswer>(
      context, method, path + consent_query(options) + confirmation + "&planned=" + revision,
      api::to_request_json(request)));
  if (!shown) context.messages() << show_changes(accepted) << std::flush;
  Goals goals = goals_of(accepted.changes(), {});
  return Stored{std::move(accepted), std::move(goals)};
}

void write_private(const std::string& file, const std::string& text) {
  const std::string draft = file + ".new";
  const auto refuse = [&](const std::string& path) {
    const Refusal refusal{exit_failed, path + ": " + std::strerror(errno)};
    ::unlink(draft.c_str());
    throw refusal;
  };
  ::unlink(draft.c_str());
  const UniqueFd fd(
      ::open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!fd) throw Refusal{exit_failed, draft + ": " + std::strerror(errno)};
  for (std::string_view rest = text; !rest.empty();) {
    const ssize_t written = ::write(fd.get(), rest.data(), rest.size());
    if (written < 0 && errno != EINTR) refuse(draft);
    if (written > 0) rest.remove_prefix(static_cast<std::size_t>(written));
  }
  if (::fsync(fd.get()) != 0) refuse(draft);
  if (std::rename(draft.c_str(), file.c_str()) != 0) refuse(file);
}

}  // namespace cierzo::ctl
