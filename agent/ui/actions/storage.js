// The actions for snapshots, backups, clones and disks.
import {field_error, get, path, post, post_backup, remove} from "../lib/api.js";
import {date} from "../lib/format.js";
import {bullets, checkbox, choice, href, input, note} from "../lib/widgets.js";
import {has_vm} from "../live/states.js";
import {find_resource, find_vm, seen} from "../live/store.js";
import {show_answer} from "./reports.js";

// Returns the options of a dialog for a request that takes `dry_run` and needs the name.
const destructive = (name, send, body) => ({
  preview: (values) => send({...body, ...values, dry_run: true}),
  name: () => name,
  run: (values) => send({...body, ...values}),
});
// Replacing the disks of a running VM restarts it. `name` is that of a VM or of a resource.
const replacing_disks = (name, send, body) => ({
  ...destructive(name, send, body),
  restarts: () =>
    seen.vms.filter(({vm, resource}) => [vm.name, resource.name].includes(name) && has_vm(vm))
      .length,
});
const snapshots_of = (resource) => path`v1/resources/${resource}/snapshots`;
const to_disks = (verb) => (body) => post("v1/disks/" + verb, body);
const copy_fields =
  () => [input("name", "Name of the copy", {required: true}),
         input("first_address", "First of its new IP addresses", {placeholder: "automatic"})];

export const storage_actions = {
  show_backups: {label: "Backups", role: "reader", href: () => href("backups")},

  take_snapshot: {
    label: "Take snapshot",
    dialog: (resource, instance) => ({
      title: `Take a snapshot of ${instance || resource}`,
      fields: [input("name", "Name (optional)"), input("description", "Description (optional)")],
      preview: (values) => post(snapshots_of(resource), {...values, instance, dry_run: true}),
      run: (values) => post(snapshots_of(resource), {...values, instance}),
    })
  },

  roll_back_snapshot: {
    label: "Roll back",
    danger: true,
    dialog: (resource, name, id, instance) => ({
      title: `Roll ${instance || resource} back to snapshot ${name}`,
      fields: checkbox("no_undo", "Take no snapshot of the present disks first"),
      ...replacing_disks(instance || resource,
                         (body) => post(snapshots_of(resource) + "/rollback", body),
                         {name, id, instance}),
    })
  },

  delete_snapshot: {
    label: "Delete",
    danger: true,
    dialog: (resource, name, id) => ({
      title: `Delete snapshot ${name} of ${resource}`,
      ...destructive(name, (fields) => remove(snapshots_of(resource) + path`/${name}`, fields),
                     {id}),
    })
  },

  clone: {
    label: "Clone",
    async dialog(resource, instance) {
      const {snapshots} = await get(snapshots_of(resource));
      const sources = snapshots.filter((row) => !instance || row.instances.includes(instance))
                        .map(({name}) => [name, "Snapshot " + name]);
      const send = (values, dry_run) =>
        post(path`v1/resources/${resource}/clone`, {...values, instance, dry_run});
      return {
        title: `Clone ${instance || resource}`,
        fields: [
          copy_fields(), choice("snapshot", "Copy from", [["", "The current disks"], ...sources]),
          checkbox("stopped", "Leave the copy stopped")
        ],
        preview: (values) => send(values, true),
        show: ({plan, message, warnings}) => show_answer({...plan, message, warnings}),
        run: (values) => send(values, false),
      };
    }
  },

  back_up: {
    label: "Back up",
    async dialog(resource, instance) {
      const usual = find_resource(resource).backup?.repository;
      const {repositories} = await get("v1/backups/repositories")
                               .catch(() => ({repositories: []}));  // The backup then says why.
      const names = [...new Set([usual, ...repositories.map(({name}) => name)])].filter(Boolean);
      return {
        title: `Back up ${instance || resource}`,
        fields: [
          names.length > 0 && choice("repository", "Repository", names),
          checkbox("full", "Read all data, and not only the changes")
        ],
        run: (values) => post("v1/backups", {resource, instance, ...values}),
      };
    }
  },

  restore_backup: {
    label: "Restore",
    danger: true,
    dialog: (resource, id, repository, instance) => ({
      title: `Restore ${instance || resource} from backup ${id}`,
      ...replacing_disks(instance || resource, (body) => post_backup("restore", body),
                         {resource, id, repository, instance}),
    })
  },

  restore_copy: {
    label: "Restore a copy",
    dialog(resource, id, repository) {
      const send = (values, dry_run) =>
        post_backup("restore", {resource, id, repository, ...values, dry_run});
      async function preview(values) {
        const answer = !find_resource(values.name) && await send(values, true);
        if (!answer.created) throw field_error("name", "A copy needs a name that no resource has.");
        return answer;
      }
      // The request would replace the disks of a resource that has taken the name while the dialog
      // was open.
      const run = (values) => preview(values).then(() => send(values, false));
      return {
        title: `Restore a copy of ${resource} from backup ${id}`,
        fields: copy_fields(),
        preview,
        run
      };
    }
  },

  verify_backup: {
    label: "Verify",
    dialog: (resource, id, repository) => ({
      title: `Verify ${id ? "backup " + id : "the newest backup"} of ${resource}`,
      text: "The backup is booted in isolation, and must pass its health checks.",
      run: () => post_backup("verify", {resource, id, repository}),
    })
  },

  prune_backups: {
    label: "Prune",
    danger: true,
    dialog: (resource) => ({
      title: `Remove the expired backups of ${resource}`,
      preview: () => post_backup("prune", {resource, dry_run: true}),
      show: ({backups}) => bullets(backups.map(({id, created_at}) => `Backup ${id} of ${
                                                 date(created_at)} will be removed.`)) ||
        note("No backup has expired."),
      name: ({backups}) => backups.length > 0 && resource,
      // An empty list would confirm whatever has expired since the dry run.
      run: (_, {backups}) =>
        (backups.length ? post_backup("prune", {resource, confirmed: backups.map(({id}) => id)})
                        : {changes: []}),
    })
  },

  add_repository: {
    label: "Add repository",
    role: "admin",
    dialog: (value) => ({
      title: "Add a backup repository",
      text: "Keep the password outside the cluster. Nobody can restore a backup without it.",
      fields: [
        input("name", "Name", {value, required: true}),
        input("url", "Directory or URL", {required: true, placeholder: "/mnt/nas/backups"}),
        input("password", "Password",
              {type: "password", required: true, autocomplete: "new-password"}),
        input("key", "Access key (S3) or user (REST server)"),
        input("secret", "Secret key (S3) or its password (REST server)", {type: "password"}),
        checkbox("allow_local", "Accept a directory that is not shared (--allow-local)")
      ],
      run: ({key, secret, ...values}) => post_backup("repositories", {
        action: "add",
        ...values,
        credentials: !key ? {}
          : values.url.startsWith("rest:")
          ? {RESTIC_REST_USERNAME: key, RESTIC_REST_PASSWORD: secret}
          : {AWS_ACCESS_KEY_ID: key, AWS_SECRET_ACCESS_KEY: secret}
      }),
    })
  },

  unlock_repository: {
    label: "Unlock",
    role: "admin",
    dialog: (name) => ({
      text:
        "This removes the locks of the repository. Make sure that no other cluster or program is using it.",
      name: () => name,
      run: () => post_backup("repositories", {action: "unlock", name}),
    })
  },

  restore_disk: {
    label: "Restore",
    danger: true,
    dialog: (instance, id) => ({
      title: `Restore disk ${id} of ${instance}`,
      ...replacing_disks(instance, to_disks("restore"), {instance, id})
    })
  },

  purge_disk: {
    label: "Delete",
    danger: true,
    dialog: (instance, id) => ({
      title: `Delete retained disk ${id} of ${instance}`,
      ...destructive(instance, (fields) => remove(path`v1/disks/${id}`, fields), {instance})
    })
  },

  abandon_disk: {
    label: "Abandon disk",
    danger: true,
    dialog: (instance) => ({
      title: `Give up the data of ${instance}`,
      ...destructive(instance, to_disks("abandon"), {instance})
    })
  },

  promote_disk: {
    label: "Promote replica",
    danger: true,
    dialog: (instance) => ({
      title: `Continue ${instance} on its replica`,
      fields: checkbox("force", "Accept a replica that lacks the latest writes"),
      ...destructive(instance, to_disks("promote"), {instance}),
    })
  },

  scrub_disk: {
    label: "Scrub disk",
    dialog(instance) {
      const {primary, in_sync, saved: blocks} = find_vm(instance).vm.replication;
      if (blocks?.suspect_blocks)
        return {
          title: `The disk of ${instance} may be damaged`,
          fields: choice("saved", "The data that a resync has saved",
                         [
                           ["restore", "Write it back; restart the VM afterward"],
                           ["dismiss", "Dismiss it; the guest's data is right"]
                         ]),
          name: () => instance,
          run: ({saved}) => to_disks("scrub")({instance, saved}),
        };
      return {
        title: `Compare and repair the disk copies of ${instance}`,
        fields: choice("keep", "Where the copies differ and no majority decides",
                       [
                         ["", "Only report it"],
                         ...[primary, ...in_sync].map(
                           (host) => [host, `Overwrite the others with the data on ${host}`])
                       ]),
        name: (_, {keep}) => keep && instance,
        run: ({keep}) => to_disks("scrub")({instance, keep}),
      };
    }
  },
};
