// Renders the live view (agent/api/http/event_stream.hpp) and shows when the connection is lost. Names and texts
// come from users and guests, so they become text nodes and never markup.
import {at, draw, icon, make, set_text, shape, state} from "../lib/dom.js";
import {apply_theme} from "../lib/theme.js";
import {authorization, sign_in, start_session} from "../login/session.js";

const silence_ms = 7000;  // The agent sends a keep-alive every 2 s.
const hidden_ms = 30000;  // A hidden page disconnects, because browsers limit the connections per host.
const history_ms = 15000;  // The leader records a point of each autoscaled role this often.
const events_max = 1000, events_shown = 150, problems_shown = 8, vms_large = 40;

const seen = {agent: null, status: null, status_at: 0, error: "", events: [], known: new Set(),
  histories: new Map()};  // The autoscaling history by "RESOURCE.ROLE".
let connected = false, opened = null;  // opened: the [kind, name] in the details dialog.

const count = (number, what, many = what + "s") => `${number} ${number === 1 ? what : many}`;
const clock = (time) => new Date(time).toLocaleTimeString([], {hour12: false});

// ---- States: each maps to a tone (ok busy warn bad off unseen) and a label

const transitional = ["starting", "booting", "configuring", "draining", "stopping"];

function classify_vm(vm, resource, local) {
  if (vm.state === "failed") return ["bad", "failed"];
  if (vm.health === "failing") return ["bad", "unhealthy"];
  if (vm.health === "flapping") return ["bad", "flapping"];
  if (vm.reason_code === "health_check_unknown") return ["warn", "health unknown"];
  if (vm.state === "running") return ["ok", "running"];
  if (transitional.includes(vm.state)) return ["busy", vm.state];
  if (vm.state === "paused") return ["warn", "paused"];
  if (vm.state === "stopped") return ["off", "stopped"];
  if (vm.state !== "absent" || (local && !vm.host)) return local ? ["unseen", "unknown"] : ["warn", vm.state];
  if (resource.ensure !== "running") return ["off", "stopped"];
  return resource.state === "converging" ? ["busy", "waiting"] : ["warn", "not running"];
}

// Describes a replicated disk in a few words, or with its hosts and its reason.
function disk_word(disk) {
  const percent = disk.bytes > 0 ? ` ${Math.floor(100 * disk.done_bytes / disk.bytes)} %` : "";
  return disk.state === "syncing" ? "syncing" + percent : disk.state.replace("_", " ");
}

function describe_disk(disk) {
  if (!disk) return "";
  if (disk.state === "degraded") return disk.reason ? "degraded: " + disk.reason : "degraded";
  return `${disk_word(disk)}, on ${disk.primary} with a replica on ${disk.replica}`;
}

function classify_host(host, local, self) {
  if (local && host.name !== self) return ["unseen", "unknown"];
  if (host.state === "online") return host.reason && !host.healthy ? ["warn", "needs attention"] : ["ok", "online"];
  const words = {lost: ["bad", "lost"], unreachable: ["warn", "unreachable"], stopped: ["off", "stopped"]};
  return words[host.state] || ["warn", host.state];
}

const autoscaled = (resource) => (resource.scale || []).filter((scale) => scale.autoscale);

// Summarizes the status: hosts with their VMs, problems, and the number of VMs in transition.
function summarize(status, self) {
  const local = status.local_view, hosts = new Map(), problems = [];
  let vms = 0, busy = 0;
  for (const host of status.hosts) {
    const [tone, word] = classify_host(host, local, self);
    const leads = status.leader?.name === host.name;
    const reason = tone === "unseen" ? "" : host.reason;
    hosts.set(host.name, {key: "host " + host.name, host, tone, word, leads, reason, vms: []});
    if (tone === "warn" || tone === "bad") {
      problems.push({key: host.name, tone, title: `${host.name} ${host.state === "online" ? word : "is " + word}`, text: reason});
    }
  }
  for (const cloud of status.clouds || []) {
    const tone = cloud.problem ? "warn" : "ok", title = "Cloud " + cloud.name;
    const use = `${cloud.region}, ${cloud.instance_hours.toFixed(2)} instance-hours used${cloud.gateway ? ", gateway on " + cloud.gateway : ""}`;
    hosts.set("cloud:" + cloud.name, {key: "cloud " + cloud.name, tone, title, reason: cloud.problem || use, vms: []});
    if (cloud.problem) problems.push({key: "cloud " + cloud.name, tone, title: title + " needs attention", text: cloud.problem});
  }
  const nowhere = {key: "nowhere", tone: local ? "unseen" : "busy", vms: [],
    title: local ? "Host unknown" : "Not on any host"};
  for (const resource of status.resources) {
    for (const {role, autoscale} of autoscaled(resource)) {
      const name = `${resource.name}.${role}`;
      if (autoscale.limit) problems.push({key: name + " out", tone: "warn", title: name + " cannot scale out", text: autoscale.limit});
      if (autoscale.problem) problems.push({key: name + " in", tone: "warn", title: name + " cannot scale in", text: autoscale.problem});
    }
    (resource.backup?.problems || []).forEach((text, index) =>
      problems.push({key: `${resource.name} backup ${index}`, tone: "warn", title: `The backups of ${resource.name} need attention`, text}));
    for (const vm of resource.instances) {
      ++vms;
      let [tone, word] = classify_vm(vm, resource, local);
      const disk = vm.replication;
      if (tone === "ok" && disk && disk.state !== "in_sync") [tone, word] = [disk.blocked ? "warn" : "busy", "disk " + disk_word(disk)];
      if (tone === "busy") ++busy;
      if (tone === "warn" || tone === "bad") {
        problems.push({key: vm.name, tone, title: `${vm.name}: ${word}`, text: vm.reason});
        if (!vm.host) nowhere.tone = "warn";
      }
      const place = hosts.get(vm.host) || (tone === "off" ? null : nowhere);
      const prefix = resource.name + "-";
      const short = vm.name.startsWith(prefix) ? vm.name.slice(prefix.length) : vm.name;
      place?.vms.push({name: vm.name, short, of: resource.name, tone, word, roles: vm.roles.join(", ")});
    }
  }
  for (const target of status.failing_notify_targets || [])
    problems.push({key: "notify " + target.name, tone: "warn", title: `Notification target ${target.name} fails`, text: target.error});
  if (status.clock_problem) problems.push({key: "clocks", tone: "warn", title: "A clock is wrong", text: status.clock_problem});
  problems.sort((a, b) => (a.tone === "bad" ? 0 : 1) - (b.tone === "bad" ? 0 : 1));
  return {hosts: [...hosts.values(), ...(nowhere.vms.length ? [nowhere] : [])], problems, vms, busy, local};
}

function headline(cluster, status) {
  if (!connected) return ["bad", `No connection to ${seen.agent?.host || "the agent"}`];
  if (cluster.local) return ["bad", `${seen.agent?.host || "This host"} has no quorum`];
  if (cluster.problems.length === 1) return [cluster.problems[0].tone, cluster.problems[0].title];
  if (cluster.problems.length) return [cluster.problems[0].tone, `${cluster.problems.length} problems need attention`];
  if (cluster.busy) return ["busy", `Cluster healthy, ${count(cluster.busy, "VM")} in transition`];
  return ["ok", status.resources.length ? "Cluster healthy" : "Cluster healthy, no resources yet"];
}

// ---- Drawing

const link_tones = {up: "ok", partial: "warn", down: "bad", unused: "off"};

function draw_host(item) {
  const {host, tone, vms} = item;
  const head = !host ? make("h3", {}, item.title) : make("button", {type: "button", "data-kind": "host", "data-name": host.name},
    make("h3", {}, host.name), item.leads ? make("span", {class: "leads"}, icon("leads"), "leader") : "",
    state(tone, item.word));
  const card = make("article", {class: `host ${tone}${vms.length > vms_large ? " many" : ""}`}, head);
  if (item.reason) card.append(make("p", {class: "why"}, item.reason));
  if (host?.memory_total_kib > 0) {
    const gib = (kib) => (kib / 1048576).toFixed(1);
    const bar = make("b");
    bar.style.setProperty("--used", 100 - 100 * host.memory_free_kib / host.memory_total_kib + "%");
    card.append(make("div", {class: "capacity"}, make("i", {}, bar),
      `${gib(host.memory_free_kib)} of ${gib(host.memory_total_kib)} GiB free, ${host.cpus_free} of ${host.cpus_total} CPUs`));
  }
  if (host?.links?.length && tone !== "unseen") {
    card.append(make("p", {class: "links"}, host.links.map((link) =>
      state(link_tones[link.state] || "unseen", `link ${link.number} ${link.state}`))));
  }
  const list = make("ul", {class: "vms", "aria-label": host ? "VMs on " + host.name : item.title});
  vms.forEach((vm, index) => {
    const label = `${vm.name}, ${vm.word}, ${vm.roles}`;
    list.append(make("li", {}, make("button", {type: "button", class: vm.tone, title: label, "aria-label": label,
      "data-kind": "vm", "data-name": vm.name, tabindex: index ? -1 : 0},
      make("b", {}, vm.short), icon(vm.tone), make("small", {}, vm.tone === "ok" ? vm.of : vm.word))));
  });
  if (vms.length) card.append(list);
  else if (tone === "ok") card.append(make("p", {class: "none"}, host?.witness ? "Witness: votes, but runs no VMs." : "No VMs."));
  return card;
}

// Plots the demand as a line over the desired and the ready instances. A missing metric leaves a gap.
function draw_scaling({role, desired, autoscale}, points) {
  const warm = autoscale.warm.length ? `, ${autoscale.warm_ready} of ${autoscale.warm.length} warm` : "";
  const figure = make("figure", {class: "scaling"}, make("figcaption", {},
    make("b", {}, `${role}: ${count(desired, "instance")}, autoscaled from ${autoscale.min} to ${autoscale.max}${warm}`), autoscale.reason));
  if (points.length < 2) return figure;
  const span = Math.max(1, points[0].age_s), most = Math.max(1, ...points.map((point) => point.desired));
  const top = Math.ceil(Math.min(2 * most, Math.max(most, ...points.map((point) => point.demand ?? 0))));
  const x = (point) => (100 - 100 * point.age_s / span).toFixed(2), y = (value) => (100 - 100 * Math.min(1, value / top)).toFixed(2);
  const steps_of = (key) => "M0 100" + points.map((point) => `H${x(point)}V${y(point[key])}`).join("") + "H100V100Z";
  const line = points.map((point, index) => (point.demand == null ? "" :
    `${points[index - 1]?.demand == null ? "M" : "L"}${x(point)} ${y(point.demand)}`)).join("");
  const ago = span < 120 ? `${span} s` : `${Math.round(span / 60)} min`;
  const plot = shape("svg", {viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img",
    "aria-label": `Demand and instances of ${role} in the last ${ago}, from 0 to ${top}`});
  plot.append(shape("path", {class: "desired", d: steps_of("desired")}), shape("path", {class: "ready", d: steps_of("ready")}),
    shape("path", {class: "demand", d: line}));
  figure.append(make("small", {}, count(top, "instance")), plot, make("small", {}, make("span", {}, ago + " ago"),
    ["demand", "ready", "desired"].map((key) => make("span", {class: "legend " + key}, key)), make("span", {}, "now")));
  return figure;
}

function draw_resource({resource, histories}) {
  const tones = {running: "ok", stopped: "off", converging: "busy", degraded: "warn", failed: "bad"};
  const roles = new Map();
  for (const vm of resource.instances) {
    for (const role of vm.roles) {
      const [up, all] = roles.get(role) || [0, 0];
      roles.set(role, [up + (vm.state === "running" ? 1 : 0), all + 1]);
    }
  }
  const disks = new Map();
  for (const {replication} of resource.instances) {
    if (replication) disks.set(replication.state, (disks.get(replication.state) || 0) + 1);
  }
  const text = [...[...roles].map(([role, [up, all]]) => `${role} ${up} of ${all}`),
    ...[...disks].map(([word, number]) => `${count(number, "disk")} ${word.replace("_", " ")}`)].join(" · ");
  return make("article", {class: "resource"}, make("h3", {}, resource.name, make("span", {}, "  " + resource.type)),
    state(tones[resource.state] || "warn", resource.state), make("p", {}, text),
    resource.backup ? make("p", {}, "backup: " + resource.backup.text) : [],
    autoscaled(resource).map((scale, index) => draw_scaling(scale, histories[index])));
}

function banner(key, tone, title, text) { return {key, tone, title, text}; }

function banners(cluster, status) {
  const list = [], self = seen.agent?.host || "this host";
  if (!connected) {
    list.push(banner("link", "bad", `The agent on ${self} is not responding. `,
      (seen.status_at ? `The page shows the state at ${clock(seen.status_at)}. ` : "") +
      "Reconnecting every few seconds. You can also open the page of another host."));
  } else if (seen.error) {
    list.push(banner("error", "warn", "The status is unavailable: ", seen.error));
  }
  if (connected && cluster?.local) {
    list.push(banner("local", "bad", `${self} has no leader: `, `${status.no_leader}. ` +
      "This page shows only local information. The other hosts may still have quorum, so check their pages."));
  }
  if (status?.mass_failure) list.push(banner("mass-failure", "bad", "Failover is suspended: ", status.mass_failure));
  for (const key of ["shutdown", "maintenance", "clock_problem"]) {
    if (status?.[key]) list.push(banner(key, "warn", "Note: ", status[key]));
  }
  return list;
}

function draw_favicon(tone) {
  const color = {ok: "%2322754f", busy: "%231f62a8", warn: "%23b97800", bad: "%23c0392b"}[tone];
  const href = `data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><circle cx='8' cy='8' r='7' fill='${color}'/></svg>`;
  const link = document.querySelector("link[rel=icon]");
  if (link.getAttribute("href") !== href) link.setAttribute("href", href);
}

function show() {
  const {status, agent} = seen;
  document.body.classList.toggle("stale", !connected && status !== null);
  const late = connected && status && Date.now() - seen.status_at > silence_ms;
  const link = !connected ? ["bad", "disconnected"] : late ? ["busy", "waiting for the leader"] : ["ok", `live from ${agent?.host || "the agent"}`];
  draw(at("link"), [{key: "link", link}], () => make("span", {class: "state " + link[0]}, icon(link[0]), link[1]));
  const cluster = status && summarize(status, agent?.host);
  draw(at("banners"), banners(cluster, status), (b) => make("p", {class: "banner " + b.tone}, make("strong", {}, b.title), b.text));
  if (!cluster) return connected || set_text(at("headline"), headline(null, null)[1]);

  const [tone, title] = headline(cluster, status);
  set_text(at("headline"), title);
  document.title = title + " · Cierzo";
  draw_favicon(tone);
  const facts = {key: "facts", leader: status.leader, hosts: status.hosts.length, vms: cluster.vms, resources: status.resources.length};
  draw(at("facts"), [facts], () => make("span", {}, facts.leader ? icon("leads") : "", facts.leader ? " " : "",
    facts.leader ? make("strong", {}, facts.leader.name) : "No leader", facts.leader ? ` is the leader (term ${facts.leader.term})` : "",
    ` · ${count(facts.hosts, "host")} · ${count(facts.vms, "VM")} in ${count(facts.resources, "resource")}`));
  const problems = cluster.local ? [] : cluster.problems.slice(0, problems_shown);
  const more = cluster.local ? 0 : cluster.problems.length - problems.length;
  if (more) problems.push({key: "more", tone: "warn", title: `and ${more} more`, text: ""});
  draw(at("wrong"), problems, (w) => make("li", {class: w.tone}, icon(w.tone), make("strong", {}, w.title), w.text ? make("p", {}, w.text) : ""));
  draw(at("hosts"), cluster.hosts, draw_host);
  at("resources-section").hidden = cluster.local || !status.resources.length;
  draw(at("resources"), status.resources.map((resource) => ({key: resource.name, resource,
    histories: autoscaled(resource).map(({role}) => seen.histories.get(`${resource.name}.${role}`) || [])})), draw_resource);
  if (opened) show_details();
}

// ---- Events

const steps = ["action", "start", "outputs"];  // Event kinds that are hidden by default.
const event_tones = {"host-lost": "bad", "circuit-breaker": "warn", "mass-failure": "warn", fence: "warn", link: "warn", leader: "leader"};

const names = (event, word) => `${event.subject} ${event.message} ${event.host}`.toLowerCase().includes(word);

function show_events() {
  const word = at("filter").value.trim().toLowerCase(), all = at("all").checked;
  const items = [];
  let day = new Date().toDateString();
  for (const event of seen.events) {
    if ((!all && steps.includes(event.kind)) || !names(event, word)) continue;
    const of = new Date(event.time).toDateString();
    if (of !== day) items.push({key: of, day: of});
    day = of;
    items.push({key: event.id, event});
    if (items.length >= events_shown) break;
  }
  draw(at("events"), items, ({day: title, event}) => {
    if (title) return make("li", {class: "day"}, title);
    const tone = event_tones[event.kind] || "off";
    const fresh = Date.now() - Date.parse(event.time) < 5000 ? " new" : "";
    return make("li", {class: tone + fresh}, make("time", {datetime: event.time}, clock(event.time)), icon(tone === "leader" ? "leads" : tone), make("p", {}, event.message));
  });
  show_strip();
}

// Draws the histogram of the last hour, with one bar for two minutes.
function show_strip() {
  const bars = Array.from({length: 30}, () => ({number: 0, tone: "busy"}));
  for (const event of seen.events) {
    const bar = bars[29 - Math.floor((Date.now() - Date.parse(event.time)) / 120000)];
    if (!bar) continue;
    ++bar.number;
    if (event_tones[event.kind] === "bad") bar.tone = "bad";
    if (event_tones[event.kind] === "warn" && bar.tone !== "bad") bar.tone = "warn";
  }
  draw(at("strip"), bars.map((bar, index) => ({key: String(index), ...bar})), (bar) => {
    const element = make("i", {class: bar.number ? bar.tone : "off"});
    element.style.setProperty("--high", bar.number ? Math.min(100, 12 + 12 * Math.log2(1 + bar.number)) + "%" : "1px");
    return element;
  });
}

function take_events(events) {
  for (const event of events) {
    // Sequence numbers change with the leader, so events are identified by their id.
    if (seen.known.has(event.id)) continue;
    seen.known.add(event.id);
    seen.events.push(event);
  }
  seen.events.sort((a, b) => (a.time < b.time ? 1 : a.time > b.time ? -1 : b.sequence - a.sequence));
  for (const gone of seen.events.splice(events_max)) seen.known.delete(gone.id);
  show_events();
}

// ---- Details of a host or a VM

function details_of(kind, name) {
  if (kind === "host") {
    const host = seen.status.hosts.find((one) => one.name === name);
    return host && [["State", host.state], ["Reason", host.reason], ["Address", host.address],
      ...(host.links || []).map((link) => [`Link ${link.number}`, `${link.address}, ${link.state}`]),
      ["Quorum role", host.witness ? "witness" : host.voter ? "voter" : "non-voter"], ["ID", host.id]];
  }
  for (const resource of seen.status.resources) {
    const vm = resource.instances.find((one) => one.name === name);
    if (vm) {
      return [["State", vm.state], ["Health", vm.health], ["Reason", vm.reason], ["Host", vm.host], ["Address", vm.address],
        ["Cloud instance", vm.cloud?.id && `${vm.cloud.id}, ${vm.cloud.type} in ${vm.cloud.zone}, ${vm.cloud.hours.toFixed(2)} hours`],
        ["Replicated disk", describe_disk(vm.replication)], ["Roles", vm.roles.join(", ")], ["Load", vm.load], ["Resource", `${resource.name} (${resource.type})`]];
    }
  }
  return null;
}

function show_details() {
  const [kind, name] = opened, rows = details_of(kind, name);
  const last = seen.events.filter((event) => event.subject === name || names(event, name.toLowerCase())).slice(0, 12);
  const item = {key: "details", name, rows, last: last.map((event) => event.id)};
  draw(at("details"), [item], () => make("div", {},
    make("header", {}, make("h2", {id: "details-title"}, name), make("button", {type: "button", class: "quiet", "data-name": "close"}, "Close")),
    make("dl", {}, (rows || [["State", "deleted"]]).filter(([, value]) => value !== "" && value !== undefined)
      .flatMap(([title, value]) => [make("dt", {}, title), make("dd", {}, String(value))])),
    last.length ? make("h3", {}, "Recent events") : "",
    make("ul", {}, last.map((event) => make("li", {}, make("time", {datetime: event.time}, clock(event.time)), event.message)))));
}

at("hosts").addEventListener("click", (click) => {
  const button = click.target.closest("button");
  if (!button) return;
  opened = [button.dataset.kind, button.dataset.name];
  show_details();
  at("details").showModal();
});
at("details").addEventListener("click", (click) => {
  if (click.target === at("details") || click.target.dataset.name === "close") at("details").close();
});
at("details").addEventListener("close", () => { opened = null; });

// The VMs of a host are one tab stop, and the arrow keys move between them.
at("hosts").addEventListener("keydown", (key) => {
  const list = key.target.closest(".vms");
  const way = {ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1}[key.key];
  if (!list || !way) return;
  const buttons = [...list.querySelectorAll("button")];
  buttons[(buttons.indexOf(key.target) + way + buttons.length) % buttons.length].focus();
  key.preventDefault();
});
at("hosts").addEventListener("focusin", (focus) => {
  for (const other of focus.target.closest(".vms")?.querySelectorAll("button") || []) other.tabIndex = -1;
  focus.target.tabIndex = 0;
});

// ---- The connection to the agent

function take(message) {
  const lines = message.split("\n");
  const event = lines.find((line) => line.startsWith("event: "))?.slice(7);
  const data = lines.find((line) => line.startsWith("data: "))?.slice(6);
  if (!event || !data) return;
  const payload = JSON.parse(data);
  if (event === "agent") seen.agent = payload;
  if (event === "events") return take_events(payload.events);
  if (event === "agent") return;
  connected = true;  // Only now, so that a connection that closes at once does not count.
  seen.error = event === "error" ? payload.error : "";
  if (event === "status") seen.status = payload;
  if (event === "status" || event === "unchanged") seen.status_at = Date.now();
  show();
  fetch_histories();
}

// The live view has no history, because it would send all of it with every change.
let histories_at = 0;
async function fetch_histories() {
  const resources = seen.status?.resources.filter((resource) => autoscaled(resource).length) || [];
  if (!resources.length || Date.now() - histories_at < history_ms) return;
  histories_at = Date.now();
  for (const {name} of resources) {
    const view = await fetch("v1/describe/" + encodeURIComponent(name), {cache: "no-store", headers: authorization()})
      .then((answer) => answer.json()).catch(() => ({}));  // The last plot stays.
    for (const scale of autoscaled(view.resources?.[0] || {})) seen.histories.set(`${name}.${scale.role}`, scale.autoscale.history);
  }
  show();
}

let disconnect = () => {}, reconnect = () => {};

async function follow() {
  const line = new AbortController();
  let timer;
  const reset_timeout = () => { clearTimeout(timer); timer = setTimeout(() => line.abort(), silence_ms); };
  disconnect = () => line.abort();
  reset_timeout();
  try {
    const answer = await fetch("v1/live", {signal: line.signal, cache: "no-store", headers: authorization()});
    if (answer.status === 401) {
      set_text(at("headline"), "Sign in");
      sign_in(at("login")).then(() => reconnect());
      return false;
    }
    if (!answer.ok) throw new Error(answer.status);
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let text = "";;) {
      const {value, done} = await reader.read();
      if (done) return true;
      reset_timeout();
      text += value;
      if (!value.includes("\n")) continue;
      const messages = text.split("\n\n");
      text = messages.pop();
      messages.forEach(take);
    }
  } finally {
    clearTimeout(timer);
    line.abort();
  }
}

async function watch() {
  for (let pause = 500;; pause = Math.min(5000, pause * 2)) {
    const began = Date.now();
    const allowed = await follow().catch(() => true);
    connected = false;
    if (Date.now() - began > 10000) pause = 500;
    // A restarted agent is back within a second, so the warning is delayed.
    setTimeout(() => { if (allowed && !connected && !document.hidden) show(); }, 1500);
    const wait = !allowed || document.hidden ? 2 ** 31 - 1 : pause;
    await new Promise((resolve) => { reconnect = resolve; setTimeout(resolve, wait); });
  }
}

document.addEventListener("visibilitychange", () => {
  clearTimeout(document.hiding);
  if (document.hidden) document.hiding = setTimeout(() => disconnect(), hidden_ms);
  else reconnect();
});

apply_theme(at("theme"));
at("filter").addEventListener("input", show_events);
at("all").addEventListener("change", show_events);
setInterval(() => { if (connected) show(); }, 5000);
setInterval(show_strip, 60000);
start_session().then(watch);
