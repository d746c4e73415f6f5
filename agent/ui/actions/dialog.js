// The dialog of every action: fields, dry run, confirmation by name, and the request.
import {fill, make} from "../lib/dom.js";
import {banner, failure, input, note, toolbar, values_of} from "../lib/widgets.js";
import {follow_answer} from "../live/jobs.js";
import {reload_data} from "../live/store.js";
import {show_answer} from "./reports.js";

const typing_ms = 400;

// Whether the agent may have made a change although its request has failed. Status 502 comes from a proxy.
export const is_uncertain = (error) => [0, 502, 504].includes(error.status);

export const show_uncertain = (error) => banner("warn", "The outcome is unknown:", error.message,
  make("p", {}, "The change may have been made. Check the state and the jobs before you repeat it."));

// The options are:
//   title, label, danger     the heading, and the text and color of the button
//   text, fields             what the dialog shows at first
//   preview(values)          the dry run, which is repeated after each change of a field
//   show(previewed)          its elements
//   name(previewed, values)  the name that the user must type, if any
//   run(values, previewed, report)  the change; report(text) shows its progress
export function open_dialog({title, label, danger, text, fields, preview, show = show_answer, name, run}) {
  let previewed = null, is_ready = false, round = 0, timer;
  const inputs = make("fieldset", {class: "fields", oninput: () => prepare(typing_ms)}, fields);
  const result = make("div", {class: "preview", "aria-live": "polite"}), outcome = make("div", {role: "alert"});
  const confirmation = make("div", {class: "fields", oninput: enable});
  const submit = make("button", {class: "button primary" + (danger ? " danger" : "")}, label);
  const cancel = make("button", {type: "button", class: "button", onclick: () => dialog.close()}, "Cancel");
  const dialog = make("dialog", {"aria-label": title, onclose: () => dialog.open || dialog.remove()}, make("form", {onsubmit},
    make("h2", {}, title), text && make("div", {}, text), inputs, result, confirmation, outcome, toolbar(cancel, submit)));
  const wanted_name = () => name?.(previewed, values_of(inputs));

  function enable() {
    submit.disabled = !is_ready || Boolean(wanted_name() && values_of(confirmation).confirmation !== wanted_name());
  }

  function become_ready() {
    is_ready = true;
    if (wanted_name()) fill(confirmation, input("confirmation", make("span", {}, "To confirm, type ", make("strong", {}, wanted_name()))));
    enable();
    if (document.activeElement === cancel) confirmation.querySelector("input")?.focus({preventScroll: true});
  }

  // A dry run counts only for the values that it was made with.
  function prepare(delay) {
    const mine = ++round;
    is_ready = false;
    fill(confirmation);
    fill(outcome);
    if (!preview) return become_ready();
    enable();
    fill(result, note("Checking what would happen …"));
    clearTimeout(timer);
    timer = setTimeout(async () => {
      if (inputs.querySelector(":invalid")) return fill(result, note("Give each field a valid value."));
      const answer = await preview(values_of(inputs)).catch((error) => error);
      if (mine !== round) return;
      if (answer instanceof Error) return fill(result, failure(answer), check_again());
      fill(result, make("h3", {}, "Dry run"), show(previewed = answer));
      become_ready();
    }, delay);
  }

  const check_again = () => toolbar(make("button", {type: "button", class: "button", onclick: () => prepare(0)}, "Check again"));

  async function onsubmit(event) {
    event.preventDefault();
    if (submit.disabled) return;
    const report = (progress) => fill(outcome, note(progress));
    is_ready = false;
    submit.disabled = inputs.disabled = true;
    fill(cancel, "Close").focus();
    report("Waiting for the cluster …");
    try {
      follow_answer(title, await run(values_of(inputs), previewed, report));
      dialog.close();
    } catch (error) {
      reload_data();
      if (!dialog.open) document.body.appendChild(dialog).showModal();
      if (is_uncertain(error)) return fill(outcome, show_uncertain(error));
      fill(outcome, failure(error), preview && check_again());
      inputs.disabled = false;
      is_ready = !preview;
      enable();
    }
  }

  document.body.appendChild(dialog).showModal();
  prepare(0);
}
