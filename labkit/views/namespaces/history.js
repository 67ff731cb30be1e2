// The states in which the namespaces view has seen a change, for its timeline.

import { StepControls } from "../common/steps.js";

const MOMENTS_MAX = 20;

export class History {
  moments = [];
  #stepsBack = 0;

  constructor(redraw) {
    const at = () => this.moments.length - 1 - this.#stepsBack;
    this.steps = new StepControls({
      at,
      last: () => this.moments.length - 1,
      go: (to) => {
        this.#stepsBack = this.moments.length - 1 - to;
        redraw();
      },
      isPast: () => this.isPast,
      place: () => (this.isPast ? `${at() + 1} of ${this.moments.length}` : "now"),
      stepMs: 2600,
    });
  }

  get isPast() {
    return this.#stepsBack > 0;
  }

  // The state to show.
  get state() {
    return this.moments.at(-1 - this.#stepsBack);
  }

  // Takes in the present. A change is a new moment, and brings the view back to it.
  record(state) {
    const isChange = JSON.stringify(state.change) !== JSON.stringify(this.moments.at(-1)?.change);
    if (isChange) this.#stepsBack = 0;
    else this.moments.pop();
    this.moments = [...this.moments, state].slice(-MOMENTS_MAX);
  }
}
