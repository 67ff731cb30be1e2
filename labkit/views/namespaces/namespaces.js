// The namespaces view. Python draws the map and the comparisons (picture.py); the browser lets the reader choose a
// process, and lays out the details: inode numbers, process tables, limits and privileges.

import { h, styleElement, whileVisible } from "../common/base.js";
import { showWarning } from "../common/controls.js";
import { NamespaceDetails } from "./details.js";
import { NamespaceMap } from "./map.js";
import CSS from "./namespaces.css" with { type: "text" };

function render({ model, el }) {
  const root = h("section", { class: "lkn", "aria-label": "Namespaces view" });
  const spoken = h("div", { class: "lkn-sr", "aria-live": "polite" });
  const live = h("span");
  const warning = h("div", { class: "lkn-warn", role: "status" });
  const map = new NamespaceMap(model, announce);
  const details = new NamespaceDetails(model, root);
  const head = h(
    "div",
    { class: "lkn-head" },
    h("div", { class: "lkn-title" }, live, "Namespaces"),
    h("div", { class: "lkn-hint" }, "Choose a process to see the system as it does."),
    map.controls,
  );
  root.append(h("div", { class: "lkn-main" }, head, warning, map.pictures), details.element, spoken);
  el.replaceChildren(styleElement(CSS), root);

  function announce(text) {
    spoken.textContent = text;
  }

  function draw() {
    const state = model.get("state");
    if (!state.host) return;
    live.className = `lkn-live${state.error ? " off" : ""}`;
    live.title = state.error ? "not live" : "live";
    showWarning(warning, state.error);
    map.draw();
    details.draw();
    const changes = details.recordChanges(state);
    if (changes.length) announce(changes.join(". "));
  }

  draw();
  return whileVisible(model, el, { state: draw, verdict: draw });
}

export default { render };
