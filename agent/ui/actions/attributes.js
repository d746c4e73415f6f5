// The actions that change attributes of a manifest: the hardware of a VM, and the backup schedule.
// The agent writes the manifest. A field is named after its key in SettingsView (api.proto), so the
// agent's errors find it.
import {ApiError, get, path, post} from "../lib/api.js";
import {choice, field_row, input, more_fields} from "../lib/widgets.js";
import {find_vm} from "../live/store.js";
import {iso_names} from "./images.js";
import {consent_to} from "./resources.js";
import {deferral_field} from "./restarts.js";

export const load_settings = async (resource) =>
  ({...await get(path`v1/resources/${resource}/settings`), resource});

// Returns the settings of the role that decides the hardware of a VM.
export async function load_hardware(vm) {
  const {resource, revision, roles} = await load_settings(find_vm(vm).resource.name);
  const role = roles.find(({instances}) => instances.includes(vm));
  if (!role) throw new ApiError(404, {error: `the manifest of ${resource} no longer has ${vm}`});
  return {...role, resource, revision, role: role.name};
}

export const sharing_note = ({role, instances = []}) =>
  instances.length > 1 && `A change applies to all ${instances.length} VMs of the role ${role}.`;

// A setting with several values is a JSON array.
function abridge_list(text) {
  const all = text?.startsWith("[") ? JSON.parse(text) : [text];
  return (all.length > 3 ? [all[0], "…", all.at(-1)] : all).join(", ");
}

export function describe_interface({values}, index) {
  const [ip, ips, ipv6, network, vlan] =
    ["ip", "ips", "ipv6", "network", "vlan"].map((key) => values[`interfaces.${index}.${key}`]);
  return [
    ip, abridge_list(ips), abridge_list(ipv6), network && "network " + network,
    vlan && "VLAN " + vlan
  ].filter(Boolean)
    .join(", ");
}

// Returns the options of a form that sends its values, or `body(values)`. `field_of(key)` is the
// field for an error. The dry run names each restart, so the button is the consent to it.
function change(settings, {
  text,
  fields,
  body = (values) => ({values}),
  field_of = (key) => key,
  new_disks = false,
  ...options
}) {
  const {resource, role, revision} = settings;
  const send = (target) => ({defer_restart, ...values}, plan) => {
    const query = new URLSearchParams(
      {planned: revision, allow_restart: true, new_disks, defer_restart, ...consent_to(plan)});
    return post(`${target}?${query}`, {role, ...body(values)}).catch((error) => {
      for (const row of error.body.diagnostics ?? []) row.field = field_of(row.field);
      throw error;
    });
  };
  return {
    label: "Apply",
    text: [text, sharing_note(settings)].filter(Boolean).join(" "),
    fields: [fields, deferral_field()],
    preview: send(path`v1/plan/settings/${resource}`),
    run: send(path`v1/resources/${resource}/settings`),
    name: ({changes}) => changes.some((row) => row.removes_disks) && resource,
    ...options
  };
}

// Returns the action for describe(settings, vm, ...), which returns the options of change().
const of_hardware = (label, describe, danger) => ({
  label,
  danger,
  async dialog(vm, ...more) {
    const settings = await load_hardware(vm);
    return change(settings, await describe(settings, vm, ...more));
  }
});

const adding = (key) => (values) => ({values, added: [key]});
const removing = (key) => () => ({values: {[key]: ""}});
const setting = ({values}, key, label, attributes) =>
  input(key, label, {value: values[key], ...attributes});

async function interface_fields(settings, index) {
  const key = (name) => `interfaces.${index}.${name}`, {networks} = await get("v1/networks");
  const is_list = key("ips") in settings.values ||
    (settings.instances.length > 1 && !(key("ip") in settings.values));
  return [
    choice(key("network"), "Network",
           [["", "The network of the address"], ...networks.map(({name}) => name)],
           settings.values[key("network")]),
    setting(settings, key(is_list ? "ips" : "ip"),
            `${is_list ? "IP addresses" : "IP address"}, dhcp or unmanaged`, {required: true}),
    field_row(setting(settings, key("vlan"), "VLAN tag", {placeholder: "as the network"}),
              settings.instances.length === 1 &&
                setting(settings, key("mac"), "MAC address", {placeholder: "automatic"}))
  ];
}

const cd_field = async ({cdroms}, index) =>
  choice(`cdrom.${index}`, "ISO image", await iso_names(), cdroms[index]);

// The labels of the limits, by their keys.
export const io_limits = {
  disk_bandwidth: "Disk bandwidth",
  disk_iops: "Disk requests per second",
  network_bandwidth: "Network bandwidth"
};

export const attribute_actions = {
  resize_vm: of_hardware(
    "Edit",
    (settings, vm) => ({
      title: `Memory and CPUs of ${vm}`,
      fields: [
        field_row(setting(settings, "vm_mem", "Memory", {required: true}),
                  setting(settings, "vm_ncpu", "vCPUs", {required: true})),
        more_fields(
          "Limits for growing without a restart",
          field_row(setting(settings, "vm_mem_max", "Maximum memory", {placeholder: "off"}),
                    setting(settings, "vm_ncpu_max", "Maximum vCPUs", {placeholder: "off"})))
      ],
    })),

  add_disk: of_hardware(
    "Add disk",
    (_, vm) => ({
      title: `Add a disk to ${vm}`,
      text:
        "With a mount point, Cierzo formats and mounts the disk. Without one, the guest gets an empty disk.",
      fields: [
        field_row(input("name", "Name", {required: true, placeholder: "data"}),
                  input("size", "Size", {required: true, placeholder: "20G"})),
        input("mount", "Mount point (optional)")
      ],
      body: ({name, size, mount}) => adding(`volumes.${name}`)(
        {[`volumes.${name}.size`]: size, [`volumes.${name}.mount`]: mount}),
      field_of: (key) =>
        (key.startsWith("volumes.") ? key.match(/^volumes\.[^.]*\.(size|mount)$/)?.[1] ?? "name"
                                    : key),
    })),

  grow_disk:
    of_hardware("Grow", (settings, vm, volume) => ({
                          title: `Grow ${volume ? "disk " + volume : "the root disk"} of ${vm}`,
                          text: "A disk can never shrink again.",
                          fields: setting(settings, volume ? `volumes.${volume}.size` : "disk_size",
                                          "New size", {required: true, placeholder: "20G"}),
                        })),

  remove_disk: of_hardware("Remove", (_, vm, volume) => ({
                                       title: `Remove disk ${volume} from ${vm}`,
                                       label: "Remove",
                                       body: removing(`volumes.${volume}`),
                                       new_disks: true,
                                       name: () => volume
                                     }),
                           true),

  add_interface: of_hardware("Add interface",
                             async (settings, vm) => ({
                               title: `Add an interface to ${vm}`,
                               fields: await interface_fields(settings, settings.interface_count),
                               body: adding(`interfaces.${settings.interface_count}`),
                             })),

  edit_interface: of_hardware(
    "Edit", async (settings, vm, index) => ({
              title: `Change interface ${index + 1} of ${vm}`,
              text: settings.values.guest_setup !== "agent" &&
                "This guest keeps its own network settings, so change them in the guest too.",
              fields: await interface_fields(settings, index),
            })),

  remove_interface: of_hardware(
    "Remove",
    (settings, vm, index) => ({
      title: `Remove interface ${index + 1} (${describe_interface(settings, index)}) from ${vm}`,
      label: "Remove",
      body: removing(`interfaces.${index}`),
    }),
    true),

  connect_network: of_hardware(
    "Connect network",
    (_, vm) => ({
      title: `Connect ${vm} to the network`,
      text:
        "If this VM is a copy, first give its guest its own address, on the screen or the serial console.",
      body: () => ({values: {link: "up"}}),
    })),

  disconnect_network: of_hardware(
    "Disconnect", (_, vm) => ({
                    title: `Disconnect ${vm} from the network`,
                    label: "Disconnect",
                    text: "All of its interfaces lose their link, as if their cables were pulled.",
                    body: () => ({values: {link: "down"}}),
                  })),

  limit_io:
    of_hardware("Edit", (settings, vm) => ({
                          title: `I/O limits of ${vm}`,
                          text: "A bandwidth needs a unit, such as 50MiB/s or 400Mbit/s.",
                          fields: Object.entries(io_limits).map(
                            ([key, label]) => setting(settings, key, label, {placeholder: "off"})),
                        })),

  add_cd: of_hardware("Add CD", async (settings, vm) => ({
                                  title: `Add a CD to ${vm}`,
                                  fields: await cd_field(settings, settings.cdroms.length),
                                  body: adding(`cdrom.${settings.cdroms.length}`)
                                })),

  change_cd: of_hardware(
    "Change",
    async (settings, vm, index) =>
      ({title: `Change CD ${index + 1} of ${vm}`, fields: await cd_field(settings, index)})),

  remove_cd: of_hardware("Remove", ({cdroms}, vm, index) => ({
                                     title: `Remove ${cdroms[index] ?? "the CD"} from ${vm}`,
                                     label: "Remove",
                                     body: removing(`cdrom.${index}`)
                                   })),

  schedule_backups: {
    label: "Schedule",
    async dialog(resource) {
      const [settings, {repositories}] =
        await Promise.all([load_settings(resource), get("v1/backups/repositories")]);
      const field = (key, label, placeholder) =>
        setting(settings, "backup." + key, label, {placeholder});
      return change(settings, {
        title: `Backup schedule of ${resource}`,
        text: repositories.length ? "If you say how many backups to keep, all others are removed."
                                  : "An admin must first add a repository on the Backups screen.",
        fields: [
          choice("backup.repo", "Repository",
                 [...repositories.map(({name}) => name), ["", "None: no scheduled backups"]],
                 settings.values["backup.repo"]),
          field_row(field("every", "Every", "daily, or 4h"), field("at", "Or at", "mon-fri 22:30"),
                    field("time_zone", "Time zone", "UTC")),
          field_row(["last", "hourly", "daily", "weekly", "monthly", "yearly"].map(
            (period) => field("keep." + period, "Keep " + period))),
          field("verify", "Verify the newest backup every", "weekly, or off")
        ],
        body: (values) => ({values: values["backup.repo"] ? values : {backup: ""}}),
        // Other numbers can remove backups.
        name: (_, values) =>
          Object.keys(values).some((key) => key.startsWith("backup.keep.") &&
                                     values[key] !== (settings.values[key] ?? "")) &&
          resource,
      });
    }
  },
};
