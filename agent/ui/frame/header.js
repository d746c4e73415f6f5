// What every screen has at its top: the state of the connection, the banners, and the tab's title
// and icon.
import {action} from "../actions/table.js";
import {at, state} from "../lib/dom.js";
import {age, clock, count} from "../lib/format.js";
import {banner, toolbar} from "../lib/widgets.js";
import {classify_vm} from "../live/states.js";
import {seen} from "../live/store.js";
import {silence_ms} from "../live/stream.js";
import {sorted_problems} from "../parts/problems.js";
import {draw_consoles, other_consoles, remember_consoles} from "./other_hosts.js";

const agent_name = () => seen.agent?.host || "this host";
const is_lost = () => seen.connection === "lost";
const is_stale = () =>
  seen.status !== null && (is_lost() || Date.now() - seen.status_at > silence_ms);

// Returns the tone and the text that sum up the cluster.
export function headline() {
  if (is_lost()) return ["bad", `No connection to ${agent_name()}`];
  if (!seen.status) return ["busy", "Connecting to the agent …"];
  if (seen.status.local_view) return ["bad", `${agent_name()} has no quorum`];
  const [first, ...others] = sorted_problems();
  if (first)
    return [
      first.critical ? "bad" : "warn",
      others.length ? `${others.length + 1} problems need attention` : first.title
    ];
  if (seen.status.maintenance) return ["warn", "Cluster in maintenance, no failover"];
  if (seen.status.network_maintenance) return ["warn", "Network in maintenance, no failover"];
  const unmanaged = seen.status.hosts.filter((host) => host.maintenance).length;
  if (unmanaged) return ["warn", `${count(unmanaged, "host")} in maintenance`];
  const busy =
    seen.vms.filter(({vm, resource}) => !["ok", "off"].includes(classify_vm(vm, resource)[0]))
      .length;
  if (busy) return ["busy", `Cluster healthy, ${count(busy, "VM")} in transition`];
  return [
    "ok", seen.status.resources.length ? "Cluster healthy" : "Cluster healthy, no resources yet"
  ];
}

function link_state() {
  if (is_stale()) return [is_lost() ? "bad" : "warn", `data is ${age(seen.status_at)} old`];
  return is_lost() ? ["bad", "disconnected"]
    : seen.status  ? ["ok", `live from ${agent_name()}`]
                   : ["busy", "connecting"];
}

function banners() {
  const {status, error} = seen,
                 shown = status ? `The page shows the state at ${clock(seen.status_at)}. ` : "";
  return [
    is_lost() && {
      key: "link",
      tone: "bad",
      title: `The agent on ${agent_name()} is not responding.`,
      text: shown + "Reconnecting every few seconds.",
      others: other_consoles()
    },
    !is_lost() && error && {
      key: "error",
      tone: "warn",
      title: "The status is unavailable:",
      text: `${error}. ${shown}`,
      others: !status?.local_view && other_consoles()
    },
    !is_lost() && status?.local_view && {
      key: "local",
      tone: "bad",
      title: `${agent_name()} has no leader:`,
      text: `${
        status
          .no_leader}. This page shows only local information. The other hosts may still have quorum, so check their pages.`,
      others: other_consoles()
    },
    status?.shutdown && {
      key: "shutdown",
      tone: "warn",
      title: "Note:",
      text: status.shutdown,
      remedy: "cancel_shutdown"
    },
    status?.maintenance && {
      key: "maintenance",
      tone: "warn",
      title: "Note:",
      text: status.maintenance,
      remedy: "end_maintenance"
    },
    status?.network_maintenance && {
      key: "network",
      tone: "warn",
      title: "Note:",
      text: status.network_maintenance,
      remedy: "end_network_maintenance"
    },
  ].filter(Boolean);
}

function update_tab() {
  const [tone, title] = headline();
  const color = {ok: "%2322754f", busy: "%231f62a8", warn: "%23b97800", bad: "%23c0392b"}[tone];
  const href =
    `data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><circle cx='8' cy='8' r='7' fill='${
      color}'/></svg>`;
  const link = document.querySelector("link[rel=icon]");
  if (link.getAttribute("href") !== href) link.setAttribute("href", href);
  document.title = [location.hash.split("/")[2], title, "Cierzo"].filter(Boolean).join(" · ");
  document.body.classList.toggle("stale", is_stale());
}

export function mount_header(view) {
  view.list(at("link"), () => [{key: "link", label: link_state()}], ({label}) => state(...label));
  view.list(
    at("banners"), banners,
    ({tone, title, text, others, remedy}) => banner(
      tone, title, text, others && draw_consoles(others), remedy && toolbar(action(remedy))));
  view.on_change(update_tab);
  view.on_change(remember_consoles);
  view.on_close(() => document.body.classList.remove("stale"));
}
