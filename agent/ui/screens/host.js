// The screen of one host.
import {action} from "../actions/table.js";
import {state} from "../lib/dom.js";
import {columns, dotted, fact_list, heading, note, section, toolbar} from "../lib/widgets.js";
import {classify_host} from "../live/states.js";
import {find_host, seen} from "../live/store.js";
import {event_column} from "../parts/events.js";
import {
  disk_meter,
  fact_rows,
  memory_meter,
  poll_description,
  usage_section
} from "../parts/objects.js";
import {problem_list} from "../parts/problems.js";
import {vm_section} from "../parts/vm_list.js";

// "Confirm lost" is among the remedies of the host's problem, because the leader knows when it is
// safe to offer.
function draw_heading({host, label, leads}) {
  const {name, witness, voter, reason_codes} = host;
  return heading(
    name,
    dotted(state(...label), leads && "leader",
           witness   ? "witness"
             : voter ? "voter"
                     : "non-voter",
           host.address, host.zone),
    host.healthy && host.reason && note(host.reason),
    toolbar(
      !witness &&
        action(host.drain === "no" && !reason_codes.includes("shutdown") ? "drain" : "undrain",
               name),
      action(reason_codes.includes("maintenance") ? "end_maintenance" : "begin_maintenance", name),
      host.state === "online" && action("upgrade", name)));
}

const status_rows =
  (host) => [["memory and CPUs", memory_meter(host)], ["disk space", disk_meter(host)],
             ["version", host.version], ["ID", host.id],
             ...host.links.map((one) => [`link ${one.number}`, `${one.address}, ${one.state}`])];

export function host_screen(view, name) {
  const description = poll_description(view, "host", name);
  const select = (host = find_host(name)) =>
    ({host, label: classify_host(host), leads: seen.status.leader?.name === name});
  return [
    view.live(select, draw_heading), problem_list(view, (other) => other === name),
    usage_section(view, "host", name),
    columns(
      [
        vm_section(view, ({vm}) => vm.host === name),
        section("Details", null,
                view.polled(
                  description,
                  (found) => fact_list([...status_rows(find_host(name)), ...fact_rows(found)]))),
      ],
      event_column(view, ({subject}) => subject === name, () => description.value?.events || []))
  ];
}
