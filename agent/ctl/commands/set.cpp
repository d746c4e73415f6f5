// agentctl set NAME KEY=VALUE...: changes single settings. The leader writes the manifest.
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {
namespace {

struct SettingOptions : ChangeOptions {
  std::string name;
  std::vector<std::string> assignments;
  bool dry_run = false, print = false;
};

// Returns "ROLE." for one of several instances. A setting cannot apply to only a part of a role.
std::string role_prefix_of(const Context& context, const Named& named) {
  if (named.part().empty()) return {};
  const auto view =
      api_get<api::SettingsView>(context, resource_path(named.resource) + "/settings");
  std::string role = "ROLE";
  for (const api::RoleSettingsRow& row : view.roles()) {
    if (std::ranges::count(row.instances(), named.instance) == 0) continue;
    if (row.instances_size() == 1) return row.name() + ".";
    role = row.name();
  }
  throw Refusal{
      exit_failed, named.instance + " shares its settings with the other VMs of its role",
      "to change all of them, run: agentctl set " + named.resource + " " + role + ".KEY=VALUE"};
}

api::SettingsRequest parse_assignments(const std::vector<std::string>& words,
                                       const std::string& prefix) {
  api::SettingsRequest request;
  std::vector<std::string> errors;
  for (const std::string& word : words) {
    const std::size_t equals = word.find('=');
    const std::string key = (word.starts_with(prefix) ? "" : prefix) + word.substr(0, equals);
    if (equals == word.npos || equals == 0) {
      errors.push_back("'" + word + "': must be KEY=VALUE, such as vm_mem=4G");
    } else if (!request.mutable_values()->insert({key, word.substr(equals + 1)}).second) {
      errors.push_back(key + ": is given twice");
    }
  }
  if (!errors.empty()) throw Refusal{exit_usage, "nothing was changed", {}, errors};
  return request;
}

int run_set_settings(Context& context, const SettingOptions& options) {
  if (options.allow_restart && options.defer_restart)
    throw Refusal{exit_usage, "--allow-restart and --defer-restart exclude each other"};
  const Named named = resolve_name(get_leader_status(context), options.name);
  const auto request = parse_assignments(options.assignments, role_prefix_of(context, named));
  const auto plan = api_post<api::PlanView>(
      context, "/v1/plan/settings/" + encode_path_segment(named.resource) + consent_query(options),
      request);
  if (options.print) return print_answer(context, plan, plan.manifest());
  if (options.dry_run) return print_answer(context, plan, show_plan(plan));
  auto [answer, goals] = store_planned(context, options, plan, "POST",
                                       resource_path(named.resource) + "/settings", request);
  // The protection changes no VM, and is removed just when a VM is down and needs a restore.
  if (request.values_size() == 1 && request.values().contains("protected")) goals.clear();
  return finish_change(context, options, std::move(answer), goals, true);
}

std::vector<Option> declare_set_settings(SettingOptions& options) {
  return {resource_or_instance_argument(options.name).require(),
          Option("KEY=VALUE", &options.assignments, "Setting and its new value").require(),
          dry_run_option(options.dry_run),
          Option("--print", &options.print, "Print the new manifest, and change nothing"),
          yes_option(options.yes),
          new_disks_option(options.new_disks),
          allow_restart_option(options.allow_restart),
          Option("--defer-restart", &options.defer_restart,
                 "Restart no VM; what needs a restart waits for the next one"),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration set_settings_subcommand(
    {.name = "set",
     .summary = "Change memory, CPUs, disks or other settings",
     .description = R"(
Changes the stored manifest, and applies it. It asks like `agentctl apply`, and
refuses if the resource has changed in the meantime.

A key is a path in the manifest that `agentctl get` prints. It needs no role if
the resource has only one. Lists count from 0, and the next number adds an
element. An empty value removes the key. A value in [] or {} is YAML.

A CD, `link` and the I/O limits change while the VM runs. Most other hardware
needs a restart. With --defer-restart, `agentctl status` shows such a change
until the VM is next started, for example by `agentctl restart`.
)",
     .examples = {"agentctl set wiki vm_mem=4G vm_ncpu=2",
                  "agentctl set wiki vm_mem=8G --defer-restart",
                  "agentctl set wiki volumes.data.size=50G volumes.data.mount=/srv",
                  "agentctl set wiki backup.repo=nas backup.at=02:00",
                  "agentctl set win cdrom=", "agentctl set myweb database.vm_mem=8G"}},
    declare_set_settings, run_set_settings);

}  // namespace
}  // namespace cierzo::ctl
