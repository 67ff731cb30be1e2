// DOM helpers. Strings become text nodes, never markup.

import { element } from "./dom.js";

export { element };

export const text = (selector, ...children) => element(selector, {}, ...children);

// Returns whether an output is a card of lessons/checks/card.py with this outcome.
export function isVerdict({ data }, outcome) {
  return String(data?.["text/html"]).match(/class="lk-card[^"]*" data-outcome="([^"]*)"/)?.[1] === outcome;
}

const loadedStyles = new Map(); // a second copy of a sheet would override those that were loaded in between

function loadStyle(name) {
  const { href } = new URL(`../style/${name}.css`, import.meta.url);
  const load = () =>
    new Promise((resolve, reject) => {
      const error = () => reject(new Error(`cannot load ${href}`));
      document.head.append(element("link", { rel: "stylesheet", href, load: resolve, error }));
    });
  if (!loadedStyles.has(name)) loadedStyles.set(name, load());
  return loadedStyles.get(name);
}

// A plugin waits for its style sheets, because Lumino reads a widget's minimum size when it is attached.
export const loadStyles = (...names) => Promise.all(names.map(loadStyle));

// Replaces a node's content if it differs. The focus returns to the control with the same `data-key`.
export function redraw(node, ...children) {
  const content = text("div", ...children);
  if (content.innerHTML === node.innerHTML) return;
  const hadFocus = node.contains(document.activeElement);
  const key = document.activeElement?.getAttribute("data-key") ?? "";
  node.replaceChildren(...content.childNodes);
  if (!hadFocus) return;
  const control = node.querySelector(`[data-key="${window.CSS.escape(key)}"]`) ?? node.closest("[tabindex]");
  control?.focus({ preventScroll: true });
}
