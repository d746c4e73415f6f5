// agentctl logs INSTANCE: shows the console output of a VM and the logs of its scripts.
#include <algorithm>
#include <thread>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct LogsOptions {
  std::string name, role;
  std::optional<std::size_t> lines;
  bool follow = false;
};

constexpr std::size_t default_lines = 40;

// Prints a part, with a heading if it is from another log than the `last` one.
void print_part(Context& context, const api::LogPart& part, std::string& last) {
  if (part.text().empty()) return;
  std::string text;
  if (part.source() != last)
    text = (last.empty() ? "" : "\n") + ("==> " + part.source() + " <==\n");
  last = part.source();
  print_record(context, part, text + part.text() + (part.text().back() == '\n' ? "" : "\n"));
}

int run_logs(Context& context, const LogsOptions& options) {
  const std::string instance = single_instance(context, options.name);
  api::LogsRequest request;
  request.set_role(options.role);
  request.set_lines(static_cast<std::int32_t>(
      std::min<std::size_t>(options.lines.value_or(default_lines), INT32_MAX)));
  std::string last, last_warning;
  while (true) {
    auto answer = ask_view<api::LogsView>(
        context, "POST", "/v1/instances/" + encode_path_segment(instance) + "/logs",
        api::to_request_json(request));
    std::string warning;
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      // After the first response, --follow tolerates changes of the leader and the host.
      if (!options.follow || request.offsets().empty()) throw *refusal;
      warning = refusal->message;
    } else {
      const auto& view = std::get<api::LogsView>(answer);
      warning = view.warning();
      for (const api::LogPart& part : view.parts()) {
        print_part(context, part, last);
        (*request.mutable_offsets())[part.source()] = part.offset();
      }
    }
    if (warning != last_warning && !warning.empty()) context.err << "logs: " << warning << "\n";
    last_warning = warning;
    if (!options.follow || !context.out.good()) return exit_done;
    // Logs have no long poll. Each request runs a command in the guest, so poll at half the rate.
    std::this_thread::sleep_for(2 * context.poll);
  }
}

std::vector<Option> declare_logs(LogsOptions& options) {
  return {
      instance_argument(options.name),
      Option("--follow", &options.follow, "Keep printing new output"),
      Option("--role ROLE", &options.role, "Show only the script logs of this role"),
      Option("--tail N", &options.lines, "Number of lines to show from each log (default: 40)")};
}

const Registration logs_subcommand(
    {.name = "logs",
     .summary = "Show a VM's console output and script logs",
     .description = R"(
The console output needs no guest agent, so it also shows why a VM does not
boot.
)",
     .examples = {"agentctl logs myweb-server-1 --role server --follow"}},
    declare_logs, run_logs);

}  // namespace
}  // namespace cierzo::ctl
