// The list of VMs, the screen of one VM, and its logs.
import {action} from "../actions/table.js";
import {path, post} from "../lib/api.js";
import {make, state} from "../lib/dom.js";
import {
  columns,
  dotted,
  fact_list,
  heading,
  link,
  note,
  section,
  toolbar,
  warnings
} from "../lib/widgets.js";
import {classify_vm, describe_disk, has_vm} from "../live/states.js";
import {find_vm} from "../live/store.js";
import {backup_section, snapshot_section} from "../parts/copies.js";
import {event_column} from "../parts/events.js";
import {hardware_section} from "../parts/hardware.js";
import {fact_rows, poll_description, usage_section} from "../parts/objects.js";
import {problem_list} from "../parts/problems.js";
import {vm_section} from "../parts/vm_list.js";

const log_lines = 300;

export const vms_screen =
  (view) => [heading("All VMs", null, toolbar(action("new_vm"))), vm_section(view, () => true)];

function draw_heading({vm, resource, is_alone}) {
  const start =
    resource.ensure === "stopped" ? action("start", resource.name) : action("start_vm", vm.name);
  const names = has_vm(vm)
    ? ["console", "screen", "logs", "migrate_vm", "restart_vm", "stop_vm", "reset_vm"]
    : vm.state === "stopped" ? ["logs"]
                             : ["logs", "stop_vm"];
  return heading(
    vm.name,
    dotted(state(...classify_vm(vm, resource)), vm.host && ["on ", link("host", vm.host)],
           [vm.roles.join(", "), " of ", link("resource", resource.name)], vm.address),
    vm.empty_after_failover && note("This VM is stateless: it gets an empty disk in a failover."),
    vm.reason && note(vm.reason),
    toolbar(
      vm.state === "stopped" && start, names.map((name) => action(name, vm.name)),
      resource.ensure !== "absent" &&
        [action("clone", resource.name, vm.name), is_alone && action("delete", resource.name)]));
}

const status_rows = ({health, interfaces, cloud, replication, standby, load, seat}) => [
  ["health", health], ["seat", seat], ["load", load],
  ["addresses", interfaces.flatMap((one) => one.addresses).join(", ")],
  ["replicated disk", describe_disk(replication)], ["last scrub", replication?.scrub?.result],
  [
    "standby",
    standby &&
      standby.state + (standby.host && ` on ${standby.host}`) +
        (standby.reason && `: ${standby.reason}`)
  ],
  [
    "cloud instance",
    cloud?.id && `${cloud.id}, ${cloud.type} in ${cloud.zone}, ${cloud.hours.toFixed(2)} hours`
  ]];

export function vm_screen(view, name) {
  const {vm, resource} = find_vm(name), description = poll_description(view, "instance", name);
  const select = (found = find_vm(name)) => ({
    vm: found.vm,
    resource: {...found.resource, instances: null},
    is_alone: found.resource.instances.length === 1
  });
  return [
    view.live(select, draw_heading), problem_list(view, (other) => other === name),
    columns(
      [
        hardware_section(view, name),
        usage_section(view, "vm", name),
        section("Details", vm.replication && action("scrub_disk", name),
                view.polled(description, (found) => fact_list([
                                           ...status_rows(found.resources?.[0]?.instances[0] ?? vm),
                                           ...fact_rows(found)
                                         ]))),
        snapshot_section(view, resource.name, name),
        backup_section(view, resource.name, name),
      ],
      event_column(view, ({subject}) => subject === name, () => description.value?.events || []))
  ];
}

export function logs_screen(view, name) {
  const logs = view.poll(() => post(path`v1/instances/${name}/logs`, {lines: log_lines}), 4000);
  return [
    heading("Logs", [`The last ${log_lines} lines of each log of `, link("vm", name)]),
    view.polled(
      logs,
      ({parts,
        warning}) => [parts.filter(({source, text}) => text || source === "console")
                        .sort((a, b) => a.source.localeCompare(b.source))
                        .map(({source, text}) => section(
                               source, null, make("pre", {class: "card", tabindex: 0}, text))),
                      warning && warnings([warning])])
  ];
}
