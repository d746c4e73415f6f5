// agentctl apply FILE...: reads and checks everything here, sends it as a whole, and waits until
// the site is as declared. On a terminal it shows what would change and asks; a script has said all
// with its manifest.
//
// agentctl apply --plan FILE: exactly what was planned, or nothing.
#include <istream>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/manifest_loader.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t plan_file_max = 16 * 1024 * 1024;  // Base64 of what an agent takes at most.

int apply_plan(const Options& options, Terminal& terminal) {
  std::string error;
  const auto text = read_text(options.plan_file, terminal.in, plan_file_max, error);
  auto read = text ? api::from_json<api::ApplyRequest>(*text) : api::JsonError{error};
  if (const auto* mistake = std::get_if<api::JsonError>(&read)) {
    return fail(options, terminal,
                {exit_failed,
                 {options.plan_file + ": " + mistake->text + "; nothing was changed",
                  {},
                  "make such a file with: agentctl plan --out FILE MANIFEST"}});
  }
  auto& request = std::get<api::ApplyRequest>(read);
  if (request.resources.empty() || request.planned.empty()) {
    return fail(options, terminal,
                {exit_failed,
                 {options.plan_file + ": is no plan; nothing was changed",
                  {},
                  "make one with: agentctl plan --out FILE MANIFEST"}});
  }
  return change_declared(options, terminal, std::move(request), Unasked::goes_on, "");
}

}  // namespace

int apply(const Options& options, Terminal& terminal) {
  if (options.dry_run) return plan(options, terminal);
  if (!options.plan_file.empty()) return apply_plan(options, terminal);
  Declared declared = read_declared(options, terminal.in);
  if (const int mistakes = report(options, terminal, declared)) return mistakes;
  declared.request.new_disks = options.new_disks;
  return change_declared(options, terminal, std::move(declared.request), Unasked::goes_on, "");
}

}  // namespace cierzo::ctl
