// agentctl exec INSTANCE -- CMD...: runs a command in a guest, wherever it runs, through its guest
// agent. Output and errors come when it has ended, and its exit code is this one's.
#include <iterator>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t input_max = 100 * 1024;  // bytes: what a guest agent takes at once

}  // namespace

int exec(const Options& options, Terminal& terminal) {
  const auto refuse = [&](const Refusal& refusal) {
    fail(options, terminal, refusal);
    return exit_not_run;
  };
  api::ExecRequest request;
  request.command = options.command;
  if (options.input) {
    request.input.assign(std::istreambuf_iterator<char>(terminal.in), {});
    if (request.input.size() > input_max) {
      return refuse({exit_failed,
                     {"the standard input is longer than 100 KiB",
                      {},
                      "have the command fetch it over the network"}});
    }
  }
  const std::string wait = std::to_string(options.limit.count());
  auto answer = ask_view<api::ExecView>(
      options, "POST", "/v1/instances/" + in_path(options.name) + "/exec?wait=" + wait,
      api::to_json(request), options.limit + 2 * answer_deadline);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return refuse(*refusal);
  const auto& view = std::get<api::ExecView>(answer);
  print(options, terminal, api::ExecShown{view}, view.output);
  terminal.out.flush();
  if (options.output == Output::table) terminal.err << view.errors;
  const auto tell = [&terminal](bool cut, const char* what) {
    if (!cut) return;
    terminal.err << "exec: its " << what
                 << " was longer than 256 KiB, and the rest is gone: have it written to a file\n";
  };
  tell(view.output_cut, "output");
  tell(view.errors_cut, "error output");
  if (!view.timed_out) return view.exit_code;
  terminal.err << "exec: it was ended after " << wait << " s; --timeout gives it more\n";
  return exit_timed_out;
}

}  // namespace cierzo::ctl
