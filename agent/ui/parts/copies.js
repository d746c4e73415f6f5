// The snapshots and backups of the cluster, of a resource, or of one of its instances.
import {load_settings} from "../actions/attributes.js";
import {action, has_role} from "../actions/table.js";
import {get, list_backups, path} from "../lib/api.js";
import {make, state} from "../lib/dom.js";
import {date, first_of, size} from "../lib/format.js";
import {dotted, link, note, section, table, toolbar, warnings} from "../lib/widgets.js";
import {ended_jobs} from "../live/jobs.js";
import {seen} from "../live/store.js";
import {session} from "../login/session.js";
import {files_url} from "../screens/backup_files.js";

const newest_first = (rows, time, instance) =>
  rows.filter((row) => !instance || row.instances.includes(instance))
    .reverse()
    .sort((a, b) => b[time].localeCompare(a[time]));
const subject_of = (row) =>
  (row.only_instance ? link("vm", row.only_instance) : link("resource", row.resource));

export function snapshot_section(view, resource, instance) {
  const result =
    view.poll(() => get(resource ? path`v1/resources/${resource}/snapshots` : "v1/snapshots"));
  return section(
    "Snapshots", resource && action("take_snapshot", resource, instance),
    view.polled(
      result,
      ({snapshots}) => table(newest_first(snapshots, "created_at", instance), "No snapshots.", {
        Name: (row) => [row.name, make("small", {}, row.description)],
        Of: subject_of,
        Taken: (row) => [date(row.created_at), make("small", {}, row.user)],
        State: (row) => [row.available ? state("ok", "available") : state("warn", "unavailable"),
                         make("small", {title: row.notes.join("\n")}, first_of(row.notes))],
        "": (row) => toolbar(action("roll_back_snapshot", row.resource, row.name, row.id, instance),
                             action("delete_snapshot", row.resource, row.name, row.id)),
      })));
}

function draw_schedule({values}) {
  const [to, every = "daily", at, zone = "UTC"] =
    ["repo", "every", "at", "time_zone"].map((key) => values["backup." + key]);
  const when = at ? `at ${at} (${zone})` : every.replace(/^(?=\d)/, "every ");
  return make("p", {class: "none lead"}, to ? `Schedule: ${when}, to ${to}.` : "No schedule.");
}

const draw_missing = ({missing}) => missing?.length > 0 &&
  make("small", {title: missing.join("\n")}, state("warn", "incomplete"), " without ",
       first_of(missing));

export function backup_section(view, resource, instance) {
  if (!session()) return section("Backups", null, note("Sign in to list the backups."));
  const load = async () =>
    ((await get("v1/backups/repositories")).repositories.length ? list_backups(resource) : {
      backups: [],
      message: "No backups. An admin must first add a repository on the Backups screen."
    });
  // A listing reads the repositories, which is slow, so it is repeated only when they may have
  // changed.
  const result = view.poll(
    load, 600000,
    () => (resource
             ? ended_jobs().filter((job) => job.repository && job.resource === resource).at(-1)?.id
             : seen.changes));
  const buttons = resource && [
    action("back_up", resource, instance), action("schedule_backups", resource),
    !instance && action("prune_backups", resource)
  ];
  const schedule = resource && view.polled(view.poll(() => load_settings(resource)), draw_schedule);
  return section(
    "Backups", buttons, schedule,
    view.polled(
      result,
      (answer) =>
        [table(
           newest_first(answer.backups, "created_at", instance), answer.message || "No backups.", {
             Made:
               (row) => [date(row.created_at),
                         make("small", {}, dotted(row.id, row.repository, size(row.size_bytes))),
                         draw_missing(row)],
             Of: (row) => [subject_of(row),
                           row.other_cluster && make("small", {}, "of another cluster")],
             Verified: (row) => (row.verification_failed ? state("bad", "failed")
                                   : row.verified_at     ? state("ok", "passed")
                                                         : state("off", "not yet")),
             "": ({resource: of, id, repository}) => toolbar(
               action("verify_backup", of, id, repository),
               has_role("operator") &&
                 make(
                   "a",
                   {class: "button", href: files_url({repository, resource: of, id}, {instance})},
                   "Files"),
               action("restore_copy", of, id, repository),
               action("restore_backup", of, id, repository, instance)),
           }),
         warnings(answer.warnings)]));
}
