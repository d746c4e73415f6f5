// agentctl events [NAME] [--since] [--follow]: what happened, oldest first; as JSON one object per
// line. Following goes on through leader changes: another leader numbers events for itself, but
// their ids are the same, so none is printed twice.
#include <chrono>
#include <set>
#include <thread>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/time_arguments.hpp"

namespace cierzo::ctl {
namespace {

// Short enough to notice soon that another leader answers.
constexpr auto follow_wait = std::chrono::seconds(5);
constexpr std::size_t followed_from = 10;  // The last so many come first, as `tail -f` has it.

void print_event(const Options& options, Terminal& terminal, const api::EventRow& event) {
  if (options.output == Output::yaml) terminal.out << "---\n";
  print(options, terminal, event, show_event(event));
  terminal.out.flush();
}

class Asker {
 public:
  Asker(const Options& options, std::optional<std::chrono::sys_seconds> since)
      : options_(options), since_(since) {}

  [[nodiscard]] std::string target(std::uint64_t after, bool wait) const {
    std::string text = "/v1/events?after=" + std::to_string(after);
    if (wait) text += "&wait=" + std::to_string(follow_wait.count());
    if (since_) text += "&since=" + std::to_string(since_->time_since_epoch().count());
    if (!options_.name.empty()) text += "&about=" + in_path(options_.name);
    return text;
  }

 private:
  const Options& options_;
  const std::optional<std::chrono::sys_seconds> since_;
};

void keep_last(std::vector<api::EventRow>& events, std::optional<std::size_t> count) {
  if (!count || events.size() <= *count) return;
  events.erase(events.begin(), events.end() - static_cast<std::ptrdiff_t>(*count));
}

int follow(const Options& options, Terminal& terminal, const Asker& asker, bool from_given) {
  std::set<std::string> seen;  // Ids.
  std::string source, trouble;
  std::uint64_t after = options.after;
  while (terminal.out.good()) {  // Until interrupted, or nobody reads any more.
    auto answer = ask_view<api::EventsView>(options, "GET", asker.target(after, !source.empty()),
                                            {}, follow_wait + answer_deadline);
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      // Once it has begun it goes on through changes of leader, and restarts of the agent.
      if (source.empty()) return fail(options, terminal, *refusal);
      if (refusal->error.error != trouble) terminal.err << refusal->error.error << "; waiting\n";
      trouble = refusal->error.error;
      std::this_thread::sleep_for(terminal.poll);  // Nobody answers, so nothing could wake us.
      continue;
    }
    auto& view = std::get<api::EventsView>(answer);
    trouble.clear();
    if (!source.empty() && view.source != source) {
      source = view.source;  // Its events are asked for anew, from its own beginning on.
      after = 0;
      continue;
    }
    const bool first = source.empty();
    source = view.source;
    after = std::max(after, view.last);
    std::vector<api::EventRow> fresh;
    for (api::EventRow& event : view.events) {
      if (event.id.empty() || seen.insert(event.id).second) fresh.push_back(std::move(event));
    }
    if (first && !from_given) keep_last(fresh, options.lines.value_or(followed_from));
    for (const api::EventRow& event : fresh) print_event(options, terminal, event);
  }
  return exit_done;
}

}  // namespace

int events(const Options& options, Terminal& terminal) {
  std::optional<std::chrono::sys_seconds> since;
  if (!options.since.empty()) {
    const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
    since = read_since(options.since, now);
    if (!since) {
      return fail(options, terminal,
                  {exit_usage,
                   {"--since " + options.since + ": is no time",
                    {},
                    "it wants 90s, 10m, 2h, 3d, or 2024-05-01T10:00"}});
    }
  }
  const Asker asker(options, since);
  const bool from_given = since || options.after > 0;
  if (options.follow) return follow(options, terminal, asker, from_given);
  auto answer = ask_view<api::EventsView>(options, "GET", asker.target(options.after, false));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  auto& view = std::get<api::EventsView>(answer);
  if (options.lines) keep_last(view.events, *options.lines);
  for (const api::EventRow& event : view.events) print_event(options, terminal, event);
  return exit_done;
}

}  // namespace cierzo::ctl
