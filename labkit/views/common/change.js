// Marks what has just changed in a view, and says who did it and why.

import { h } from "./base.js";
import CSS from "./change.css" with { type: "text" };

export const CHANGE_CSS = CSS;

// Outlines the elements within `drawing` whose `data-id` or `data-key` is one of `keys`, and no others.
export function markChanged(drawing, keys = []) {
  for (const node of drawing.querySelectorAll("[data-id], [data-key]"))
    node.classList.toggle("lk-changed", keys.includes(node.dataset.id ?? node.dataset.key));
}

// Shows a state's `change`, which is {keys, say} or missing. A view with frames has both in each frame instead.
export class ChangeNote {
  element = h("div", { class: "lk-change", role: "status" });

  draw(drawing, change) {
    markChanged(drawing, change?.keys);
    const say = change?.say ?? "";
    if (this.element.textContent !== say) this.element.textContent = say; // avoid repeated announcements
  }
}
