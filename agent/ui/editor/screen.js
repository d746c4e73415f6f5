// The editor: from a manifest to its plan, and then to the apply.
import {open_dialog} from "../actions/dialog.js";
import {rehearsal_form} from "../actions/drills.js";
import {is_uncertain, show_uncertain} from "../actions/form.js";
import {show_answer} from "../actions/reports.js";
import {apply_options, consent_to, with_restarts} from "../actions/resources.js";
import {
  count_restarts,
  deferral_field,
  label_with_restarts,
  offer_deferral
} from "../actions/restarts.js";
import {get, path, post, request} from "../lib/api.js";
import {fill, make} from "../lib/dom.js";
import {
  banner,
  bullets,
  failure,
  heading,
  href,
  input,
  note,
  section,
  values_of,
  warnings
} from "../lib/widgets.js";
import {follow_answer} from "../live/jobs.js";
import {expect_resource, reload_data} from "../live/store.js";
import {drafts} from "./drafts.js";

const example = `generic:
  example:
    ensure: running
    vm_mem: 1 GiB
    vm: {ip: dhcp, image: debian.qcow2}
`;
const origins = {
  generated:
    "This text was generated from the stored resource, so it has no comments and shows no secrets.",
  redacted:
    "The stored text may contain another user's secrets, so this text was generated without them."
};

// The agent reads no file of a host for a manifest, so the request brings them.
function file_fields(files, on_change) {
  const row = ([name, text]) => make(
    "div", {class: "fields"}, input("path", "Path, as the manifest names it", {value: name}),
    make("textarea", {rows: 6, spellcheck: "false", "aria-label": "Content of the file"}, text));
  const oninput = () => on_change(
    Object.fromEntries([...rows.children]
                         .map((file_row) => [values_of(file_row).path, file_row.lastChild.value])
                         .filter(([name]) => name)));
  const rows = make("div", {oninput}, Object.entries(files).map(row));
  return make("details", {open: rows.children.length > 0},
              make("summary", {}, "Files that the manifest names, such as user_data"), rows,
              make("button", {
                class: "button",
                onclick: () => rows.appendChild(row(["", ""])).querySelector("input").focus()
              },
                   "Add a file"));
}

function show_errors(error, code) {
  const diagnostics = error.body?.diagnostics || [];
  if (!diagnostics.length) return failure(error);
  return banner("bad", error.message, bullets(diagnostics.map((diagnostic) => {
                  if (!diagnostic.line) return diagnostic.message;
                  const place = `line ${diagnostic.line}, column ${diagnostic.column}`;
                  if (diagnostic.file !== "manifest")
                    return `${diagnostic.file}, ${place}: ${diagnostic.message}`;
                  code.mark(diagnostic);
                  return [
                    make("button", {class: "place", onclick: () => code.go_to(diagnostic)}, place),
                    ": ", diagnostic.message
                  ];
                })));
}

// Returns a warning if the apply would replace something else than what the user has opened.
function find_conflict(draft, {name, before, renamed_from, change}) {
  if (!before || change === "unchanged") return "";
  if (draft.name !== (renamed_from || name))
    return `${renamed_from || name} already exists, and this manifest replaces it`;
  return before === String(draft.revision)
    ? ""
    : `${name} has changed since you opened it, and this manifest replaces revision ${before}`;
}

function mount_editor(element, name, draft, mount_code) {
  let round = 0;
  const area = make("div"),
        result = make("div", {id: "plan", class: "preview", "aria-live": "polite"});
  const options =
    make("div", {class: "fields", oninput: forget_plan}, apply_options(), deferral_field());
  const apply = make("button", {id: "apply", class: "button primary"}, "Apply");
  const rehearse = make("button", {id: "rehearse", class: "button"}, "Rehearse");
  const discard = () => {
    drafts.delete(name);
    load_editor(element, name);
  };
  fill(
    element,
    section("Manifest", make("button", {class: "button", onclick: discard}, "Discard changes"),
            area, origins[draft.origin] && note(origins[draft.origin]),
            file_fields(draft.files, (files) => edit({files})), options),
    section(
      "Plan",
      [make("button", {id: "make-plan", class: "button", onclick: plan}, "Plan"), rehearse, apply],
      result));
  const code =
    mount_code(area, draft.manifest, {on_change: (manifest) => edit({manifest}), on_submit: plan});

  // Only the text that was planned can be applied.
  function forget_plan() {
    ++round;
    apply.disabled = rehearse.disabled = true;
    fill(result, note("Press Plan or Ctrl-Enter to see what this manifest would change."));
  }

  function edit(change) {
    drafts.set(name, Object.assign(draft, change));
    forget_plan();
  }

  async function plan() {
    forget_plan();
    const mine = round, body = {manifest: draft.manifest, files: draft.files},
          query = new URLSearchParams(with_restarts(values_of(options)));
    fill(result, note("Planning …"));
    const view = await post("v1/plan/manifest?" + query, body).catch((error) => error);
    if (mine !== round) return;
    if (view instanceof Error) return fill(result, show_errors(view, code));
    const [change] = view.changes, title = "Apply " + change.name,
          conflict = find_conflict(draft, change);
    const report = () => [conflict && warnings([conflict]), show_answer(view)];
    const run = async () => {
      apply.disabled = true;
      const consent = new URLSearchParams({planned: change.before, ...consent_to(view)});
      const answer = await request("PUT",
                                   path`v1/manifests/${change.name}?` +
                                     `${consent}&${query}`,
                                   body);
      if (mine !== round) return answer;  // The user has typed on.
      drafts.delete(name);
      expect_resource(change.name);
      if (element.isConnected) location.hash = href("resource", change.name);
      return answer;
    };
    fill(result, report());
    apply.disabled = rehearse.disabled = false;
    const label = label_with_restarts("Apply", count_restarts(view));
    fill(apply, label);
    offer_deferral(options, view);
    rehearse.onclick = () => open_dialog(
      rehearsal_form(change.name, body, with_restarts({new_disks: values_of(options).new_disks})));
    apply.onclick = () =>
      (conflict || (change.before && change.effects.length)
         ? open_dialog({title, label, danger: true, text: report(), name: () => change.name, run})
         : run().then((answer) => follow_answer(title, answer), show_refusal));
  }

  function show_refusal(error) {
    reload_data();
    fill(result, is_uncertain(error) ? show_uncertain(error) : show_errors(error, code));
  }

  drafts.has(name) ? plan() : forget_plan();
}

function load_editor(element, name) {
  const draft =
    drafts.get(name) ?? (name ? get(path`v1/manifests/${name}`) : {manifest: example, files: {}});
  Promise.all([draft, import("./code.js")])
    .then(([loaded, {mount_code}]) => mount_editor(element, name, loaded, mount_code),
          (error) => fill(element, failure(error)));
  return fill(element, note("Loading …"));
}

export const editor_screen = (_, name) =>
  [heading(
     name ? "Edit " + name : "New resource",
     "Nothing changes until you apply the plan. A planned change can first be rehearsed on a copy of the data."),
   load_editor(make("div", {class: "columns editor"}), name)];
