// Shows multi-frame pictures with the controls of steps.js. Python draws everything (frames.py): `parts` are drawings,
// and a frame lists its parts and their positions.

import { h, placeParts, s, STRONG_LINE, styleElement, THEME, WARNING, whileVisible } from "./base.js";
import { showWarning } from "./controls.js";
import { stepFrame, STEPS_CSS } from "./steps.js";

const CSS = `
.lkfr{${THEME};${STRONG_LINE};padding:4px 2px 8px;max-width:940px}
.lkfr-head{display:flex;flex-wrap:wrap;align-items:center;gap:4px 12px;margin:2px 0 8px}
.lkfr-title{font-size:16px;font-weight:650;overflow-wrap:anywhere}
.lkfr-facts{color:var(--soft);font-size:12.5px;margin-left:auto}
.lkfr-scroll{max-height:530px;overflow:auto;padding:3px}.lkfr:fullscreen .lkfr-scroll{max-height:none}
.lkfr svg{display:block;width:100%;min-width:600px;height:auto;outline:none;border-radius:9px}
.lkfr svg:focus-visible{outline:2px solid var(--focus);outline-offset:3px}
.lkfr svg text{fill:var(--fg);font-family:var(--jp-ui-font-family,system-ui,sans-serif)}
.lkfr svg .m{font-family:var(--jp-code-font-family,ui-monospace,Menlo,monospace)}.lkfr svg .s{fill:var(--soft)}.lkfr svg .b{font-weight:600}
.lkfr svg>g{transition:transform .3s ease-in-out,opacity .3s}
@media (prefers-reduced-motion:reduce){.lkfr svg>g{transition:none}}
.lkfr input[type=range]{flex:1 1 150px;min-width:110px;max-width:280px;accent-color:var(--focus)}
.lkfr .lks-say{flex-basis:24em}
.lkfr-full{font:inherit;font-size:12.5px;font-weight:600;color:var(--fg);background:var(--back);border:1px solid var(--soft);border-radius:7px;padding:2px 10px;cursor:pointer}
.lkfr-full:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lkfr:fullscreen{max-width:none;padding:2.5vmin 4vmin;overflow:auto;background:var(--back);font-size:20px}
.lkfr:fullscreen svg{max-height:80vh}.lkfr:fullscreen .lkfr-title{font-size:28px}.lkfr:fullscreen .lkfr-facts{font-size:20px}
@keyframes lkfr-turn{to{stroke-dashoffset:-25.2}}
.lkfr .busy{animation:lkfr-turn 2.4s steps(12) infinite var(--play)}
@media (prefers-reduced-motion:reduce){.lkfr .busy{animation:none}}
.lkfr-warn{${WARNING}}
${STEPS_CSS}`;
const WIDTH = 940;

class FramePlayer {
  constructor(model) {
    this.model = model;
    this.svg = s("svg", { tabindex: 0, role: "img" });
    this.slider = h("input", { type: "range", min: 0, "aria-label": "moment" });
    this.at = -1;
    this.clock = 0;
    this.previousNames = null;
    this.steps = stepFrame({
      label: "moments",
      at: () => this.at,
      last: () => this.frames().length - 1,
      go: (to) => this.go(to),
      run: (on) => this.run(on),
      place: () => this.frames()[this.at][1] && `${this.frames()[this.at][1]} · `,
      arrange: ({ back, play, next }, say) => [back, play, next, this.slider, say],
    });
    this.slider.addEventListener("input", () => {
      this.steps.play(false);
      this.go(Number(this.slider.value));
    });
    this.svg.addEventListener("keydown", this.steps.keys);
  }

  // [name, time, say, height, placements], where a placement is [key, part, x, y]
  frames() {
    return this.model.get("state").frames;
  }

  go(to) {
    this.at = Math.max(0, Math.min(this.frames().length - 1, to));
    const [, time, say, , placements] = this.frames()[this.at];
    const height = Math.max(...this.frames().map((entry) => entry[3])); // the buttons stay where they are
    const parts = this.model.get("state").parts;
    this.svg.setAttribute("viewBox", `0 0 ${WIDTH} ${height}`);
    this.svg.setAttribute("aria-label", say);
    placeParts(this.svg, parts, placements);
    this.slider.max = this.frames().length - 1;
    this.slider.value = this.at;
    this.slider.setAttribute("aria-valuetext", `${time} ${say}`);
    this.steps.tell(say);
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
    this.go(first ? state.start : follows && state.follows ? names.length - 1 : Math.max(0, same));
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

  function draw() {
    const state = model.get("state");
    title.textContent = state.title;
    facts.textContent = state.facts.join(" · ");
    showWarning(warning, state.error);
    root.setAttribute("aria-label", `${state.name} view`);
    player.draw(state);
  }

  root.append(head, warning, h("div", { class: "lkfr-scroll" }, player.svg), player.steps.bar);
  el.replaceChildren(styleElement(CSS), root);
  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    player.steps.play(false);
    document.removeEventListener("fullscreenchange", rename);
    gone();
  };
}

export default { render };
