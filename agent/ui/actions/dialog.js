// The dialog of every action.
import {make} from "../lib/dom.js";
import {button, failure, toolbar} from "../lib/widgets.js";
import {build_form} from "./form.js";

// Shows build({close, reveal}) in a modal dialog.
export function show_modal(title, build) {
  const dialog =
    make("dialog", {"aria-label": title, onclose: () => dialog.open || dialog.remove()},
         make("h2", {}, title));
  const reveal = () => dialog.open || document.body.appendChild(dialog).showModal();
  dialog.append(build({close: () => dialog.close(), reveal}));
  reveal();
}

// Takes the options of build_form().
export const open_dialog = (options) =>
  show_modal(options.title, (frame) => build_form({...options, ...frame}));

// The same for options that `load()` has to fetch. After a concurrent change, it can fetch them
// again.
export async function load_dialog(defaults, load, typed = {}) {
  const options = await Promise.resolve().then(load).catch((error) => error);
  if (document.querySelector("dialog[open]")) return;
  show_modal(options.title ?? defaults.title, ({close, reveal}) => {
    if (options instanceof Error)
      return make("div", {class: "change"}, failure(options), toolbar(button("Close", close)));
    const reload = () => {
      close();
      load_dialog(defaults, load, typed);
    };
    return build_form({...defaults, ...options, typed, close, reveal, reload});
  });
}
