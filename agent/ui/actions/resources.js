// The actions for a whole resource.
import {get, path, post, request} from "../lib/api.js";
import {count} from "../lib/format.js";
import {checkbox, href, input} from "../lib/widgets.js";
import {find_resource} from "../live/store.js";

// What an apply refuses unless the user allows it.
export const apply_options = () =>
  checkbox("new_disks", "Allow changes that replace or remove disks of stateful VMs");

// A restart needs no checkbox, because the plan names each one, and the user confirms the plan by
// name.
export const with_restarts = (options) => ({...options, allow_restart: true});

// Returns the parameter that confirms the loss of data which the user has seen in the plan. Other
// requests omit it, because a leader of the previous release refuses it.
export const consent_to = (plan) =>
  (plan?.changes?.some((row) => row.removes_disks) ? {confirm: true} : {});

export const resource_actions = {
  show_resource: {label: "Details", role: "reader", href: (name) => href("resource", name)},
  new_vm: {label: "New VM", href: () => href("new-vm")},
  new_resource: {label: "New resource", href: () => href("editor")},
  edit: {label: "Edit manifest", href: (name) => href("editor", name)},

  start: {
    label: "Start",
    dialog: (name) => ({
      text: "All of its VMs start, including those that were stopped one by one.",
      run: () => post(path`v1/resources/${name}/start`),
    })
  },

  stop: {
    label: "Stop",
    dialog(name) {
      const vms = find_resource(name).instances, in_cloud = vms.filter((vm) => vm.cloud).length;
      return {
        text: [
          `This shuts down ${count(vms.length - in_cloud, "VM")}, and keeps the disks.`,
          in_cloud > 0 &&
            ` It also terminates ${count(in_cloud, "cloud instance")}, whose disks are deleted.`
        ],
        name: () => in_cloud > 0 && name,
        run: () => post(path`v1/resources/${name}/stop`),
      };
    }
  },

  scale: {
    label: "Scale",
    dialog(name) {
      const {scale} = find_resource(name);
      // A role that the user leaves alone may be autoscaled in the meantime.
      const changed = (values) =>
        Object.fromEntries(scale.filter(({role, desired}) => values["role " + role] !== desired)
                             .map(({role}) => [role, values["role " + role]]));
      const send = (values, options) =>
        post(path`v1/resources/${name}/scale`, {roles: changed(values), ...options});
      return {
        fields: scale.map(
          ({role, desired, address_count}) =>
            input("role " + role, `Instances of ${role} (at most ${address_count})`,
                  {type: "number", min: 0, max: address_count, value: desired, required: true})),
        preview: async (values) =>
          (Object.keys(changed(values)).length ? send(values, {dry_run: true})
                                               : {message: "Change a number to see the effects."}),
        name: (_, values) =>
          scale.some(({role, desired}) => values["role " + role] < desired) && name,
        run: (values, plan) => send(values, consent_to(plan)),
      };
    }
  },

  retry: {
    label: "Retry",
    dialog: (name, instance) => ({
      title: `Retry ${instance || name}`,
      text:
        "This closes the circuit breakers and resets the backoff, so that failed services are repaired now.",
      run: () => post(path`v1/resources/${name}/retry`, {instance}),
    })
  },

  roll_back: {
    label: "Roll back",
    danger: true,
    dialog: (name, revision = 0) => ({
      title: `Roll ${name} back to ${revision ? "revision " + revision : "its previous revision"}`,
      fields: apply_options(),
      preview: (options) =>
        post("v1/plan", {rollback: {[name]: revision}, ...with_restarts(options)}),
      name: () => name,
      run: (options, {changes}) => post("v1/apply", {
        rollback: {[name]: revision},
        ...with_restarts(options),
        planned: Object.fromEntries(changes.map((row) => [row.name, row.before]))
      }),
    })
  },

  delete: {
    label: "Delete",
    danger: true,
    dialog: (name) => ({
      fields: checkbox("purge", "Erase the disks now, instead of retaining them"),
      preview: ({purge}) => get(path`v1/plan/deletion/${name}?purge=${purge}`),
      name: () => name,
      run: ({purge}, {changes}) =>
        request("DELETE", path`v1/resources/${name}?planned=${changes[0].before}&purge=${purge}`),
    })
  },

  undelete: {
    label: "Undelete",
    dialog(name, id) {
      const send = (values, dry_run) =>
        post(path`v1/resources/${name}/undelete`, {...values, id, dry_run});
      return {
        fields: checkbox("partial", "Go on although disks are missing"),
        preview: (values) => send(values, true),
        run: (values) => send(values, false),
      };
    }
  },
};
