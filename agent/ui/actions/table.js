// All actions by name. The remedies of problems use the same names (agent/problems/remedies.cpp).
//
// An action has a `label`, the least `role` (default: operator), and either `href` or `dialog`.
// Both are functions of the targets, and `dialog` returns the options of build_form().
import {make} from "../lib/dom.js";
import {session} from "../login/session.js";
import {attribute_actions} from "./attributes.js";
import {bulk_actions} from "./bulk.js";
import {load_dialog} from "./dialog.js";
import {drill_actions} from "./drills.js";
import {host_actions} from "./hosts.js";
import {image_actions} from "./images.js";
import {resource_actions} from "./resources.js";
import {settings_actions} from "./settings.js";
import {storage_actions} from "./storage.js";
import {vm_actions} from "./vms.js";

const actions = {
  ...resource_actions,
  ...vm_actions,
  ...bulk_actions,
  ...attribute_actions,
  ...image_actions,
  ...host_actions,
  ...storage_actions,
  ...drill_actions,
  ...settings_actions
};
const roles = ["reader", "operator", "admin"];

// This only hides what the API would refuse.
export const has_role = (role) => roles.indexOf(session()?.role ?? "reader") >= roles.indexOf(role);

// Returns the button of an action, or null if the user may not take it or a newer leader has named
// an unknown one.
export function action(name, ...targets) {
  const {label, role = "operator", danger, href, dialog} = actions[name] ?? {};
  if (!label || !has_role(role)) return null;
  const attributes = {
    class: danger ? "button danger" : "button",
    "data-action": role !== "reader" && name,
    "aria-label": [label, ...targets].join(" ").trim()
  };
  if (href) {
    const url = href(...targets);
    // With an opener, the new tab gets a copy of the session.
    return make(
      "a",
      {...attributes, href: url, ...(url.startsWith("#") ? {} : {target: "_blank", rel: "opener"})},
      label);
  }
  const onclick = () => load_dialog({title: `${label} ${targets[0] ?? ""}`.trim(), label, danger},
                                    () => dialog(...targets));
  return make("button", {...attributes, type: "button", onclick}, label);
}
