// agentctl drain HOST, agentctl undrain HOST: a host that is to be switched off is emptied first.
// What would lose its disk by that is told before, and asked for; where nobody can answer it
// refuses and names the command that does not ask. Where nothing would, since VMs leave while they
// run, nobody is asked, and none may lose its disk should that fail after all.
#include <algorithm>
#include <map>

#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

// What cannot leave now may as soon as there is room: so long it is looked at.
constexpr Duration stuck_patience = std::chrono::seconds(5);

std::string body_of(const Options& options, bool dry_run) {
  api::DrainRequest request = options.drain;
  request.dry_run = dry_run;
  return api::to_json(request);
}

std::variant<api::DrainView, Refusal> ask(const Options& options, bool dry_run) {
  return ask_view<api::DrainView>(options, "POST", "/v1/hosts/drain", body_of(options, dry_run));
}

bool loses(const api::LeavingRow& row) { return row.loses_disk && row.way != "stays"; }
bool stays(const api::LeavingRow& row) { return row.way == "stays"; }
bool is_live(const api::LeavingRow& row) { return row.live; }
bool is_there(const api::LeavingRow& row) { return row.way != "disk"; }

std::string in_words(const api::LeavingRow& row) {
  if (row.way == "stays") return "stays: " + row.reason;
  if (row.way == "disk") return row.reason;
  const std::string how = row.loses_disk ? ", and begins on a fresh disk elsewhere" : "";
  return (row.way == "waits" ? "will leave" : "leaves") + how +
         (row.reason.empty() ? "" : ": " + row.reason);
}

Refusal needs_yes(const Options& options, const api::DrainView& view) {
  std::string command = "agentctl --socket " + quote_argument(options.socket) + " drain ";
  command += quote_argument(options.drain.host);
  std::vector<std::string> said;
  for (const api::LeavingRow& row : view.instances) {
    if (loses(row))
      said.push_back(row.instance +
                     ": would restart on an empty disk; its old disk would be retained");
  }
  return {exit_failed,
          {"VMs would lose their disks, and there is no terminal to ask on", std::move(said),
           "To do it without a question: " + command +
               " --yes; to leave these where they are: " + command + " --keep-disks"}};
}

// Says what has changed since the last look: `known` is how each was leaving then.
void report_changes(Waiting& waiting, const api::DrainView& view,
                    std::map<std::string, std::string>& known) {
  std::map<std::string, std::string> now;
  for (const api::LeavingRow& row : view.instances) {
    now[row.instance] = row.way;
    if (known[row.instance] != row.way) waiting.say(row.instance + " " + in_words(row));
  }
  for (const auto& [name, way] : known) {
    if (!now.contains(name)) waiting.say(name + " has left " + view.host);
  }
  known = std::move(now);
}

int end(const Options& options, Terminal& terminal, const api::DrainView& view,
        const std::string& why) {
  for (const api::LeavingRow& row : view.instances) {
    if (is_there(row)) terminal.err << row.instance << " " << in_words(row) << "\n";
  }
  const bool stuck = std::all_of(view.instances.begin(), view.instances.end(),
                                 [](const auto& row) { return stays(row) || !is_there(row); });
  terminal.err << "drain failed: " << why << "; " << view.host
               << " stays drained, and gets nothing new\n"
               << (stuck ? "to switch it off all the same stop the resources of these first: their "
                           "disks wait there; or make room elsewhere\n"
                         : "it goes on by itself; look with: agentctl drain " + view.host +
                               " --dry-run\n");
  print(options, terminal, view, {});
  return exit_failed;
}

int wait_until_empty(const Options& options, Terminal& terminal, api::DrainView view) {
  Waiting waiting(options, terminal, options.timeout);
  std::map<std::string, std::string> known;
  Duration moved{};  // When something could leave, last.
  do {
    auto answer = waiting.ask<api::DrainView>("POST", "/v1/hosts/drain", body_of(options, true));
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      waiting.trouble(refusal->error.error + "; waiting");
      moved = waiting.elapsed();
      continue;
    }
    waiting.trouble({});
    view = std::move(std::get<api::DrainView>(answer));
    report_changes(waiting, view, known);
    const auto& rows = view.instances;
    if (std::none_of(rows.begin(), rows.end(), is_there)) {
      print(options, terminal, view, show_drain(view));
      return exit_done;
    }
    const auto leaves = [](const auto& row) { return is_there(row) && !stays(row); };
    if (std::any_of(rows.begin(), rows.end(), leaves)) moved = waiting.elapsed();
    if (waiting.elapsed() - moved >= stuck_patience) {
      return end(options, terminal, view, "some VMs cannot leave " + view.host);
    }
  } while (waiting.again());
  return end(options, terminal, view,
             "not empty within " + std::to_string(options.timeout.count()) + " s");
}

}  // namespace

std::string show_drain(const api::DrainView& view) {
  if (view.drain == "no") {
    return view.host + ": takes VMs again; what has left does not come back by itself\n";
  }
  std::string out, disks;
  for (const api::LeavingRow& row : view.instances) {
    (is_there(row) ? out : disks) += "  " + row.instance + " " + in_words(row) + "\n";
  }
  if (!out.empty()) return view.host + ":\n" + out + disks;
  return view.host + " runs nothing: it can be switched off\n" + disks;
}

int drain(const Options& wanted, Terminal& terminal) {
  Options options = wanted;
  auto answer = ask(options, true);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& preview = std::get<api::DrainView>(answer);
  if (options.dry_run) {
    print(options, terminal, preview, show_drain(preview));
    return exit_done;
  }
  const auto& rows = preview.instances;
  if (!options.yes && std::any_of(rows.begin(), rows.end(), loses)) {
    if (!terminal.asks) return fail(options, terminal, needs_yes(options, preview));
    terminal.err << show_drain(preview)
                 << "The old disks are retained (agentctl disk list), but not used. To leave these "
                    "VMs on the host: --keep-disks\n";
    if (!agreed(terminal, "Drain " + preview.host + "?")) return exit_failed;
  } else if (!options.yes && std::any_of(rows.begin(), rows.end(), is_live)) {
    options.drain.keep_disks = true;
  }
  answer = ask(options, false);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  auto& view = std::get<api::DrainView>(answer);
  if (!options.no_wait) return wait_until_empty(options, terminal, std::move(view));
  print(options, terminal, view, show_drain(view));
  return exit_done;
}

int undrain(const Options& options, Terminal& terminal) {
  Options undone = options;
  undone.drain.undo = true;
  auto answer = ask(undone, false);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::DrainView>(answer);
  print(options, terminal, view, show_drain(view));
  return exit_done;
}

}  // namespace cierzo::ctl
