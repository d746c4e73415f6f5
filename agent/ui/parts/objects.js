// What the screens of resources, VMs and hosts have in common.
import {get, path} from "../lib/api.js";
import {fill, make, state} from "../lib/dom.js";
import {size} from "../lib/format.js";
import {failure, heading, link, meter, note, section, table} from "../lib/widgets.js";
import {classify_vm} from "../live/states.js";
import {announce, seen} from "../live/store.js";

const vms_shown = 100;

export const missing = (kind, name) => heading(name, `The cluster has no ${kind} of this name. It may have been deleted.`);

// A resource hides a host of the same name.
export const poll_description = (view, kind, name) =>
  view.poll(() => get(path`v1/describe/${name}`).then((found) => (found.kind === kind ? found : {facts: [], events: []})));

export const fact_rows = ({facts}) => facts.map(({subject, name, value}) => [subject ? `${name} (${subject})` : name, value]);

export const memory_meter = (host) => host.memory_total_kib > 0 && meter(1 - host.memory_free_kib / host.memory_total_kib,
  `${(host.memory_free_kib / 2 ** 20).toFixed(1)} of ${(host.memory_total_kib / 2 ** 20).toFixed(1)} GiB free, ${host.cpus_free} of ${host.cpus_total} CPUs`);

export const disk_meter = (host) => host.disk_total_bytes > 0 &&
  meter(1 - host.disk_free_bytes / host.disk_total_bytes, `${size(host.disk_free_bytes)} of ${size(host.disk_total_bytes)} free`);

// Lists the VMs for which `is_wanted({vm, resource})` is true, including stopped ones.
export function vm_section(view, is_wanted) {
  let limit = vms_shown;
  const filter = make("input", {type: "search", placeholder: "Filter", "aria-label": "Filter VMs", oninput: announce});
  const select = () => {
    const rows = seen.vms.filter(is_wanted).map(({vm, resource}) =>
      ({name: vm.name, state: classify_vm(vm, resource), resource: resource.name, host: vm.host, address: vm.address, reason: vm.reason}))
      .filter((row) => Object.values(row).join(" ").toLowerCase().includes(filter.value.trim().toLowerCase()));
    return {rows: rows.slice(0, limit), total: rows.length};
  };
  return section("Virtual machines", filter, view.live(select, ({rows, total}) => [
    table(rows, "No VMs.", {
      Name: (row) => link("vm", row.name),
      State: (row) => [state(...row.state), row.reason && make("small", {}, row.reason)],
      Resource: (row) => link("resource", row.resource),
      Host: (row) => link("host", row.host),
      Address: (row) => row.address,
    }),
    total > rows.length && note(make("button", {class: "button", onclick: () => { limit = Infinity; announce(); }}, `Show all ${total}`))]));
}

export function usage_section(view, kind, name) {
  const element = make("section");
  import("../usage/graphs.js").then(({mount_usage}) => view.is_open && view.on_close(mount_usage(element, kind, name)),
    () => fill(element, failure({message: "The graphs cannot be loaded. Reload the page."})));
  return element;
}
