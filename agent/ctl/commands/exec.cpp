// agentctl exec INSTANCE -- CMD...: runs a command in a guest on any host. The output is printed
// when the command has ended, and agentctl exits with the command's exit code.
#include <iterator>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct ExecOptions {
  std::string name;
  std::vector<std::string> command;
  std::chrono::seconds timeout{60};
  bool input = false;
};

constexpr std::size_t input_max = 100 * 1024;  // The guest agent's limit, in bytes.

api::ExecText as_text(const api::ExecView& view) {
  api::ExecText shown;
  shown.set_instance(view.instance());
  shown.set_host(view.host());
  shown.set_exit_code(view.exit_code());
  shown.set_output(view.output());
  shown.set_errors(view.errors());
  shown.set_output_truncated(view.output_truncated());
  shown.set_errors_truncated(view.errors_truncated());
  shown.set_timed_out(view.timed_out());
  return shown;
}

int run_exec(Context& context, const ExecOptions& options) {
  const auto refuse = [&](const Refusal& refusal) {
    fail(context, refusal);
    return exit_not_run;
  };
  api::ExecRequest request;
  api::append(*request.mutable_command(), options.command);
  if (options.input) {
    request.mutable_input()->assign(std::istreambuf_iterator<char>(context.in), {});
    if (request.input().size() > input_max) {
      return refuse({exit_failed, "the standard input is longer than 100 KiB",
                     "have the command fetch it over the network"});
    }
  }
  const std::string wait = std::to_string(options.timeout.count());
  auto answer = ask_view<api::ExecView>(
      context, "POST", "/v1/instances/" + encode_path_segment(options.name) + "/exec?wait=" + wait,
      api::to_json(request), options.timeout + 2 * answer_deadline);
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return refuse(*refusal);
  const auto& view = std::get<api::ExecView>(answer);
  print(context, as_text(view), view.output());
  context.out.flush();
  if (context.output == Output::table) context.err << view.errors();
  const auto report_truncation = [&context](bool cut, const char* what) {
    if (!cut) return;
    context.err << "exec: its " << what
                << " was longer than 256 KiB, and the rest is gone: have it written to a file\n";
  };
  report_truncation(view.output_truncated(), "output");
  report_truncation(view.errors_truncated(), "error output");
  if (!view.timed_out()) return view.exit_code();
  context.err << "exec: it was ended after " << wait << " s; --timeout gives it more\n";
  return exit_timed_out;
}

std::vector<Option> declare_exec(ExecOptions& options) {
  return {instance_argument(options.name),
          Option("CMD", &options.command, "the program and its arguments, behind --").require(),
          Option("--timeout TIME", &options.timeout,
                 "after which it is ended, up to 10m; as it stands: 60s")
              .accept_time("sm")
              .accept_range(1, 600),
          Option("--stdin", &options.input, "pass on the standard input, up to 100 KiB")};
}

const Registration exec_subcommand({290, "exec",
                                    "run a command in a guest, as root; ends with its exit code",
                                    "agentctl exec myweb-server-1 -- systemctl status apache2"},
                                   declare_exec, run_exec);

}  // namespace
}  // namespace cierzo::ctl
