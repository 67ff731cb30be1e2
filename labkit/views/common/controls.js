// Small parts of the views' user interface.

import { h } from "./base.js";

export const button = (text, onclick, attributes = {}) => h("button", { type: "button", onclick, ...attributes }, text);

// Keeps a key that a view has handled from the browser and from the notebook's shortcuts.
export function consume(event) {
  event.preventDefault();
  event.stopPropagation();
}

// Returns the element within `container` that has the focus, or null.
export function focusedIn(container) {
  const active = container.getRootNode().activeElement;
  return active && container.contains(active) ? active : null;
}

// Shows in `element` why a view is not live, and hides it while the view is.
export function showWarning(element, error) {
  element.textContent = error ? `Still picture: ${error}` : "";
  element.hidden = !error;
}
