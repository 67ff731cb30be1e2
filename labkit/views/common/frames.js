// Shows multi-frame pictures. Python draws everything (frames.py): `parts` are drawings, and a frame lists its parts and
// their positions.

import { SOURCE_CSS, SourcePanel } from "../source/panel.js";
import { fitDrawing, markChanged, placeParts, s, whileVisible } from "./base.js";
import { Frame, frameStyle } from "./frame.js";
import { StepControls } from "./steps.js";

const WIDTH = 940;
const BURST_MS = 2500; // the more frames are waiting, the faster they pass

// A recording delivers all frames of a command together, however slowly they came.
const slowMs = (state) => state.slow_ms ?? (state.is_recording ? state.step_ms : 0);

class FramePlayer {
  constructor(model) {
    this.model = model;
    this.svg = s("svg");
    this.at = -1;
    this.clock = 0;
    this.burst = 0;
    this.previousNames = null;
    this.steps = new StepControls({
      at: () => this.at,
      last: () => this.last,
      go: (to) => this.go(to),
      run: (on) => this.run(on),
      isPast: () => this.isPast,
      place: () => this.place(),
    });
    this.source = new SourcePanel(model);
    this.frame = new Frame(model, {
      name: this.state.name,
      kind: "lkfr",
      picture: this.svg,
      steps: this.steps,
      details: this.source.element,
      onRun: () => this.steps.jump(Infinity),
    });
  }

  // Each of its `frames` is [name, time, say, height, placements, changed], where a placement is [key, part, x, y].
  get state() {
    return this.model.get("state");
  }

  get last() {
    return this.state.frames.length - 1;
  }

  get isPast() {
    return Boolean(this.state.follows) && this.at < this.last && !this.burst;
  }

  place() {
    const { follows, error, frames } = this.state;
    if (follows && !error && this.at === this.last) return "now";
    return frames[this.at]?.[1] || `${this.at + 1} of ${this.last + 1}`;
  }

  // With `pauseMs`, it then shows each later frame for a moment. A cluster passes through its states too fast to be seen.
  go(to, pauseMs = 0) {
    const { frames, parts, width = WIDTH } = this.state;
    this.at = Math.max(0, Math.min(this.last, to));
    clearTimeout(this.burst);
    const waiting = pauseMs ? this.last - this.at : 0;
    this.burst = waiting && setTimeout(() => this.go(this.at + 1, pauseMs), Math.min(pauseMs, BURST_MS / waiting));
    const [, , say, ownHeight, placements, changed] = frames[this.at];
    // The timeline must stay where it is. A dock has it at its bottom.
    const height = this.svg.closest(".lk-dock") ? ownHeight : Math.max(...frames.map((entry) => entry[3]));
    fitDrawing(this.svg, width, height);
    placeParts(this.svg, parts, placements);
    markChanged(this.svg, changed);
    this.frame.say(say);
    this.frame.actions.isPast = this.isPast;
    this.frame.actions.draw();
    this.steps.update();
  }

  run(on) {
    clearInterval(this.clock);
    if (on)
      this.clock = setInterval(() => {
        this.go(this.at + 1);
        if (this.at >= this.last) this.steps.play(false);
      }, this.state.step_ms);
  }

  draw() {
    const { at, previousNames, state } = this;
    this.frame.showHead(state);
    this.source.offer(state.code);
    const names = state.frames.map((entry) => entry[0]);
    const follows = previousNames && at === previousNames.length - 1; // a view on the last frame follows new frames
    const same = previousNames ? names.indexOf(previousNames[at]) : -1;
    const first = !previousNames || (previousNames[0] !== names[0] && same < 0);
    this.previousNames = names;
    if (first) this.go(state.start);
    else if (!state.follows || !(follows || this.burst)) this.go(Math.max(0, same));
    else if (slowMs(state) && same >= 0) this.go(same + 1, slowMs(state));
    else this.go(this.last);
  }
}

function render({ model, el }) {
  const player = new FramePlayer(model);
  el.replaceChildren(frameStyle(SOURCE_CSS), player.frame.element);
  player.draw();
  const gone = whileVisible(model, el, { state: () => player.draw() });
  return () => {
    player.steps.play(false);
    player.frame.dispose();
    gone();
  };
}

export default { render };
