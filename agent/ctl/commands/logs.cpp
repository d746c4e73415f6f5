// agentctl logs INSTANCE: what its machine has written on its console, and its scripts in the
// guest.
#include <algorithm>
#include <thread>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t lines_usual = 40;

// With a heading where it is another one than the last: there may be several at once.
void print_part(const Options& options, Terminal& terminal, const api::LogPart& part,
                std::string& last) {
  if (part.text.empty()) return;
  std::string text;
  if (part.source != last) text = (last.empty() ? "" : "\n") + ("==> " + part.source + " <==\n");
  last = part.source;
  if (options.output == Output::yaml) terminal.out << "---\n";
  print(options, terminal, part, text + part.text + (part.text.back() == '\n' ? "" : "\n"));
  terminal.out.flush();
}

}  // namespace

int logs(const Options& options, Terminal& terminal) {
  api::LogsRequest request;
  request.role = options.role;
  request.lines = static_cast<std::int32_t>(
      std::min<std::size_t>(options.lines.value_or(lines_usual), INT32_MAX));
  std::string last, lacked;
  while (true) {
    auto answer = ask_view<api::LogsView>(
        options, "POST", "/v1/instances/" + in_path(options.name) + "/logs", api::to_json(request));
    std::string lacks;
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      // Once it has begun it goes on through changes of leader and host.
      if (!options.follow || request.marks.empty()) return fail(options, terminal, *refusal);
      lacks = refusal->error.error;
    } else {
      const auto& view = std::get<api::LogsView>(answer);
      lacks = view.lacks;
      for (const api::LogPart& part : view.parts) {
        print_part(options, terminal, part, last);
        request.marks[part.source] = part.next;
      }
    }
    if (lacks != lacked && !lacks.empty()) terminal.err << "logs: " << lacks << "\n";
    lacked = lacks;
    if (!options.follow || !terminal.out.good()) return exit_done;
    std::this_thread::sleep_for(2 * terminal.poll);  // Nothing tells that a file has grown.
  }
}

}  // namespace cierzo::ctl
