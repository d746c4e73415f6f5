// Snapshots, retained disks, images and free space.
import {action} from "../actions/table.js";
import {get} from "../lib/api.js";
import {make} from "../lib/dom.js";
import {date, size} from "../lib/format.js";
import {dotted, heading, link, note, section, table, toolbar, warnings} from "../lib/widgets.js";
import {seen} from "../live/store.js";
import {snapshot_section} from "../parts/copies.js";
import {disk_meter} from "../parts/objects.js";

const draw_disks =
  (answer) => [table(answer.disks, "No retained disks.", {
                 Disk: (row) => [link("vm", row.instance),
                                 make("small", {}, dotted(row.id, size(row.size_bytes)))],
                 Host: (row) => link("host", row.host),
                 Retained: (row) => [date(row.retained_at), make("small", {}, row.reason)],
                 Expires: (row) =>
                   (row.kept_for ? ["never", make("small", {}, "It has " + row.kept_for)]
                                 : date(row.expires_at)),
                 "": (row) => (row.restoring ? "being restored"
                                             : toolbar(action("restore_disk", row.instance, row.id),
                                                       action("purge_disk", row.instance, row.id))),
               }),
               warnings(answer.warnings)];

const draw_deletions = ({deletions}) => table(deletions, "No deleted resources.", {
  Resource: (row) => [row.name, make("small", {}, size(row.size_bytes))],
  Deleted: (row) => [date(row.deleted_at), make("small", {}, "by " + row.user)],
  Expires: (row) => row.expires_at && date(row.expires_at),
  "": (row) => toolbar(action("undelete", row.name, row.id)),
});

const draw_images = ({images}) =>
  table([...new Set(images.map((row) => row.image))].map(
          (name) => images.filter((row) => row.image === name)),
        "No images.", {
          Name: (copies) => copies[0].image,
          Size: (copies) => copies[0].size_bytes > 0 && size(copies[0].size_bytes),
          Hosts: (copies) => [copies.map((row) => row.host).join(", "),
                              copies.map((row) => row.reason &&
                                           make("small", {}, `${row.host}: ${row.reason}`))],
          "": (copies) => toolbar(action("delete_image", copies[0].image)),
        });

export function storage_screen(view) {
  const polled = (target, build) => view.polled(view.poll(() => get(target)), build);
  return [
    heading("Storage"),
    section(
      "Disk space", null,
      view.list(
        make("div", {class: "hosts"}),
        () => seen.status.hosts.filter((host) => host.disk_total_bytes || host.state !== "online")
                .map((host) => ({key: host.name, host})),
        ({host}) => make("article", {class: "host"}, make("h3", {}, link("host", host.name)),
                         disk_meter(host) || note(`Unknown: the host is ${host.state}.`)))),
    snapshot_section(view), section("Deleted resources", null, polled("v1/disks", draw_deletions)),
    section("Retained disks", null, polled("v1/disks", draw_disks)),
    section("Images", action("import_image"), polled("v1/images", draw_images))
  ];
}
