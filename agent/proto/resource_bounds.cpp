#include "agent/proto/resource_bounds.hpp"

#include <set>

#include "agent/proto/codec.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/script_input.hpp"
#include "resources/storage/conflicts.hpp"

namespace cierzo {
namespace {

// The rest of a message is for what a command gains later, such as outputs and further instances.
constexpr std::size_t command_weight_max = 4 * 1024 * 1024;
// A report repeats the unfinished starts and migrations, of which a host has about ten.
constexpr std::size_t reported_command_weight_max = 128 * 1024;

std::string find_command_excess(const InstanceName& instance, ActionSpec work) {
  Command command;
  command.action = {instance, HostId{1}, std::move(work), {}};
  std::string error;
  (void)encode(command, 0, &error);
  if (!error.empty()) return error;
  if (message_weight(command) > command_weight_max)
    return "its scripts and attributes are too large; put large files into the image";
  command.action = as_reported(command.action);
  if (message_weight(command) > reported_command_weight_max)
    return "it lists too many hosts, addresses, disks or devices";
  return {};
}

// The scripts' own texts are left out, because a type is small.
std::vector<ActionSpec> largest_commands(const DesiredResource& desired, const Instance& instance) {
  std::vector<ActionSpec> commands{StartVm{instance, {}}};
  SetHealthChecks periodic;
  for (const RoleName& name : instance.roles) {
    const RoleType* role = desired.type->role(name);
    if (role == nullptr) continue;
    const ScriptInput input = script_input(desired, instance, name);
    commands.emplace_back(RunScript{{}, name, ScriptKind::start, {}, input});
    if (role->check) periodic.checks.push_back({name, {}, input});
    if (role->metrics || needs_cpu_metric(*desired.resource, name))
      periodic.metrics.push_back({name, {}, input});
  }
  commands.emplace_back(std::move(periodic));
  return commands;
}

}  // namespace

std::string find_exceeded_bound(const DesiredResource& desired) {
  const std::string subject = desired.resource->name.value + ": ";
  std::string error;
  if (!decode_record<Resource>(encode_record(*desired.resource), error)) return subject + error;
  if (error = find_oversized_questions(desired); !error.empty()) return error;
  if (desired.resource->ensure == Ensure::absent) return {};
  // VMs with the same roles differ only in values that the record or the questions contain.
  std::set<std::vector<RoleName>> checked;
  for (const Instance* instance : desired.instances_and_surplus()) {
    if (!checked.insert(instance->roles).second) continue;
    for (ActionSpec& work : largest_commands(desired, *instance)) {
      if (error = find_command_excess(instance->name, std::move(work)); !error.empty())
        return subject + instance->name.value + " cannot be sent to a host: " + error;
    }
  }
  return {};
}

}  // namespace cierzo
