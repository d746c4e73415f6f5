// The links to the consoles of the other hosts, for a page whose own host has failed.
import {make} from "../lib/dom.js";
import {dotted} from "../lib/widgets.js";
import {seen} from "../live/store.js";

// Only a leader knows the URLs, so the browser keeps them for a time without one.
const stored_urls = () => new Map(JSON.parse(localStorage.getItem("consoles")));

export function remember_consoles() {
  if (!seen.status || seen.status.local_view) return;
  const known = stored_urls();
  // A host without a version has not reported to this leader.
  localStorage.setItem(
    "consoles",
    JSON.stringify(seen.status.hosts.map(
      ({name, version, console_url}) => [name, version ? console_url : known.get(name)])));
}

// Returns {name, url} for each host. A host that seemed to be down is included, because the fault
// may be that of this one.
export const other_consoles =
  () => [...stored_urls()]
          .filter(([name]) => name !== seen.agent?.host)
          .map(([name, url]) =>
                 ({name, url: url?.startsWith("https://") && `${url}/${location.hash}`}));

export function draw_consoles(hosts) {
  const links = hosts.filter(({url}) => url).map(({name, url}) => make("a", {href: url}, name));
  return hosts.length > 0 &&
    make("p", {class: "consoles"},
         links.length
           ? ["Continue on another host, and sign in there: ", dotted(...links)]
           : ["To continue on another host, run ", make("code", {}, "agentctl ui"), " there."]);
}
