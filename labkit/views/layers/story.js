// Steps through the frames that Python has drawn (story.py). Each belongs to a topic, which the reader can choose.

import { fitDrawing, h, placeParts, s } from "../common/base.js";
import { StepControls } from "../common/steps.js";

export const EXPERIMENT = "Try it"; // the topic of experiment.py

export class Story {
  constructor(model, onDraw) {
    this.model = model;
    this.onDraw = onDraw;
    this.current = ""; // the name of the frame that is shown; until the reader chooses, the view's opening
    this.topics = h("select", { "aria-label": "Topic", onchange: () => this.showTopic(this.topics.value) });
    this.steps = new StepControls({
      at: () => this.sequence.indexOf(this.frame),
      last: () => this.sequence.length - 1,
      isPast: () => this.isPast,
      place: () => this.place(),
      stepMs: 2600,
      go: (to) => this.show(this.sequence[to]),
    });
    this.svg = s("svg");
  }

  // Each frame is [name, topic, caption, height, placements, changed].
  get frames() {
    return this.model.get("state").frames;
  }

  get frame() {
    const opening = this.frames[0][1] === EXPERIMENT ? this.lastOf(EXPERIMENT) : this.frames[0];
    return this.frames.find(([name]) => name === this.current) ?? opening;
  }

  get topic() {
    return this.frame[1];
  }

  // The timeline has either the reader's own changes, or the examples.
  get sequence() {
    const isExperiment = this.topic === EXPERIMENT;
    return this.frames.filter(([, topic]) => (topic === EXPERIMENT) === isExperiment);
  }

  get isPast() {
    return this.topic === EXPERIMENT && this.frame !== this.lastOf(EXPERIMENT);
  }

  place() {
    const isNow = this.topic === EXPERIMENT && !this.isPast;
    return isNow ? "now" : `${this.sequence.indexOf(this.frame) + 1} of ${this.sequence.length}`;
  }

  lastOf(name) {
    return this.frames.findLast(([, topic]) => topic === name);
  }

  // A topic opens on its result. The steps before that show how it comes about.
  showTopic(name) {
    this.steps.play(false);
    this.show(this.lastOf(name) ?? this.frame);
  }

  show(frame) {
    this.current = frame[0];
    this.draw();
  }

  draw() {
    const [, topic, , height, placements] = this.frame;
    const { width, parts } = this.model.get("state");
    fitDrawing(this.svg, width, height);
    placeParts(this.svg, parts, placements);
    const names = [...new Set(this.frames.map((frame) => frame[1]))];
    if (this.topics.textContent !== names.join(""))
      this.topics.replaceChildren(...names.map((name) => h("option", {}, name)));
    this.topics.value = topic;
    this.steps.update();
    this.onDraw();
  }
}
