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
      return refuse({exit_failed, "standard input is longer than 100 KiB",
                     "let the command download the data instead"});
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
    context.err << "exec: the " << what
                << " was truncated at 256 KiB; redirect it to a file in the VM\n";
  };
  report_truncation(view.output_truncated(), "output");
  report_truncation(view.errors_truncated(), "error output");
  if (!view.timed_out()) return view.exit_code();
  context.err << "exec: the command was killed after " << wait
              << " s; use --timeout to allow more time\n";
  return exit_timed_out;
}

std::vector<Option> declare_exec(ExecOptions& options) {
  return {instance_argument(options.name),
          Option("CMD", &options.command, "Program and arguments, after --").require(),
          Option("--timeout TIME", &options.timeout,
                 "Kill the command after this time, at most 10m (default: 60s)")
              .accept_time("sm")
              .accept_range(1, 600),
          Option("--stdin", &options.input, "Pass up to 100 KiB of standard input to the command")};
}

const Registration exec_subcommand(
    {.name = "exec",
     .category = Category::vms,
     .position = 20,
     .summary = "Run a command in a VM",
     .description = R"(
Runs the command as root, without a shell or terminal. Up to 256 KiB of each
output stream is printed when it ends.
)",
     .examples = {"agentctl exec myweb-server-1 -- systemctl status apache2"}},
    declare_exec, run_exec);

}  // namespace
}  // namespace cierzo::ctl
