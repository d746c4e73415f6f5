// The form for signing in with an account, a lab card or an API token.
import {fill, make} from "../lib/dom.js";

// Each field has its name in the request, its label, its type, and what a password manager may fill
// in.
const methods = {
  account: {
    choice: "Use an account",
    help: () => ["Use your account on this host, or run ", make("code", {}, "agentctl ui"),
                 " there to get a link."],
    fields: [
      ["user", "User", "text", "username"], ["password", "Password", "password", "current-password"]
    ],
  },
  seat: {
    choice: "Use a lab card",
    help: () => "Type the user and the password that are on your card.",
    fields: [["seat", "User", "text", "off"], ["password", "Password", "password", "off"]],
  },
  token: {
    choice: "Use an API token",
    help: () => ["Paste the output of ", make("code", {}, "agentctl token create"), "."],
    fields: [["token", "API token", "password", "off"]],
  },
};

// Returns the message and the hint of an ApiError as sentences.
export const explain = (error) => [error.message, error.body?.hint]
                                    .filter(Boolean)
                                    .map((text) => text[0].toUpperCase() + text.slice(1) + ".")
                                    .join(" ");

// `submit` gets the values by field name, and rejects with an ApiError. `error` is shown at first,
// if there is one.
export function draw_form(container, method, submit, error) {
  const {help, fields} = methods[method];
  const inputs = fields.map(
    ([name, , type, autocomplete]) => make(
      "input",
      {name, type, autocomplete, required: true, autocapitalize: "none", spellcheck: "false"}));
  const alert = make("p", {id: "login-error", role: "alert"}, error ? explain(error) : "");
  const button = make("button", {class: "button primary"}, "Sign in");
  const value_of =
    ({name, value}) => [name, method === "account" && name === "password" ? value : value.trim()];
  const onsubmit = async (event) => {
    event.preventDefault();
    fill(alert);
    fill(button, "Signing in …").disabled = true;
    try {
      await submit(Object.fromEntries(inputs.map(value_of)));
    } catch (refusal) {
      fill(alert, explain(method === "token" ? {message: refusal.message} : refusal));
      fill(button, "Sign in").disabled = false;
      inputs.at(-1).value = "";
      inputs.at(-1).focus();
    }
  };
  const others = Object.entries(methods)
                   .filter(([name]) => name !== method)
                   .map(([name, {choice}]) => make("button", {
                          id: "use-" + name,
                          type: "button",
                          class: "quiet",
                          onclick: () => draw_form(container, name, submit)
                        },
                                                   choice));
  fill(
    container,
    make("form", {class: "fields login", "aria-label": "Sign in", onsubmit}, make("p", {}, help()),
         fields.map(([, label], index) => make("label", {}, label, inputs[index])), alert, button,
         make("div", {}, others)));
  inputs[0].focus();
}
