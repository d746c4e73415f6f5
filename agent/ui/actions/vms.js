// The actions for one VM.
import {path, post} from "../lib/api.js";
import {checkbox, choice, href} from "../lib/widgets.js";
import {find_vm, seen} from "../live/store.js";

const send = (name, verb) => (values) => post(path`v1/instances/${name}/${verb}`, values);

export function other_hosts(name) {
  const fits = (host) => host.state === "online" && !host.witness && host.drain === "no" &&
    host.name !== find_vm(name)?.vm.host;
  return seen.status.hosts.filter(fits).map((host) => host.name);
}

export const vm_actions = {
  show_vm: {label: "Details", role: "reader", href: (name) => href("vm", name)},
  logs: {label: "Logs", href: (name) => href("logs", name)},
  console: {label: "Serial console", href: (name) => path`ui/console.html#vm=${name}&kind=serial`},
  screen: {label: "Screen", href: (name) => path`ui/console.html#vm=${name}&kind=vnc`},

  start_vm: {
    label: "Start",
    dialog: (name) => ({text: "The VM starts on its current disks.", run: send(name, "start")})
  },

  stop_vm: {
    label: "Stop",
    dialog: (name) => ({
      text: "The VM stays stopped until you start it.",
      fields: checkbox(
        "force", "Power it off without a shutdown, and lose the data that the guest has not saved"),
      name: (_, {force}) => force && name,
      run: send(name, "stop"),
    })
  },

  restart_vm: {
    label: "Restart",
    dialog: (name) => ({
      text: "The guest shuts down, and the VM starts with its current settings.",
      run: send(name, "restart"),
    })
  },

  reset_vm: {
    label: "Reset",
    danger: true,
    dialog: (name) => ({
      text: "The VM reboots without a shutdown. Data that the guest has not saved is lost.",
      name: () => name,
      run: send(name, "reset"),
    })
  },

  migrate_vm: {
    label: "Migrate",
    dialog: (name) => ({
      text: "The VM is live-migrated together with its local disks.",
      fields: [
        choice("host", "Destination", [["", "Let Cierzo choose"], ...other_hosts(name)]),
        checkbox("leave_snapshots", "Allow snapshots to stay behind, where they expire")
      ],
      name: (_, {leave_snapshots}) => leave_snapshots && name,
      run: send(name, "migrate"),
    })
  },
};
