// The short form that writes the manifest of one VM, and hands it to the editor.
import {action} from "../actions/table.js";
import {get} from "../lib/api.js";
import {make} from "../lib/dom.js";
import {checkbox, choice, heading, href, input, toolbar, values_of} from "../lib/widgets.js";
import {drafts} from "./drafts.js";

// A JSON string is also a YAML string, so no value can add a key.
const quoted = JSON.stringify;

const write_manifest = ({name, image, memory, cpus, disk, ip, guest, key, stateful, display}) => [
  "generic:", `  ${quoted(name)}:`, "    ensure: running", `    vm_mem: ${memory} MiB`, `    vm_ncpu: ${cpus}`,
  disk && `    disk_size: ${disk} GiB`, display && "    display: vnc", guest !== "agent" && "    channel: none",
  guest === "cloud-init" && ["    network: cloud-init", key && `    ssh_authorized_keys: [${quoted(key)}]`],
  "    vm:", `      ip: ${quoted(ip)}`, `      image: ${quoted(image)}`, `      stateful: ${stateful}`,
].flat().filter(Boolean).join("\n") + "\n";

function onsubmit(event) {
  event.preventDefault();
  drafts.set("", {manifest: write_manifest(values_of(event.target)), files: {}});
  location.hash = href("editor");
}

export function new_vm_screen(view) {
  const images = view.poll(() => get("v1/images"));
  const names = () => [...new Set(images.value?.images.filter((row) => !row.unusable && !row.image.endsWith(".iso")).map((row) => row.image))];
  const key = Object.assign(input("key", "Public SSH key (optional)"), {hidden: true});
  const number = (name, label, value) => input(name, label, {type: "number", min: 1, value, required: Boolean(value), placeholder: !value && "as the image"});
  const oninput = (event) => { key.hidden = values_of(event.currentTarget).guest !== "cloud-init"; };
  return [heading("New VM", "The next step shows the manifest and its plan."), make("form", {class: "fields", onsubmit, oninput},
    input("name", "Name", {required: true}),
    make("label", {}, "Image", view.list(make("select", {name: "image", required: true}), () => names().map((name) => ({key: name})),
      (item) => make("option", {}, item.key))),
    make("div", {class: "row"}, number("memory", "Memory (MiB)", 1024), number("cpus", "vCPUs", 1), number("disk", "Disk (GiB)")),
    input("ip", "IP address, or dhcp if a network has dhcp_servers", {required: true}),
    choice("guest", "The guest's network is configured by",
      [["agent", "the QEMU guest agent"], ["cloud-init", "cloud-init (cloud images)"], ["image", "the guest itself (appliances)"]]), key,
    checkbox("stateful", "Stateful: replicate the disk, and never replace it with an empty one", true), checkbox("display", "Graphical console", true),
    toolbar(make("button", {class: "button primary"}, "Review"), action("import_image")))];
}
