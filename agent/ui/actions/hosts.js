// The actions for hosts and for the cluster.
import {path, post, post_until_answered} from "../lib/api.js";
import {checkbox, choice, href, note} from "../lib/widgets.js";
import {show_answer, show_drain, show_rebalance, show_removal, show_upgrade} from "./reports.js";

const restarts_on_move = (row) => row.restart || (row.loses_disk && row.state !== "blocked");

export const host_actions = {
  show_host: {label: "Details", role: "reader", href: (name) => href("host", name)},

  drain: {
    label: "Drain",
    dialog: (host) => ({
      text: "The VMs leave the host, and it accepts none until you undrain it.",
      fields: [
        checkbox("for_reboot", "Only for a reboot: leave replicas and their snapshots in place"),
        checkbox("leave_vms", "Move only the VMs that keep their disks"),
        checkbox("force", "Even if the quorum depends on this host")
      ],
      preview: (values) => post("v1/hosts/drain", {host, ...values, dry_run: true}),
      show: show_drain,
      restarts: ({instances}) => instances.filter(restarts_on_move).length,
      name: (view) => (view.unreported || view.snapshots_left_behind.length > 0 ||
                       view.instances.some((row) => row.loses_disk)) &&
        host,
      run: (values, {instances}) => post("v1/hosts/drain", {
        host,
        ...values,
        limit_restarts: true,
        restarts: instances.filter(restarts_on_move).map((row) => row.instance)
      }),
    })
  },

  undrain: {
    label: "Undrain",
    dialog: (host) => ({
      text: "The host accepts VMs again. To even out the load, rebalance the cluster afterwards.",
      run: () => post("v1/hosts/drain", {host, undo: true}),
    })
  },

  // Without a host, these two apply to the cluster.
  begin_maintenance: {
    label: "Begin maintenance",
    dialog: (host) => ({
      title: `Begin the maintenance of ${host || "the cluster"}`,
      text:
        "Its VMs keep running, but Cierzo does not start, stop, repair or fail over any of them.",
      fields:
        choice("duration_seconds", "Duration",
               [[3600, "1 hour"], [14400, "4 hours"], [86400, "1 day"], [0, "Until it is ended"]]),
      run: ({duration_seconds}) =>
        post("v1/maintenance", {host, on: true, duration_seconds: Number(duration_seconds)}),
    })
  },

  end_maintenance: {
    label: "End maintenance",
    dialog: (host) => ({
      title: `End the maintenance of ${host || "the cluster"}`,
      text: "Cierzo manages its VMs again.",
      run: () => post("v1/maintenance", {host, on: false}),
    })
  },

  end_network_maintenance: {
    label: "End network maintenance",
    dialog: () => ({
      title: "End the network maintenance",
      text: "A host that loses its network pauses its VMs again, and they fail over.",
      run: () => post("v1/maintenance", {network: true, on: false}),
    })
  },

  confirm_lost: {
    label: "Confirm lost",
    danger: true,
    dialog(...hosts) {
      const chosen = (values) => hosts.filter((host) => values["host " + host] ?? true);
      return {
        title: `Confirm the loss of ${hosts.join(", ")}`,
        text:
          "Confirm only a host that you know to be powered off. If it still runs, its VMs can run twice and corrupt their data.",
        fields: hosts.length > 1 &&
          hosts.map((host) => checkbox("host " + host, `${host} is powered off`, true)),
        preview: (values) => post("v1/hosts/confirm-lost", {hosts: chosen(values), dry_run: true}),
        show:
          (view) => [!view.actions.length && note("No VM would fail over now."), show_answer(view)],
        name: (_, values) => chosen(values).join(" "),
        run: (values) => post("v1/hosts/confirm-lost", {hosts: chosen(values)}),
      };
    }
  },

  remove_host: {
    label: "Remove host",
    role: "admin",
    danger: true,
    dialog: (name) => ({
      text:
        "The host is no longer a member or a voter, and the cluster no longer uses the disks on it. To return, it must join again.",
      preview: () => post("v1/plan/host-loss", {hosts: [name]}),
      show: show_removal,
      name: () => name,
      run: () => post("v1/hosts/change", {action: "remove", name}),
    })
  },

  upgrade: {
    label: "Upgrade",
    role: "admin",
    dialog: (host) => ({
      label: "Upgrade and reboot if needed",
      text:
        "The host is drained, runs its upgrade program, reboots if it needs to, and is undrained. Its replicas stay in place.",
      fields: [
        checkbox("new_disks", "Restart stateless VMs on empty disks if they cannot migrate"),
        checkbox("leave_snapshots", "Leave snapshots behind that cannot move")
      ],
      preview: (values) =>
        post_until_answered("v1/hosts/upgrade", {hosts: [host], ...values, dry_run: true}),
      show: show_upgrade,
      name: () => host,
      run: (values) => post("v1/hosts/upgrade", {hosts: [host], ...values}),
    })
  },

  rebalance: {
    label: "Rebalance",
    dialog: () => ({
      title: "Rebalance the cluster",
      preview: () => post("v1/rebalance", {}),
      show: show_rebalance,
      restarts: ({moves}) => moves.filter(restarts_on_move).length,
      name: ({moves}) =>
        moves.find((row) => row.loses_disk || row.snapshots_left_behind.length)?.instance,
      run: (_, {moves}) =>
        (moves.length
           ? post("v1/rebalance", {begin: true, instances: moves.map((row) => row.instance)})
           : {changes: []}),
    })
  },

  cancel_shutdown: {
    label: "Start the resources",
    dialog: () => ({
      text: "This cancels the shutdown of the cluster.",
      run: () => post("v1/cluster/shutdown", {cancel: true}),
    })
  },

  cancel_job: {
    label: "Cancel job",
    dialog: (id, title) => ({
      text: `"${title}" ends, and cleans up what it has begun.`,
      run: () => post(path`v1/jobs/${id}/cancel`),
    })
  },
};
