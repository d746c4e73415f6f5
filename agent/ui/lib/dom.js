// Makes and updates elements. Names and texts come from users and guests, so they become text nodes and never markup.

export const at = (id) => document.getElementById(id);

const is_present = (part) => part !== "" && part !== null && part !== undefined && part !== false;

// An attribute that is a function, such as `onclick`, is an event handler. False and missing values are left out.
export function make(tag, attributes, ...inside) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes || {})) {
    if (typeof value === "function") element[name] = value;
    else if (is_present(value) || value === "") element.setAttribute(name, value);
  }
  return fill(element, inside);
}

// Replaces the children of an element.
export function fill(element, ...inside) {
  element.replaceChildren(...inside.flat(Infinity).filter(is_present));
  return element;
}

export function shape(tag, attributes, ...inside) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  return fill(element, inside);
}

// The symbols are in pages/index.html.
export const icon = (name) => shape("svg", {"aria-hidden": "true"}, shape("use", {href: "#" + name}));

export const state = (tone, word) => make("span", {class: "state " + tone}, icon(tone), word);

export function set_text(element, text) { if (element.textContent !== text) element.textContent = text; }

const identify = (control) => control.getAttribute("href") || control.getAttribute("aria-label") || control.textContent;

// Updates the children of `parent` to match `items`, by key. An element is built again only if the JSON of its item has
// changed, and the keyboard focus is kept.
export function draw(parent, items, build) {
  const old = new Map([...parent.children].map((child) => [child.dataset.key, child]));
  const keys = new Set(items.map((item) => item.key));
  for (const child of [...parent.children]) {
    if (!keys.has(child.dataset.key) || old.get(child.dataset.key) !== child) child.remove();
  }
  items.forEach((item, index) => {
    const text = JSON.stringify(item);
    let element = old.get(item.key);
    if (!element || element.drawn_from !== text) {
      const fresh = build(item);
      fresh.dataset.key = item.key;
      fresh.drawn_from = text;
      if (element) {
        const focus = element.contains(document.activeElement) && identify(document.activeElement);
        element.replaceWith(fresh);
        if (focus) [...fresh.querySelectorAll("a, button")].find((one) => identify(one) === focus)?.focus({preventScroll: true});
      }
      element = fresh;
    }
    if (parent.children[index] !== element) parent.insertBefore(element, parent.children[index] || null);
  });
}
