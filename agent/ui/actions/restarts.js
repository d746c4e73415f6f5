// Whether a change restarts VMs, and the offer to defer that. Only the dry run knows, so no form
// decides it from its fields.
import {checkbox} from "../lib/widgets.js";

// Takes the answer to any dry run, or null.
export const restarts_vms = (plan) =>
  Boolean(plan?.changes?.some((row) => row.restarts?.length > 0));

// Returns the field for the parameter `defer_restart`. It is hidden until offer_deferral() shows
// it.
export const deferral_field = () => Object.assign(
  checkbox("defer_restart", "Do not restart now: apply this change at the next restart"),
  {hidden: true});

export function offer_deferral(fields, plan) {
  const box = fields.querySelector("[name=defer_restart]");
  if (box) box.closest("label").hidden = !box.checked && !restarts_vms(plan);
}
