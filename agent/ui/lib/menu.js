// A button that opens a list of actions.
import {make} from "./dom.js";

// Returns nothing if the user may take none of the actions.
export const menu = (label, ...actions) => actions.flat().some(Boolean) &&
  make("details", {class: "menu"}, make("summary", {class: "button"}, label),
       make("div", {}, actions));

// Closes an open menu at Escape, and at any click except on its own button.
export function close_menus_on_use() {
  function close(event) {
    for (const open of document.querySelectorAll(".menu[open]")) {
      if (event.type === "click" ? event.target === open.firstChild : event.key !== "Escape")
        continue;
      // A dialog returns the focus to where it was, which must still be visible.
      if (open.contains(event.target)) open.firstChild.focus();
      open.open = false;
    }
  }
  for (const type of ["click", "keydown"]) addEventListener(type, close, {capture: true});
}
