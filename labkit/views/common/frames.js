// Shows multi-frame pictures with the controls of steps.js. Python draws everything (frames.py): `parts` are drawings,
// and a frame lists its parts and their positions.

import { SOURCE_CSS, SourcePanel } from "../source/panel.js";
import { ActionPanel, ACTIONS_CSS } from "./actions.js";
import { h, placeParts, s, styleElement, whileVisible } from "./base.js";
import { CHANGE_CSS, markChanged } from "./change.js";
import { showWarning } from "./controls.js";
import { stepFrame, STEPS_CSS } from "./steps.js";
import CSS from "./frames.css" with { type: "text" };

const WIDTH = 940;
const BURST_MS = 2500; // the more frames are waiting, the faster they pass

// A recording delivers all frames of a command together, however slowly they came.
const slowMs = (state) => state.slow_ms ?? (state.is_recording ? state.step_ms : 0);

class FramePlayer {
  constructor(model) {
    this.model = model;
    this.svg = s("svg", { tabindex: 0, role: "img" });
    this.slider = h("input", { type: "range", min: 0, "aria-label": "moment" });
    // Without it, an earlier moment of a live view would pass for the present.
    this.now = h("button", { type: "button", class: "lkfr-now" }, "This is the past. Go to now");
    this.now.addEventListener("click", () => {
      this.steps.jump(Infinity);
      this.slider.focus({ preventScroll: true });
    });
    this.at = -1;
    this.clock = 0;
    this.burst = 0;
    this.previousNames = null;
    this.steps = stepFrame({
      label: "moments",
      at: () => this.at,
      last: () => this.frames().length - 1,
      go: (to) => this.go(to),
      run: (on) => this.run(on),
      place: () => this.frames()[this.at][1] && `${this.frames()[this.at][1]} · `,
      arrange: ({ back, play, next }, say) => [back, play, next, this.slider, this.now, say],
    });
    this.slider.addEventListener("input", () => {
      this.steps.play(false);
      this.go(Number(this.slider.value));
    });
    this.svg.addEventListener("keydown", this.steps.keys);
  }

  // [name, time, say, height, placements, changed], where a placement is [key, part, x, y]
  frames() {
    return this.model.get("state").frames;
  }

  go(to) {
    clearTimeout(this.burst);
    this.burst = 0;
    this.at = Math.max(0, Math.min(this.frames().length - 1, to));
    const [, time, say, ownHeight, placements, changed] = this.frames()[this.at];
    // The buttons must stay where they are. A dock has them at its bottom.
    const height = this.svg.closest(".lk-dock") ? ownHeight : Math.max(...this.frames().map((entry) => entry[3]));
    const { parts, width } = this.model.get("state");
    this.svg.setAttribute("viewBox", `0 0 ${width ?? WIDTH} ${height}`);
    this.svg.classList.toggle("lkfr-fitted", Boolean(width));
    this.svg.style.setProperty("--width", `${width ?? WIDTH}px`);
    this.svg.setAttribute("aria-label", say);
    placeParts(this.svg, parts, placements);
    markChanged(this.svg, changed);
    this.slider.max = this.frames().length - 1;
    this.slider.value = this.at;
    this.slider.setAttribute("aria-valuetext", `${time} ${say}`);
    this.steps.tell(say);
    const isPast = this.model.get("state").follows && this.at < this.frames().length - 1;
    this.now.style.display = isPast ? "" : "none";
  }

  // Shows `from`, and then each later frame for a moment. A cluster passes through its states too fast to be seen.
  catchUp(from) {
    this.go(from);
    this.now.style.display = "none";
    const waiting = this.frames().length - 1 - this.at;
    const pause = Math.min(slowMs(this.model.get("state")), BURST_MS / waiting);
    if (waiting) this.burst = setTimeout(() => this.catchUp(this.at + 1), pause);
  }

  run(on) {
    clearInterval(this.clock);
    if (on)
      this.clock = setInterval(() => {
        this.go(this.at + 1);
        if (this.at >= this.frames().length - 1) this.steps.play(false);
      }, this.model.get("state").step_ms);
  }

  draw(state) {
    const { at, previousNames } = this;
    const isStory = state.frames.length > 1; // a single frame needs no controls
    for (const control of [...this.steps.bar.querySelectorAll("button"), this.slider])
      control.style.display = isStory ? "" : "none";
    const names = state.frames.map((entry) => entry[0]);
    const follows = previousNames && at === previousNames.length - 1; // a view on the last frame follows new frames
    const same = previousNames ? names.indexOf(previousNames[at]) : -1;
    const first = !previousNames || (previousNames[0] !== names[0] && same < 0);
    this.previousNames = names;
    if (first) this.go(state.start);
    else if (!state.follows || !(follows || this.burst)) this.go(Math.max(0, same));
    else if (slowMs(state) && same >= 0) this.catchUp(same + 1);
    else this.go(names.length - 1);
  }
}

function render({ model, el }) {
  const root = h("section", { class: "lkfr" });
  const head = h("div", { class: "lkfr-head" });
  const title = h("div", { class: "lkfr-title" });
  const facts = h("div", { class: "lkfr-facts" });
  const warning = h("div", { class: "lkfr-warn", role: "status" });
  const full = h("button", { class: "lkfr-full", type: "button" }); // for a projector
  full.hidden = !document.fullscreenEnabled;
  full.addEventListener("click", () =>
    document.fullscreenElement ? document.exitFullscreen() : root.requestFullscreen(),
  );
  const rename = () => {
    full.textContent = document.fullscreenElement ? "Leave full screen" : "Full screen";
  };
  document.addEventListener("fullscreenchange", rename);
  rename();
  head.append(title, facts, full);
  const player = new FramePlayer(model);
  const source = new SourcePanel(model);
  const actions = new ActionPanel(model, { drawing: player.svg, onRun: () => player.steps.jump(Infinity) });

  function draw() {
    const state = model.get("state");
    title.textContent = state.title;
    facts.textContent = state.facts.join(" · ");
    showWarning(warning, state.error);
    root.setAttribute("aria-label", `${state.name} view`);
    player.draw(state);
    actions.draw();
    source.offer(state.code);
  }

  const scroll = h("div", { class: "lkfr-scroll" }, player.svg);
  root.append(head, warning, scroll, player.steps.bar, actions.element, source.element);
  el.replaceChildren(styleElement(CSS + STEPS_CSS + SOURCE_CSS + CHANGE_CSS + ACTIONS_CSS), root);
  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    player.steps.play(false);
    document.removeEventListener("fullscreenchange", rename);
    actions.dispose();
    gone();
  };
}

export default { render };
