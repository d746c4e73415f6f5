// The page of a student: the VMs of one seat, with links to their consoles.
import {request} from "../lib/api.js";
import {at, fill, make} from "../lib/dom.js";
import {apply_theme} from "../lib/theme.js";
import {explain} from "../login/form.js";
import {session, sign_in, sign_out, start_session} from "../login/session.js";

// With rel=opener, the new tab gets a copy of the session.
const console_link = (vm, kind, label) => make("a", {
  class: "button",
  target: "_blank",
  rel: "opener",
  href: "console.html#" + new URLSearchParams({vm: vm.instance, kind}),
  "aria-label": `${label} of ${vm.instance}`
},
                                               label);

function draw_seat({lab, user, vms}) {
  fill(at("headline"), `${user} in ${lab}`);
  fill(at("content"),
       make("ul", {id: "seat-vms"},
            vms.map((vm) => make("li", {},
                                 make("div", {}, make("h2", {}, vm.instance),
                                      make("code", {}, `ssh ${user}@${vm.address}`)),
                                 console_link(vm, "serial", "Terminal"),
                                 vm.has_display && console_link(vm, "vnc", "Screen")))));
}

async function ask_for_card() {
  fill(at("headline"), "Your lab seat");
  at("sign-out").hidden = true;
  await sign_in(at("content"));
  await show_seat();
}

async function show_seat() {
  at("sign-out").hidden = false;
  try {
    draw_seat(await request("GET", "v1/seat"));
  } catch (error) {
    if (error.status === 401) return ask_for_card();
    fill(at("content"),
         make("div", {class: "fields"},
              make("p", {role: "alert"},
                   error.status === 503 ? "The lab is unavailable at the moment." : explain(error)),
              make("button", {class: "button", onclick: show_seat}, "Try again")));
  }
}

apply_theme(at("theme"));
at("sign-out").onclick = () => sign_out().then(ask_for_card);
start_session().then(() => (session()?.role === "seat" ? show_seat() : ask_for_card()));
