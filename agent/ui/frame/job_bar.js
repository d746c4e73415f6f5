// The bar at the bottom of every screen. It shows the work in progress, and the results of this
// user's actions.
import {at, icon, make} from "../lib/dom.js";
import {age, count} from "../lib/format.js";
import {href} from "../lib/widgets.js";
import {dismiss, job_title, jobs, notices} from "../live/jobs.js";
import {count_vms_on, has_vm, is_open} from "../live/states.js";
import {seen} from "../live/store.js";

const work_shown = 3;

// An apply and a drain are no jobs of the API, so their progress comes from the status.
function work_in_status({resources, hosts}) {
  const converging =
    resources.filter(({state}) => state === "converging").map(({name, ensure, instances}) => {
      const done =
        instances.filter((vm) => (ensure === "running" ? vm.state === "running" : !has_vm(vm)))
          .length;
      return {
        url: href("resource", name),
        title: `${{running: "Converge", stopped: "Stop", absent: "Delete"}[ensure]} ${name}`,
        text: `${done} of ${count(instances.length, "VM")} ${
          ensure === "running" ? "running" : "stopped"}`,
        share: done / instances.length
      };
    });
  const draining = hosts.filter((host) => host.drain === "all" && count_vms_on(host.name))
                     .map(({name}) => ({
                            url: href("host", name),
                            title: "Drain " + name,
                            text: count(count_vms_on(name), "VM") + " left"
                          }));
  return [...draining, ...converging];
}

function items() {
  const work = (jobs.value || []).filter(is_open).map((job) => ({
                                                        id: job.id,
                                                        url: href("jobs"),
                                                        title: job_title(job),
                                                        share: job.done_bytes / job.bytes,
                                                        text: [
                                                          job.message || job.state, job.progress,
                                                          jobs.error && `${age(jobs.at)} ago`
                                                        ].filter(Boolean)
                                                                .join(", ")
                                                      }));
  if (seen.status && !seen.status.local_view) work.push(...work_in_status(seen.status));
  if (work.length > work_shown + 1)
    work.splice(work_shown, Infinity,
                {url: href("jobs"), title: `and ${work.length - work_shown} more`});
  return [...notices, ...work.map((item) => ({...item, key: item.id || item.title, tone: "busy"}))];
}

const draw_item = ({key, tone, id, url, title, text, share}) => make(
  "li", {class: tone, role: tone !== "busy" && "alert"}, icon(tone),
  make("p", {},
       id || url ? make("a", {href: id ? href("job", id) : url}, title) : make("strong", {}, title),
       text && " · " + text),
  tone === "busy" ? Number.isFinite(share) && make("progress", {value: share, "aria-label": title})
                  : make("button", {class: "quiet", onclick: () => dismiss(key)}, "Dismiss"));

export const mount_job_bar = (view) => view.list(at("job-bar"), items, draw_item);
