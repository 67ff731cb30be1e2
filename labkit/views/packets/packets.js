// Draws the packets view and the overlay view. Python provides all text (state.py) and draws the path
// (picture.py); this module handles packet selection and moves the packet with the controls of steps.js.

import { ActionPanel, ACTIONS_CSS } from "../common/actions.js";
import { h, newId, onTheme, placeParts, s, styleElement, themed, whileVisible } from "../common/base.js";
import { CHANGE_CSS, ChangeNote } from "../common/change.js";
import { button, focusedIn } from "../common/controls.js";
import { stepFrame, STEPS_CSS } from "../common/steps.js";
import { SOURCE_CSS, SourcePanel } from "../source/panel.js";
import { headerLadder, headerTable } from "./headers.js";
import { packetList } from "./list.js";
import CSS from "./packets.css" with { type: "text" };

class PacketsView {
  constructor(model) {
    this.model = model;
    this.id = newId();
    this.step = 0;
    this.renderedKey = ""; // the recording and packet whose steps are shown
    this.isOverlay = model.get("state").is_overlay;
    this.root = h("section", {
      class: this.isOverlay ? "lkpk lkpk-overlay" : "lkpk",
      "aria-label": this.isOverlay ? "Overlay view" : "Packets view",
    });
    this.steps = stepFrame({
      label: "step along the way",
      at: () => this.step,
      last: () => (this.journey()?.steps.length || 1) - 1,
      go: (to) => {
        this.step = to;
        this.drawStep();
      },
      say: h("div", { class: "lks-say lkpk-say" }),
      ...(this.isOverlay && { stepMs: 3000, looks: { back: { text: "◀ Back" }, next: { text: "Next ▶" } } }),
    });
    // The overlay view opens on its scene; the packet list and the headers of all steps are details.
    this.stage = s("svg", {
      class: "lk-stage",
      role: "img",
      tabindex: "0",
      "data-key": "stage",
      "aria-label": "the packet and its position; arrow keys move it",
      onkeydown: this.steps.keys,
    });
    this.source = new SourcePanel(model, () => this.steps.play(false));
    this.change = new ChangeNote();
    this.actions = new ActionPanel(model);
    this.details = h("details");
    this.summary = h(
      "summary",
      { "data-key": "details" },
      "All packets, the headers at every step, and the forwarding tables",
    );
  }

  journey() {
    return this.model.get("state").journey;
  }

  choose(id) {
    this.steps.play(false);
    this.model.send({ type: "choose", id });
  }

  draw() {
    const state = this.model.get("state");
    if (!state.packets) return;
    const route = state.journey;
    const key = `${state.id} ${state.chosen}`;
    if (key !== this.renderedKey) {
      this.step = route?.start ?? 0;
      this.steps.play(false);
    }
    this.renderedKey = key;
    if (route?.steps.length) this.step = Math.min(this.step, route.steps.length - 1);
    const { root } = this;
    const focused = focusedIn(root);
    const scroll = root.querySelector(".lkpk-list")?.scrollTop ?? 0;
    root.classList.toggle("lkpk-narrow", Boolean(state.is_narrow));
    root.replaceChildren(
      heading(state, this.model),
      ...(state.error ? [h("div", { class: "lkpk-warn", role: "status" }, `Still picture: ${state.error}`)] : []),
      ...(route ? this.body(state, route) : [emptyNote(state)]),
    );
    this.drawStep(); // before layout is forced, or the packet would slide in from the left
    const listed = root.querySelector(".lkpk-list");
    if (listed) {
      listed.scrollTop = scroll;
      // Only the list scrolls. In some browsers, scrollIntoView would also move the page around the view.
      const row = listed.querySelector("[aria-selected=true]")?.getBoundingClientRect();
      const box = listed.getBoundingClientRect();
      if (row) listed.scrollTop += Math.min(0, row.top - box.top) + Math.max(0, row.bottom - box.bottom);
    }
    const successor = focused?.isConnected ? focused : root.querySelector(`[data-key="${focused?.dataset.key}"]`);
    successor?.focus({ preventScroll: true });
    this.actions.draw();
  }

  body(state, route) {
    const { root, steps, stage, details } = this;
    const list = packetList(state, this.id, (id) => this.choose(id));
    const outcome = h("div", { class: `lkpk-end${route.lost ? " lost" : ""}` }, route.outcome);
    if (!this.isOverlay) {
      const title = h("div", { class: "lkpk-what" }, route.summary);
      return [list, title, outcome, pathPicture(route, root), steps.bar, headerTable(route, steps)];
    }
    const ladder = headerLadder(picture(route.ladder, root), steps);
    stage.setAttribute("viewBox", state.scene.box);
    stage.style.maxWidth = `${state.scene.box.split(" ")[2]}px`;
    // The outcome in a user's tunnel is its `change`.
    const isProminent = (route.lost || route.has_caveat) && !state.change;
    details.replaceChildren(this.summary, list, ...(isProminent ? [] : [outcome]), ladder);
    const notes = state.note ? [h("div", { class: "lkpk-end" }, state.note)] : [];
    const { change, actions, source } = this;
    if (!route.steps.length) return [change.element, stage, actions.element];
    if (isProminent) notes.push(outcome);
    return [...notes, change.element, steps.bar, stage, actions.element, source.element, details];
  }

  // Updates only the elements that change between steps.
  drawStep() {
    const { root, step, steps, stage, isOverlay } = this;
    const route = this.journey();
    if (!route) return;
    if (isOverlay) {
      const { scene, change } = this.model.get("state");
      placeParts(stage, scene.parts, scene.steps[route.steps.length ? step : 0]);
      this.change.draw(stage, change);
    }
    const now = route.steps[step];
    if (!now) return;
    const station = route.stations[now.at];
    const packet = root.querySelector(".lkpk-pk");
    if (packet) {
      packet.style.transform = `translate(${route.places[now.at]}px,0)`;
      packet.firstChild.setAttribute("d", now.way === "back" ? "M7 -30v15l-13 -7.5z" : "M-7 -30v15l13 -7.5z");
    }
    for (const row of root.querySelectorAll("[data-step]")) {
      if (Number(row.dataset.step) === step) row.setAttribute("aria-current", "step");
      else row.removeAttribute("aria-current");
    }
    // Only the table scrolls to the current step; scrollIntoView would move the notebook too.
    const box = root.querySelector(".lkpk-table");
    if (box) box.scrollTop = (box.querySelector("[aria-current]")?.offsetTop ?? 0) - box.clientHeight / 3;
    this.source.offer(now.code);
    steps.tell(isOverlay ? now.say : `${station.owner}, ${station.name}: ${now.say}`);
  }
}

function heading({ running, title, facts, is_sent, change }, model) {
  const toggle = () => model.send({ type: running ? "stop" : "record" });
  const again = is_sent ? "Send again" : "● Record again";
  const items = facts.map((fact) => h("span", {}, fact));
  return h(
    "div",
    { class: "lkpk-head" },
    h("div", { class: "lkpk-title" }, h("span", { class: `lkpk-live${running ? " on" : ""}` }), title),
    // A user's tunnel has an action that sends a packet.
    change && !running
      ? null
      : button(running ? "■ Stop" : again, toggle, { class: "lk-needs-kernel", "data-key": "record" }),
    h("div", { class: "lkpk-facts", role: "status" }, items),
  );
}

function emptyNote({ running, note }) {
  const text = running ? "Nothing has passed yet: let a container send something." : "No packets were captured.";
  return h("div", { class: "lkpk-none" }, note || text);
}

// Returns a drawing made in Python, in the page's colours.
function picture(text, root) {
  const drawn = themed(text, root);
  if (!drawn) return h("span");
  for (const extra of drawn.querySelectorAll("title,desc,svg>rect[width='100%']")) extra.remove();
  return drawn;
}

function pathPicture(route, root) {
  const drawn = picture(route.svg, root);
  drawn.append(
    s("g", { class: "lkpk-pk" }, s("path", { fill: "#0072B2", stroke: "var(--fg)", transform: "translate(0,62)" })),
  );
  return h("div", { class: "lkpk-way", "aria-hidden": "true" }, drawn);
}

function render({ model, el }) {
  const view = new PacketsView(model);
  el.replaceChildren(styleElement(CSS + STEPS_CSS + SOURCE_CSS + CHANGE_CSS + ACTIONS_CSS), view.root);
  const draw = () => view.draw();
  const unthemed = onTheme(draw);
  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    view.steps.play(false);
    view.actions.dispose();
    unthemed();
    gone();
  };
}

export default { render };
