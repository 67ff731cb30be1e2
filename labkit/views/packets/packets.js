// Draws the packets view and the overlay view. Python provides all text (state.py) and draws the path
// (picture.py); this module handles packet selection and moves the packet with the controls of steps.js.

import { fitDrawing, h, markChanged, newId, onTheme, placeParts, s, themed, whileVisible } from "../common/base.js";
import { button, focusedIn } from "../common/controls.js";
import { Frame, frameStyle } from "../common/frame.js";
import { StepControls } from "../common/steps.js";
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
    this.steps = new StepControls({
      at: () => this.step,
      last: () => (this.journey()?.steps.length || 1) - 1,
      go: (to) => {
        this.step = to;
        this.drawStep();
      },
      place: () => (this.journey()?.steps.length ? `${this.step + 1} of ${this.journey().steps.length}` : ""),
      ...(this.isOverlay && { stepMs: 3000 }),
    });
    // The overlay view opens on its scene; the packet list and the headers of all steps are details.
    this.stage = s("svg");
    this.source = new SourcePanel(model, () => this.steps.play(false));
    this.details = h("div");
    const toggle = () => model.send({ type: model.get("state").running ? "stop" : "record" });
    this.recordButton = button("", toggle, { class: "lk-needs-kernel" });
    this.frame = new Frame(model, {
      name: this.isOverlay ? "Overlay" : "Packets",
      kind: "lkpk",
      steps: this.steps,
      tools: this.recordButton,
      details: [this.source.element, this.details],
    });
    this.root = this.frame.element;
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
    this.drawHead(state);
    if (route) this.drawBody(state, route);
    else this.frame.picture.replaceChildren();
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
  }

  drawHead(state) {
    const { running, is_sent, change, error } = state;
    this.frame.showHead({ ...state, isLive: Boolean(running || change) && !error });
    const again = is_sent ? "Send again" : "● Record again";
    this.recordButton.textContent = running ? "■ Stop" : again;
    this.recordButton.hidden = Boolean(change); // a user's tunnel has a button that sends a ping
  }

  drawBody(state, route) {
    const { root, steps, stage, frame } = this;
    const list = packetList(state, this.id, (id) => this.choose(id));
    const outcome = h("div", { class: `lkpk-end${route.lost ? " lost" : ""}` }, route.outcome);
    if (!this.isOverlay) {
      const title = h("div", { class: "lkpk-what" }, route.summary);
      return frame.picture.replaceChildren(list, title, outcome, pathPicture(route, root), headerTable(route, steps));
    }
    const [, , width, height] = state.scene.box.split(" ");
    fitDrawing(stage, width, height);
    if (!stage.parentNode) frame.picture.append(stage);
    if (!route.steps.length) return this.details.replaceChildren();
    this.details.replaceChildren(list, outcome, headerLadder(picture(route.ladder, root), steps));
  }

  // The overlay view's first step says how the journey ends, if that is news: it is lost, or in a user's own tunnel.
  sentence(state, route) {
    if (!route) return emptyNote(state);
    const now = route.steps[this.step];
    if (!now) return route.outcome;
    const { owner, name } = route.stations[now.at];
    if (!this.isOverlay) return `${owner}, ${name}: ${now.say}`;
    if (this.step !== route.start) return now.say;
    if (route.lost) return `✕ Lost. ${route.outcome}`;
    if (state.change) return `${route.outcome} Step ${this.step + 1} · ${now.say}`;
    return [now.say, state.note, route.has_caveat ? route.outcome : ""].filter(Boolean).join(" ");
  }

  // Updates only the elements that change between steps.
  drawStep() {
    const { root, step, steps, stage, frame } = this;
    const state = this.model.get("state");
    const route = this.journey();
    frame.say(this.sentence(state, route));
    steps.update();
    if (route && this.isOverlay) {
      placeParts(stage, state.scene.parts, state.scene.steps[route.steps.length ? step : 0]);
      markChanged(stage, state.change?.keys);
      frame.actions.draw();
    }
    const now = route?.steps[step];
    this.source.offer(now?.code);
    if (!now) return;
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
  }
}

function emptyNote({ running, note }) {
  const text = running ? "Nothing has passed yet: let a container send something." : "No packets were captured.";
  return note || text;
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
  el.replaceChildren(frameStyle(CSS + SOURCE_CSS), view.root);
  const draw = () => view.draw();
  const unthemed = onTheme(draw);
  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    view.steps.play(false);
    view.frame.dispose();
    unthemed();
    gone();
  };
}

export default { render };
