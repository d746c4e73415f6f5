// The actions for one VM.
import {path, post} from "../lib/api.js";
import {checkbox, choice, href} from "../lib/widgets.js";
import {has_vm} from "../live/states.js";
import {find_vm, seen} from "../live/store.js";
import {iso_names} from "./images.js";

const send = (name, verb) => (values) => post(path`v1/instances/${name}/${verb}`, values);

const force_field = () => checkbox(
  "force", "Power it off without a shutdown, and lose the data that the guest has not saved");

export function other_hosts(name) {
  const fits = (host) => host.state === "online" && !host.witness && host.drain === "no" &&
    host.name !== find_vm(name)?.vm.host;
  return seen.status.hosts.filter(fits).map((host) => host.name);
}

export const vm_actions = {
  show_vm: {label: "Details", role: "reader", href: (name) => href("vm", name)},
  logs: {label: "Logs", href: (name) => href("vm", name, "logs")},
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
      fields: force_field(),
      name: (_, {force}) => force && name,
      run: send(name, "stop"),
    })
  },

  restart_vm: {
    label: "Restart",
    dialog: (name) => ({
      text: "The guest shuts down, and the VM starts with its current settings.",
      fields: force_field(),
      name: (_, {force}) => force && name,
      run: send(name, "restart"),
    })
  },

  rescue_vm: {
    label: "Rescue from a CD",
    dialog: async (name) => ({
      title: `Rescue ${name} from a CD`,
      label: has_vm(find_vm(name).vm) ? "Restart from the CD" : "Start from the CD",
      text:
        "The VM boots once from the CD, with its disks attached. Work on its Screen; Cierzo does not reset, configure or update it meanwhile. Its next boot is from its disk.",
      fields: [
        choice("rescue_cd", "ISO image", await iso_names()),
        has_vm(find_vm(name).vm) && force_field()
      ],
      name: (_, {force}) => force && name,
      run: send(name, "restart"),
    })
  },

  end_rescue: {
    label: "End rescue",
    dialog: (name) => ({
      title: `End the rescue of ${name}`,
      label: "Restart from its disk",
      text:
        "Unmount the disks in the rescue system first, because it may ignore the request to shut down.",
      run: send(name, "restart"),
    })
  },

  reset_vm: {
    label: "Reset",
    danger: true,
    dialog: (name) => ({
      label: "Reset and reboot",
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
