#include "agent/ctl/confirm.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <ostream>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

Goals goals_of(const Changes& changes, const Declarations& request) {
  Goals goals;
  for (const Resource& resource : request.resources) goals[resource.name.value] = resource.ensure;
  // Resources that are rolled back are not in `request.resources`.
  for (const api::ChangeRow& row : changes) {
    goals.emplace(row.name(), row.ensure() == api::DesiredState::stopped  ? Ensure::stopped
                              : row.ensure() == api::DesiredState::absent ? Ensure::absent
                                                                          : Ensure::running);
  }
  return goals;
}

}  // namespace

Option new_disks_option(bool& new_disks) {
  return {"--new-disks", &new_disks,
          "let stateful VMs restart on new, empty disks; the old disks are retained"};
}

std::variant<Stored, int> store_declarations(Context& context, const ChangeOptions& options,
                                             Declarations request, WithoutTerminal unasked,
                                             const std::string& command) {
  const bool asks = context.interactive && !options.yes;
  bool shown = false;
  if (!asks && !options.yes && unasked == WithoutTerminal::refuse) {
    return fail(context, {exit_failed,
                          "it asks before it changes anything, and there is no terminal to ask on",
                          "to do it without a question: agentctl --socket " +
                              quote_argument(context.socket) + " " + command});
  }
  if (asks) {
    auto answer =
        ask_view<api::PlanView>(context, "POST", "/v1/plan", api::to_json(to_request(request)));
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      return fail(context, *refusal);
    }
    const auto& view = std::get<api::PlanView>(answer);
    // The agent refuses the request if somebody else changes these resources in the meantime.
    for (const api::ChangeRow& row : view.changes()) request.planned[row.name()] = row.before();
    if (!changes_nothing(view.changes())) {
      context.messages() << show_plan(view) << std::flush;
      shown = true;
      const bool removes = std::any_of(view.changes().begin(), view.changes().end(),
                                       [](const auto& row) { return row.removes_disks(); });
      if (!ask_confirmation(context,
                            removes ? "disks are removed for good. Change this?" : "change this?"))
        return exit_failed;
    }
  }
  auto answer =
      ask_view<api::ApplyAnswer>(context, "POST", "/v1/apply", api::to_json(to_request(request)));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(context, *refusal);
  auto& accepted = std::get<api::ApplyAnswer>(answer);
  if (!shown) context.messages() << show_changes(accepted) << std::flush;
  Goals goals = goals_of(accepted.changes(), request);
  return Stored{std::move(accepted), std::move(goals)};
}

int apply_declarations(Context& context, const ChangeOptions& options, Declarations request,
                       WithoutTerminal unasked, const std::string& command) {
  auto stored = store_declarations(context, options, std::move(request), unasked, command);
  if (const int* code = std::get_if<int>(&stored)) return *code;
  auto& [answer, goals] = std::get<Stored>(stored);
  return finish_change(context, options, std::move(answer), goals, true);
}

std::string write_private(const std::string& file, const std::string& text) {
  const std::string made = file + ".new";
  const auto failed = [&](const std::string& what) {
    const std::string why = what + ": " + std::strerror(errno);
    ::unlink(made.c_str());
    return why;
  };
  ::unlink(made.c_str());
  const int fd = ::open(made.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (fd < 0) return made + ": " + std::strerror(errno);
  std::size_t written = 0;
  while (written < text.size()) {
    const ssize_t more = ::write(fd, text.data() + written, text.size() - written);
    if (more < 0 && errno == EINTR) continue;
    if (more < 0) {
      const std::string why = failed(made);
      ::close(fd);
      return why;
    }
    written += static_cast<std::size_t>(more);
  }
  const bool synced = ::fsync(fd) == 0;
  if (::close(fd) != 0 || !synced) return failed(made);
  if (std::rename(made.c_str(), file.c_str()) != 0) return failed(file);
  return {};
}

}  // namespace cierzo::ctl
