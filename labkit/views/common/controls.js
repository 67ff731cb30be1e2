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

// Returns the name by which a state refers to a drawn thing.
export const keyOf = (node) => node.getAttribute("data-id") ?? node.getAttribute("data-key");
