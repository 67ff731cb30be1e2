// The timeline of a view: back, play, next, a slider, and their keyboard shortcuts. The view owns its position and its
// picture, and calls `update` when it has drawn one.

import { h } from "./base.js";
import { button, consume } from "./controls.js";
import CSS from "./steps.css" with { type: "text" };

export const STEPS_CSS = CSS;

export class StepControls {
  isPlaying = false;
  #timer = 0;
  #back = button("◀ Back", () => this.step(-1), { "data-key": "back" });
  #play = button("Play", () => this.play(!this.isPlaying), { "data-key": "play" });
  #forward = button("Next ▶", () => this.step(1), { "data-key": "next" });
  #slider = h("input", { type: "range", min: 0, "aria-label": "moment" });
  #place = h("span", { class: "lks-place" });
  // Without it, an earlier moment of a live view would pass for the present.
  #now = button("Go to now", () => this.#returnToNow(), { class: "lks-now", hidden: true });

  /**
   * @param {object} view
   * @param {() => number} view.at the current position
   * @param {() => number} view.last the last position
   * @param {(to: number) => void} view.go draws a position
   * @param {(from: number, by: number) => number} [view.next] where a step leads, if some positions are not worth a stop
   * @param {(on: boolean) => void} [view.run] its clock, if it moves between steps; people who prefer no motion get steps
   * @param {number} [view.stepMs] the time between steps when it plays without `run`
   * @param {() => boolean} [view.isOver] whether playing has come to its end
   * @param {() => void} [view.end] what the End key and "Go to now" do
   * @param {() => boolean} [view.isPast] whether a live view shows an earlier moment
   * @param {() => string} [view.place] the name of the position
   */
  constructor(view) {
    const { at, last } = view;
    this.view = {
      next: (from, by) => from + by,
      stepMs: 900,
      isOver: () => at() >= last(),
      end: () => this.jump(last()),
      isPast: () => false,
      place: () => `${at() + 1} of ${last() + 1}`,
      ...view,
    };
    this.#slider.addEventListener("input", () => this.jump(Number(this.#slider.value)));
    const parts = [this.#back, this.#play, this.#forward, this.#slider, this.#place, this.#now];
    this.bar = h("div", { class: "lks-bar", role: "group", "aria-label": "Timeline", onkeydown: this.keys }, parts);
  }

  play(on) {
    const { run, isOver, stepMs } = this.view;
    if (on && isOver()) this.#move(0);
    clearInterval(this.#timer);
    this.isPlaying = on;
    const isStepwise = !run || matchMedia("(prefers-reduced-motion: reduce)").matches;
    if (on && isStepwise) this.#timer = setInterval(() => this.#tick(), stepMs);
    else run?.(on);
    this.update();
  }

  jump(to) {
    this.play(false);
    this.#move(to);
  }

  step(by) {
    this.play(false); // pause first: the step's target may depend on it
    this.#move(this.view.next(this.view.at(), by));
  }

  // A button at the end of its range stays focusable; `disabled` would remove the focus from it.
  update() {
    const { at, last, place, isPast } = this.view;
    const content = this.isPlaying ? "Pause" : "Play";
    if (this.#play.textContent !== content) this.#play.textContent = content;
    this.#play.setAttribute("aria-disabled", String(last() <= 0));
    this.#back.setAttribute("aria-disabled", String(at() <= 0));
    this.#forward.setAttribute("aria-disabled", String(at() >= last()));
    Object.assign(this.#slider, { max: last() || 1, value: last() ? at() : 1, disabled: last() <= 0 });
    this.#place.textContent = place();
    this.#slider.setAttribute("aria-valuetext", place());
    this.#now.hidden = !isPast();
    this.bar.classList.toggle("lks-empty", last() <= 0);
  }

  keys = (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey || event.target.matches("input,select,textarea")) return;
    if (event.target.matches("button, [role=button]") && event.key === " ") return; // the key presses the button
    const act = {
      " ": () => this.play(!this.isPlaying),
      ArrowRight: () => this.step(1),
      ArrowLeft: () => this.step(-1),
      Home: () => this.jump(0),
      End: this.view.end,
    }[event.key];
    if (!act) return;
    act();
    consume(event);
  };

  #move(to) {
    this.view.go(Math.max(0, Math.min(this.view.last(), to)));
  }

  #tick() {
    this.#move(this.view.next(this.view.at(), 1));
    if (this.view.isOver()) this.play(false);
  }

  #returnToNow() {
    this.#slider.focus({ preventScroll: true }); // this button is about to go
    this.view.end();
  }
}
