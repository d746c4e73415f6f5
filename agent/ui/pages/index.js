// The web console. docs/design/CONSOLE.md describes its parts.
import {drafts} from "../editor/drafts.js";
import {mount_header} from "../frame/header.js";
import {mount_job_bar} from "../frame/job_bar.js";
import {mount_router} from "../frame/router.js";
import {at, fill, make} from "../lib/dom.js";
import {close_menus_on_use} from "../lib/menu.js";
import {apply_theme} from "../lib/theme.js";
import {heading} from "../lib/widgets.js";
import {follow_jobs} from "../live/jobs.js";
import {announce} from "../live/store.js";
import {reconnect, watch} from "../live/stream.js";
import {View} from "../live/view.js";
import {has_notice, session, sign_in, sign_out, start_session} from "../login/session.js";

let frame = null, last_user = null;

// Draws everything for the current user.
function open_frame() {
  const {user, role} = session() ?? {};
  if (user !== last_user) drafts.clear();
  last_user = user;
  frame = new View();
  for (const mount of [follow_jobs, mount_header, mount_router, mount_job_bar]) mount(frame);
  fill(
    at("user"), user && make("span", {}, `${user} (${role})`),
    make("button", {class: "quiet", onclick: user ? leave : () => ask_to_sign_in().then(reconnect)},
         user ? "Sign out" : "Sign in"));
}

async function ask_to_sign_in() {
  frame?.close();
  document.querySelector("dialog")?.close();
  for (const id of ["menu", "link", "user", "banners", "job-bar"]) fill(at(id));
  fill(at("screen"), heading("Sign in"), make("div", {id: "login"}));
  document.title = "Sign in · Cierzo";
  await sign_in(at("login"));
  open_frame();
}

// The reload drops all that the page knows.
async function leave() {
  drafts.clear();
  await sign_out();
  location.reload();
}

apply_theme(at("theme"));
close_menus_on_use();
at("page").focus();  // The keys scroll only an element that has the focus.
at("skip").onclick = () => at("main").focus();
setInterval(announce, 1000);
await start_session();
if (!session() && has_notice())
  await ask_to_sign_in();
else
  open_frame();
watch(ask_to_sign_in);
