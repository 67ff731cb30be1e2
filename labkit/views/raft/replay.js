// Replays an election in the few steps that Python has chosen (election.py), slowly and with a sentence for each.

import { StepControls } from "../common/steps.js";

const READING_MS = 3000;

export class Replay {
  /**
   * @param {object} view
   * @param {() => void} view.redraw
   * @param {() => boolean} view.isPast whether there is a present to return to
   * @param {() => void} view.leave returns to it
   */
  constructor({ redraw, isPast, leave }) {
    this.steps = [];
    this.position = 0;
    this.isDue = false; // whether it plays as soon as it is in sight
    this.isVisible = false;
    this.leavesAtEnd = false;
    this.departure = 0;
    this.redraw = redraw;
    this.leave = leave;
    this.controls = new StepControls({
      at: () => this.position,
      last: () => this.steps.length - 1,
      go: (to) => this.go(to),
      isPast,
      end: () => (isPast() ? leave() : this.controls.jump(Infinity)),
      stepMs: READING_MS,
    });
  }

  get step() {
    return this.steps[this.position];
  }

  load(steps = []) {
    this.stop();
    this.steps = steps;
    this.position = 0;
    if (!steps.length) return;
    this.go(0);
    this.isDue = !matchMedia("(prefers-reduced-motion: reduce)").matches;
    this.setVisible(this.isVisible);
  }

  go(position) {
    this.position = position;
    clearTimeout(this.departure);
    // A reader who steps through it stays for as long as they like.
    if (this.leavesAtEnd && this.controls.isPlaying && position === this.steps.length - 1)
      this.departure = setTimeout(this.leave, READING_MS);
    this.controls.update();
    this.redraw();
  }

  setVisible(isVisible) {
    this.isVisible = isVisible;
    if (!isVisible || !this.isDue) return;
    this.isDue = false;
    this.controls.play(true);
  }

  stop() {
    this.isDue = false;
    clearTimeout(this.departure);
    this.controls.play(false);
  }
}
