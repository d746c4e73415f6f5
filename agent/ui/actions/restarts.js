// Whether a change restarts VMs, and the offer to defer that. Only the dry run knows, so no form
// decides it from its fields.
import {count} from "../lib/format.js";
import {checkbox} from "../lib/widgets.js";

// Takes the answer to any dry run, or null.
export const count_restarts = (plan) =>
  (plan?.changes ?? []).flatMap((row) => row.restarts ?? []).length;

export const label_with_restarts = (label, vms) =>
  (vms ? `${label} and restart ${count(vms, "VM")}` : label);

// Returns the field for the parameter `defer_restart`. It is hidden until offer_deferral() shows
// it.
export const deferral_field = () => Object.assign(
  checkbox("defer_restart", "Do not restart now: apply this change at the next restart"),
  {hidden: true});

export function offer_deferral(fields, plan) {
  const box = fields.querySelector("[name=defer_restart]");
  if (box) box.closest("label").hidden = !box.checked && count_restarts(plan) === 0;
}
