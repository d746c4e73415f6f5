// agentctl status [NAME] [--watch]: what is wrong, at a glance. Without a leader it shows what the
// asked host knows by itself, says so, and exits 4.
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <thread>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/watch.hpp"
#include "manifests/nearest.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration look_deadline = std::chrono::seconds(10);

Refusal unknown_name(const std::string& name, const api::StatusView& view) {
  std::vector<std::string> known;
  for (const api::ResourceRow& resource : view.resources) known.push_back(resource.name);
  const auto near = manifests::nearest(name, known);
  return {exit_failed,
          {"no resource '" + name + "'",
           {},
           near ? "did you mean '" + *near + "'?" : "see all with: agentctl status"}};
}

std::variant<api::StatusView, Refusal> look(const Options& options) {
  auto answer = ask_view<api::StatusView>(options, "GET", "/v1/status", {}, look_deadline);
  if (options.name.empty() || std::holds_alternative<Refusal>(answer)) return answer;
  auto& view = std::get<api::StatusView>(answer);
  const auto named = [&](const api::ResourceRow& r) { return r.name == options.name; };
  if (std::none_of(view.resources.begin(), view.resources.end(), named)) {
    return unknown_name(options.name, view);
  }
  std::erase_if(view.resources, [&](const api::ResourceRow& r) { return !named(r); });
  return answer;
}

// Interrupting is how a watch ends, so it ends well; the prompt gets a line of its own.
void end_well(int /*number*/) {
  [[maybe_unused]] const ssize_t written = ::write(STDOUT_FILENO, "\n", 1);
  ::_exit(exit_done);
}

// As many lines as the terminal has, each written over what was there.
void redraw(Terminal& terminal, const std::string& text) {
  std::string out = "\x1b[H";
  std::size_t at = 0, lines = 1;
  while (at < text.size() && (terminal.rows == 0 || lines < terminal.rows)) {
    const std::size_t end = std::min(text.find('\n', at), text.size());
    out += text.substr(at, end - at) + "\x1b[K\n";
    at = end + 1;
    ++lines;
  }
  terminal.out << out << "\x1b[J" << std::flush;
}

int watch(const Options& options, Terminal& terminal) {
  const bool draws = terminal.live && options.output == Output::table;
  for (const int number : {SIGINT, SIGTERM}) std::signal(number, end_well);
  Watch watch;
  std::string shown, trouble;
  bool begun = false;
  const auto began = std::chrono::steady_clock::now();
  if (draws) terminal.out << "\x1b[2J";
  while (terminal.out.good()) {  // Until interrupted, or nobody reads any more.
    auto answer = look(options);
    const auto elapsed = std::chrono::steady_clock::now() - began;
    std::string now;
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      // A name that is not there at the beginning is a mistake; later it was deleted.
      if (!begun) return fail(options, terminal, *refusal);
      now = refusal->error.error;
    }
    if (terminal.measure != nullptr) terminal.measure(terminal);
    if (const auto* view = std::get_if<api::StatusView>(&answer)) {
      const auto lines = watch.look(*view, elapsed);
      const Look as{terminal.colour, terminal.columns, !options.name.empty()};
      if (draws) {
        const std::string under_way = watch.progress(*view, as);
        shown = under_way + (under_way.empty() ? "" : "\n") + show_status(*view, as);
      } else if (options.output != Output::table) {
        const std::string json = api::to_json(*view);
        if (json != shown) print(options, terminal, *view, {});
        shown = json;
      } else {
        if (!begun) terminal.out << show_status(*view, as);
        for (const std::string& line : lines) terminal.out << line << "\n";
      }
      begun = true;
    }
    if (draws) {
      redraw(terminal, (now.empty() ? "" : now + "; waiting\n\n") + shown);
    } else if (now != trouble && !now.empty()) {
      terminal.err << now << "; waiting\n";
    }
    trouble = now;
    terminal.out.flush();
    std::this_thread::sleep_for(terminal.poll);  // A poll: the site tells nobody by itself.
  }
  return exit_done;
}

}  // namespace

int status(const Options& options, Terminal& terminal) {
  if (options.watch) return watch(options, terminal);
  auto answer = look(options);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::StatusView>(answer);
  print(options, terminal, view,
        show_status(view, {terminal.colour, terminal.columns, !options.name.empty()}));
  return view.local_view ? exit_no_leader : exit_done;
}

}  // namespace cierzo::ctl
