// Shows the screen that the URL's fragment names: #/KIND, #/KIND/NAME or #/KIND/NAME/TAB.
import {has_role} from "../actions/table.js";
import {new_vm_screen} from "../editor/new_vm.js";
import {editor_screen} from "../editor/screen.js";
import {at, fill, make} from "../lib/dom.js";
import {heading, href} from "../lib/widgets.js";
import {announce, find_host, find_resource, find_vm, is_expected, seen} from "../live/store.js";
import {View} from "../live/view.js";
import {missing} from "../parts/objects.js";
import {backup_files_screen} from "../screens/backup_files.js";
import {backups_screen} from "../screens/backups.js";
import {host_screen, hosts_screen} from "../screens/host.js";
import {job_screen, jobs_screen} from "../screens/jobs.js";
import {overview_screen} from "../screens/overview.js";
import {resource_screen} from "../screens/resource.js";
import {settings_screen} from "../screens/settings.js";
import {storage_screen} from "../screens/storage.js";
import {vm_screen, vms_screen} from "../screens/vm.js";
import {headline} from "./header.js";

// `show(view, name, tab)` returns the elements of a screen. With `find`, the screen is open only
// while its object exists. `under` is the screen that the menu marks for it.
const screens = new Map([
  ["", {show: overview_screen, menu: "Overview"}],
  ["vms", {show: vms_screen, menu: "VMs"}],
  ["hosts", {show: hosts_screen, menu: "Hosts"}],
  ["backups", {show: backups_screen, menu: "Backups"}],
  ["storage", {show: storage_screen, menu: "Storage"}],
  ["jobs", {show: jobs_screen, menu: "Jobs"}],
  ["editor", {show: editor_screen, menu: "Editor", role: "operator"}],
  ["settings", {show: settings_screen, menu: "Settings", role: "operator"}],
  ["new-vm", {show: new_vm_screen, role: "operator", under: "vms"}],
  ["resource", {show: resource_screen, find: find_resource, noun: "resource"}],
  ["vm", {show: vm_screen, find: find_vm, noun: "VM", under: "vms"}],
  ["host", {show: host_screen, find: find_host, noun: "host", under: "hosts"}],
  ["job", {show: job_screen, under: "jobs"}],
  ["files", {show: backup_files_screen, role: "operator", under: "backups"}],
]);

function read_fragment() {
  try {
    const [, kind = "", name = "", tab = ""] = location.hash.split("/").map(decodeURIComponent);
    return [screens.has(kind) ? kind : "", name, tab];
  } catch {
    return ["", "", ""];
  }
}

// Returns the element that says why a screen cannot be shown, or null.
function find_obstacle({find, noun, role = "reader"}, name) {
  if (!seen.status) return heading(headline()[1]);
  if (!has_role(role)) return heading("Not allowed", `This screen needs the role ${role}.`);
  if (!find || find(name)) return null;
  return is_expected(name) ? heading(name, "Loading …") : missing(noun, name);
}

addEventListener("hashchange", announce);

// The router listens before its screens do, so it closes a screen before that could miss its
// object.
export function mount_router(frame) {
  let view = null, shown = null, fragment = location.hash;
  frame.on_close(() => view.close());
  frame.on_change(() => {
    const [kind, name, tab] = read_fragment(), obstacle = find_obstacle(screens.get(kind), name);
    const wanted = JSON.stringify([kind, name, tab, obstacle?.textContent]);
    if (wanted === shown) return;
    shown = wanted;
    const is_tab_change = at("tabs")?.contains(document.activeElement),
          {under = kind} = screens.get(kind);
    view?.close();
    view = new View();
    fill(at("screen"), obstacle || screens.get(kind).show(view, name, tab));
    fill(at("menu"),
         [...screens].map(
           ([key, {menu, role = "reader"}]) => menu && has_role(role) &&
             make("a", {href: href(key), "aria-current": key === under && "page"}, menu)));
    if (fragment === location.hash) return;
    document.querySelector("dialog")?.close();
    at("page").scrollTo(0, 0);
    // After the Back key, the focus returns to the tile that the user has opened.
    ((is_tab_change && document.querySelector("#tabs [aria-current]")) ||
     [...document.querySelectorAll("#hosts a")].find((tile) => tile.hash === fragment) ||
     at("main"))
      .focus({preventScroll: true});
    fragment = location.hash;
  });
}
