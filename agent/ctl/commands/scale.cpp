// agentctl scale NAME ROLE=N...: changes the number of instances of a role. The number is stored
// separately from the manifest.
#include <optional>

#include "agent/ctl/confirm.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"
#include "manifests/number.hpp"

namespace cierzo::ctl {
namespace {

struct ScaleOptions : ResourceOptions {
  std::vector<std::string> counts;  // Each is ROLE=N.
  bool dry_run = false, yes = false;
};

// Parses "server=4". Returns nothing for any other form.
std::optional<std::pair<std::string, std::int32_t>> parse_count(const std::string& text) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos || equals == 0) return std::nullopt;
  const auto number = manifests::parse_number<std::int32_t>(text.substr(equals + 1));
  if (!number || *number < 0) return std::nullopt;
  return std::pair{text.substr(0, equals), *number};
}

int run_scale(Context& context, const ScaleOptions& options) {
  api::ScaleRequest request;
  std::vector<std::string> errors;
  for (const std::string& word : options.counts) {
    const auto count = parse_count(word);
    if (!count) {
      errors.push_back("'" + word + "': must be ROLE=N, where N is 0 or more");
    } else if (!request.mutable_roles()->insert({count->first, count->second}).second) {
      errors.push_back("'" + word + "': " + count->first + " is given twice");
    }
  }
  if (!errors.empty()) {
    throw Refusal{exit_usage, "nothing was changed", {}, errors};
  }
  const std::string path = resource_path(options.name) + "/scale";
  request.set_dry_run(true);
  const auto preview = api_post(context, path, request);
  if (options.dry_run) return print_dry_run(context, preview, show_changes(preview));
  const Harm harm = harm_of(preview.changes());
  if (!options.yes) confirm_by_harm(context, harm, show_changes(preview), "Scale in?");
  request.set_dry_run(false);
  if (harm == Harm::data_loss) request.set_confirm(true);
  const auto accepted = api_post(context, path, request);
  const bool is_stopped =
      !accepted.changes().empty() && accepted.changes(0).ensure() == api::DesiredState::stopped;
  return finish_change(context, options, accepted,
                       {{options.name, is_stopped ? Ensure::stopped : Ensure::running}});
}

std::vector<Option> declare_scale(ScaleOptions& options) {
  return {resource_argument(options.name).require(),
          Option("ROLE=N", &options.counts, "Role and its number of instances").require(),
          dry_run_option(options.dry_run),
          yes_option(options.yes),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration scale_subcommand({.name = "scale",
                                     .summary = "Change the number of instances of a role",
                                     .description = R"(
The maximum is the number of addresses of the role. Surplus VMs are drained and
stopped, and their disks are retained. That asks on a terminal, and needs
confirmation or --yes for stateful VMs. The number overrides the manifest until
its `count` changes. For an autoscaled role, the number must be from `min` to
`max`, and the policy continues from it.
)",
                                     .examples = {"agentctl scale myweb server=4"}},
                                    declare_scale, run_scale);

}  // namespace
}  // namespace cierzo::ctl
