// The namespaces view. Python draws the map and the comparisons (picture.py); the browser lets the reader choose a
// process, and lays out the details: inode numbers, process tables, limits and privileges.

import { ActionPanel, ACTIONS_CSS } from "../common/actions.js";
import { h, styleElement, whileVisible } from "../common/base.js";
import { CHANGE_CSS, ChangeNote } from "../common/change.js";
import { showWarning } from "../common/controls.js";
import { NamespaceDetails } from "./details.js";
import { NamespaceMap } from "./map.js";
import CSS from "./namespaces.css" with { type: "text" };

function render({ model, el }) {
  const root = h("section", { class: "lkn", "aria-label": "Namespaces view" });
  const spoken = h("div", { class: "lkn-sr", "aria-live": "polite" });
  const live = h("span");
  const warning = h("div", { class: "lkn-warn", role: "status" });
  const change = new ChangeNote();
  const actions = new ActionPanel(model);
  const map = new NamespaceMap(model, announce, () => change.draw(map.map, model.get("state").change));
  const hint = h("div", { class: "lkn-hint" });
  const details = new NamespaceDetails(model, root);
  const head = h(
    "div",
    { class: "lkn-head" },
    h("div", { class: "lkn-title" }, live, "Namespaces"),
    hint,
    map.controls,
  );
  root.append(h("div", { class: "lkn-main" }, head, warning, map.pictures));
  root.append(change.element, actions.element, details.element, spoken);
  el.replaceChildren(styleElement(CSS + CHANGE_CSS + ACTIONS_CSS), root);

  function announce(text) {
    spoken.textContent = text;
  }

  function draw() {
    const state = model.get("state");
    if (!state.host) return;
    live.className = `lkn-live${state.error ? " off" : ""}`;
    live.title = state.error ? "not live" : "live";
    showWarning(warning, state.error);
    const isPlan = Boolean(state.scene.plans);
    root.classList.toggle("lkn-narrow", isPlan);
    hint.textContent = isPlan ? "A wall separates two namespaces." : "Choose a process to see the system as it does.";
    map.draw();
    actions.draw();
    details.draw();
    const changes = details.recordChanges(state);
    if (changes.length) announce(changes.join(". "));
  }

  draw();
  const gone = whileVisible(model, el, { state: draw, verdict: draw });
  return () => {
    actions.dispose();
    gone();
  };
}

export default { render };
