// The credential of this browser tab.
import {make} from "../lib/dom.js";

export function authorization() {
  const token = sessionStorage.getItem("token");
  return token ? {Authorization: "Bearer " + token} : {};
}

export const session = () => (sessionStorage.getItem("token") ? {user: "token", role: "reader"} : null);

export async function start_session() {}

export function sign_in(container) {
  const token = make("input", {id: "token", type: "password", autocomplete: "off", required: true});
  return new Promise((resolve) => {
    const onsubmit = (submit) => {
      submit.preventDefault();
      sessionStorage.setItem("token", token.value.trim());
      container.replaceChildren();
      resolve();
    };
    container.replaceChildren(make("form", {id: "key", class: "fields", onsubmit},
      make("label", {}, "Access token", token), make("button", {class: "button primary"}, "Sign in")));
  });
}

export async function sign_out() { sessionStorage.removeItem("token"); }
