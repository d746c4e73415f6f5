// agentctl disk list, restore, purge and abandon. The last three say what will happen and ask for
// confirmation. Without a terminal they refuse unless --yes is given.
#include <algorithm>

#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/wait.hpp"
#include "resources/model/image.hpp"
#include "resources/storage/reasons.hpp"

namespace cierzo::ctl {
namespace {

using Disks = std::variant<api::DisksView, Refusal>;
using Change = std::variant<api::ApplyAnswer, Refusal>;

// The retained disks that the command line selects, the newest first.
Disks select_disks(const Options& options) {
  Disks answer = ask_view<api::DisksView>(options, "GET", "/v1/disks");
  if (auto* view = std::get_if<api::DisksView>(&answer)) {
    const api::DiskRequest& wanted = options.disk;
    std::erase_if(view->disks, [&](const api::DiskRow& disk) {
      return (!wanted.instance.empty() && disk.instance != wanted.instance) ||
             (!wanted.id.empty() && disk.id != wanted.id);
    });
  }
  return answer;
}

// The name may be misspelled, so the answer must not suggest that the data is gone.
constexpr const char* check_the_name =
    "check the name against all retained disks: agentctl disk list";

std::string no_such_disk(const Options& options) {
  const api::DiskRequest& wanted = options.disk;
  if (wanted.instance.empty()) return "no disks are retained";
  return wanted.instance + " has no retained disk" + (wanted.id.empty() ? "" : " " + wanted.id);
}

std::string nothing_found(const Options& options) {
  const bool named = !options.disk.instance.empty();
  return no_such_disk(options) + (named ? std::string("; ") + check_the_name : "") + "\n";
}

api::ApplyAnswer purge_answer(const api::DisksView& view, const std::string& verb) {
  api::ApplyAnswer answer;
  for (const api::DiskRow& disk : view.disks) {
    answer.changes.push_back({disk.instance,
                              "purged",
                              {},
                              {std::string(disk.stateful ? "stateful " : "") + "disk " + disk.id +
                               " of " + disk.instance + " on " + disk.host + " " + verb + " (" +
                               size_in_words(disk.bytes) + ")"}});
  }
  return answer;
}

Change post(const Options& options, const std::string& what, const api::DiskRequest& request) {
  return ask_view<api::ApplyAnswer>(options, "POST", "/v1/disks/" + what, api::to_json(request));
}

std::vector<std::string> effects_of(const api::ApplyAnswer& answer) {
  std::vector<std::string> effects;
  for (const api::ChangeRow& row : answer.changes) {
    effects.insert(effects.end(), row.effects.begin(), row.effects.end());
  }
  return effects;
}

void print_effects(const Options& options, Terminal& terminal, const api::ApplyAnswer& answer) {
  const std::string prefix = options.dry_run ? "dry run: " : "";
  std::string text;
  for (const std::string& effect : effects_of(answer)) text += prefix + effect + "\n";
  print(options, terminal, answer, text);
}

// Returns the exit code when the command ends here, and nothing when it may go on.
std::optional<int> confirm(const Options& options, Terminal& terminal,
                           const api::ApplyAnswer& preview, const std::string& question) {
  if (options.dry_run) {
    print_effects(options, terminal, preview);
    return exit_done;
  }
  if (options.yes) return std::nullopt;
  if (!terminal.asks) {
    return fail(options, terminal,
                {exit_failed,
                 {"it needs confirmation, and there is no terminal to ask on", effects_of(preview),
                  "to confirm, run it again with --yes"}});
  }
  for (const std::string& effect : effects_of(preview)) terminal.err << effect << "\n";
  return agreed(terminal, question) ? std::nullopt : std::optional<int>(exit_failed);
}

// Previews, confirms and stores a restore or an abandon. Returns the answer, or the exit code.
std::variant<api::ApplyAnswer, int> change(const Options& options, Terminal& terminal,
                                           const std::string& what, api::DiskRequest request,
                                           const std::string& question) {
  for (const bool dry_run : {true, false}) {
    request.dry_run = dry_run;
    Change answer = post(options, what, request);
    if (const auto* refusal = std::get_if<Refusal>(&answer))
      return fail(options, terminal, *refusal);
    auto& result = std::get<api::ApplyAnswer>(answer);
    const bool unchanged = result.changes.empty() || result.changes.front().change == "unchanged";
    if (!dry_run || unchanged) return std::move(result);
    if (const auto code = confirm(options, terminal, result, question)) return *code;
  }
  return exit_failed;
}

// Waits until the disk has left the retention area. Returns why it has not, or nothing.
std::optional<Refusal> await_restore(const Options& options, Terminal& terminal,
                                     const api::DiskRow& disk) {
  const std::string see = "see: agentctl describe " + disk.instance;
  Waiting waiting(options, terminal, options.timeout);
  waiting.say(disk.instance + ": restoring disk " + disk.id + " on " + disk.host);
  do {
    const auto answer = waiting.ask<api::DisksView>("GET", "/v1/disks");
    const auto* view = std::get_if<api::DisksView>(&answer);
    waiting.trouble(view ? "" : std::get<Refusal>(answer).error.error + "; waiting");
    if (!view) continue;
    const auto listed = std::find_if(view->disks.begin(), view->disks.end(),
                                     [&](const api::DiskRow& row) { return row.id == disk.id; });
    // A host that has not reported to a new leader lists nothing.
    const bool host_known =
        std::none_of(view->warnings.begin(), view->warnings.end(),
                     [&](const std::string& text) { return text.starts_with(disk.host + " "); });
    if (listed == view->disks.end() && host_known) return std::nullopt;
    if (listed != view->disks.end() && !listed->restoring) {
      return Refusal{exit_failed, {"disk " + disk.id + " could not be restored", {}, see}};
    }
  } while (waiting.again());
  return Refusal{exit_failed, {"disk " + disk.id + " is not restored yet; that goes on", {}, see}};
}

// The resource of the instance if it is to run; otherwise empty.
std::string running_resource_of(const Options& options, const std::string& instance) {
  const auto answer = ask_view<api::StatusView>(options, "GET", "/v1/status");
  const auto* status = std::get_if<api::StatusView>(&answer);
  if (!status) return {};
  for (const api::ResourceRow& resource : status->resources) {
    for (const api::InstanceRow& row : resource.instances) {
      if (row.name == instance && resource.ensure == "running") return resource.name;
    }
  }
  return {};
}

}  // namespace

std::string show_disks(const api::DisksView& view) {
  if (view.disks.empty()) return "no disks are retained\n";
  std::vector<Row> rows;
  for (const api::DiskRow& disk : view.disks) {
    rows.push_back({{disk.instance},
                    {disk.id},
                    {disk.host},
                    {size_in_words(disk.bytes)},
                    {disk.stateful ? "yes" : "no"},
                    {disk.retained_at},
                    {disk.expires_at}});
    rows.push_back({{(disk.restoring ? "being restored; " : "") + disk.reason}});
  }
  return table({{"INSTANCE"}, {"ID"}, {"HOST"}, {"SIZE"}, {"STATEFUL"}, {"RETAINED"}, {"EXPIRES"}},
               rows, false);
}

int disk_list(const Options& options, Terminal& terminal) {
  const Disks answer = select_disks(options);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::DisksView>(answer);
  for (const std::string& warning : view.warnings) terminal.err << "warning: " << warning << "\n";
  print(options, terminal, view, view.disks.empty() ? nothing_found(options) : show_disks(view));
  return exit_done;
}

int disk_restore(const Options& options, Terminal& terminal) {
  const Disks answer = select_disks(options);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::DisksView>(answer);
  if (view.disks.empty()) {
    return fail(options, terminal,
                {exit_failed, {no_such_disk(options), view.warnings, check_the_name}});
  }
  for (const std::string& warning : view.warnings) terminal.err << "warning: " << warning << "\n";
  const api::DiskRow& disk = view.disks.front();
  if (options.disk.id.empty() && disk.reason.starts_with(switched_disks)) {
    const std::string text =
        disk.instance +
        " has already switched to another of its disks; nothing was changed. To undo that: "
        "agentctl disk restore " +
        disk.instance + " --id " + disk.id;
    print_effects(options, terminal, {{{disk.instance, "unchanged", {}, {text}}}, {}, "", 0});
    return exit_done;
  }
  auto result = change(
      options, terminal, "restore", {disk.instance, disk.id},
      "Restore the disk that was retained at " + disk.retained_at + " (" + disk.reason + ")?");
  if (const int* code = std::get_if<int>(&result)) return *code;
  auto& accepted = std::get<api::ApplyAnswer>(result);
  if (options.no_wait) {
    print_effects(options, terminal, accepted);
    return exit_done;
  }
  if (const auto refusal = await_restore(options, terminal, disk)) {
    return fail(options, terminal, *refusal);
  }
  accepted.changes.front().effects = {disk.instance + ": disk " + disk.id + " is restored on " +
                                      disk.host};
  const std::string resource = running_resource_of(options, disk.instance);
  if (resource.empty() || options.output == Output::table)
    print_effects(options, terminal, accepted);
  if (resource.empty()) return exit_done;
  return finish_change(options, terminal, std::move(accepted), {{resource, Ensure::running}}, true);
}

int disk_purge(const Options& options, Terminal& terminal) {
  if (options.disk.instance.empty() && !options.all) {
    return fail(options, terminal,
                {exit_usage, {"name an instance, or give --all", {}, "see: agentctl disk list"}});
  }
  const Disks answer = select_disks(options);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::DisksView>(answer);
  for (const std::string& warning : view.warnings) terminal.err << "warning: " << warning << "\n";
  if (view.disks.empty()) {
    print(options, terminal, api::ApplyAnswer{}, "nothing was deleted: " + nothing_found(options));
    return exit_done;
  }
  const std::string question = "Delete " + counted(view.disks.size(), "disk") + " permanently?";
  if (const auto code = confirm(options, terminal, purge_answer(view, "will be deleted"), question))
    return *code;
  std::vector<std::string> errors;
  for (const api::DiskRow& disk : view.disks) {
    const Change result = post(options, "purge", {disk.instance, disk.id});
    if (const auto* refusal = std::get_if<Refusal>(&result)) {
      errors.push_back(disk.instance + ": " + refusal->error.error);
    }
  }
  if (!errors.empty()) {
    return fail(options, terminal,
                {exit_failed,
                 {std::to_string(errors.size()) + " of " + counted(view.disks.size(), "disk") +
                      " could not be deleted",
                  errors, "see what is left: agentctl disk list"}});
  }
  print_effects(options, terminal, purge_answer(view, "was deleted"));
  return exit_done;
}

int disk_abandon(const Options& options, Terminal& terminal) {
  const auto result = change(options, terminal, "abandon", options.disk,
                             "If the disk comes back, it is retained. Give up this data?");
  if (const int* code = std::get_if<int>(&result)) return *code;
  print_effects(options, terminal, std::get<api::ApplyAnswer>(result));
  return exit_done;
}

}  // namespace cierzo::ctl
