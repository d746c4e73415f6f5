// The graphical console, with noVNC. The guest gets no access to the clipboard.
import keys from "novnc/core/input/keysym.js";
import keysyms from "novnc/core/input/keysymdef.js";
import RFB from "novnc/core/rfb.js";
import {fill, make} from "../lib/dom.js";

const shifted =
  /[A-Z~!@#$%^&*()_+{}|:"<>?]/;  // On a US keyboard. QEMU does not press Shift by itself.
const key_ms = 40;               // QEMU drops keys that arrive much faster.

export function make_view(display, tools) {
  let viewer = null;
  // A phone shows no keyboard for a canvas, and a password manager cannot paste into one.
  const text = make("input", {
    "aria-label": "Text to type",
    placeholder: "Text to type",
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: "false"
  });
  let typing = Promise.resolve();

  async function type_line(target, line) {
    for (const character of line) {
      if (shifted.test(character)) target.sendKey(keys.XK_Shift_L, null, true);
      target.sendKey(keysyms.lookup(character.codePointAt(0)));
      if (shifted.test(character)) target.sendKey(keys.XK_Shift_L, null, false);
      await new Promise((resolve) => setTimeout(resolve, key_ms));
    }
    target.sendKey(keys.XK_Return);
  }

  function onsubmit(submit) {
    submit.preventDefault();
    if (!viewer) return;
    typing = typing.then(type_line.bind(null, viewer, text.value));
    text.value = "";
  }

  fill(tools, make("form", {onsubmit}, text, make("button", {class: "button"}, "Enter")),
       make("button", {
         class: "button",
         onclick: () => {
           viewer?.sendCtrlAltDel();
           viewer?.focus();
         }
       },
            "Ctrl-Alt-Del"));

  return {
    attach(channel) {
      const opened =
        Object.assign(new RFB(display, channel), {scaleViewport: true, background: "#000"});
      opened.addEventListener("connect", () => {
        viewer = opened;
        Object.assign(display.querySelector("canvas"),
                      {tabIndex: 0, ariaLabel: "Screen of the VM"});
        opened.focus();
      });
      opened.addEventListener("disconnect", () => { viewer = null; });
      opened.addEventListener("credentialsrequired", () => channel.close({
        status: 403,
        body: {error: "the VM's template sets a VNC password; use `display: vnc` instead"}
      }));
    }
  };
}
