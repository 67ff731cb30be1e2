// Steps through the frames that Python has drawn (story.py), with a button for each topic.

import { h, placeParts, s } from "../common/base.js";
import { button } from "../common/controls.js";
import { stepFrame } from "../common/steps.js";

const TYPING_MS = 250;

export class Story {
  constructor(model, onDraw) {
    this.model = model;
    this.onDraw = onDraw;
    this.current = ""; // the name of the frame that is shown
    this.topics = h("div", { class: "lky-topics", role: "group", "aria-label": "topics" });
    this.steps = stepFrame({
      label: "steps",
      at: () => this.position(),
      last: () => this.frames().length - 1,
      place: () => this.place(),
      stepMs: 2600,
      go: (to) => {
        this.current = this.frames()[to][0];
        this.draw();
      },
      arrange: ({ back, play, next }, say) => [back, play, next, this.topics, this.filterField(), say],
    });
    this.svg = s("svg", { "aria-hidden": "true" });
    this.scene = h("div", { class: "lky-scene", role: "img", tabindex: "0", onkeydown: this.steps.keys }, this.svg);
  }

  filterField() {
    let timer = 0;
    const field = h("input", {
      type: "search",
      class: "lky-filter lk-needs-kernel",
      placeholder: "Filter files: *.log",
      "aria-label": "Filter files by path",
      value: this.model.get("state").filter,
      oninput: () => {
        this.showTopic("Space");
        clearTimeout(timer);
        timer = setTimeout(() => this.model.send({ type: "filter", text: field.value }), TYPING_MS);
      },
    });
    return field;
  }

  // Each frame is [name, topic, caption, height, placements].
  frames() {
    return this.model.get("state").frames;
  }

  position() {
    const index = this.frames().findIndex(([name]) => name === this.current);
    return Math.max(0, index);
  }

  topic() {
    return this.frames()[this.position()][1];
  }

  // Says that a topic has more steps than the one shown.
  place() {
    const names = this.frames().flatMap(([name, topic]) => (topic === this.topic() ? [name] : []));
    const step = names.indexOf(this.frames()[this.position()][0]) + 1;
    return names.length > 1 ? `Step ${step} of ${names.length} · ` : "";
  }

  // A topic opens on its result. The steps before that show how it comes about.
  showTopic(name) {
    this.steps.jump(this.frames().findLastIndex(([, topic]) => topic === name));
  }

  draw() {
    const [, topic, caption, height, placements] = this.frames()[this.position()];
    const { width } = this.model.get("state");
    this.svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
    this.svg.style.maxWidth = `${width}px`;
    this.scene.setAttribute("aria-label", caption);
    placeParts(this.svg, this.model.get("state").parts, placements);
    const names = [...new Set(this.frames().map((frame) => frame[1]))];
    if (this.topics.textContent !== names.join("")) {
      this.topics.replaceChildren(...names.map((name) => button(name, () => this.showTopic(name))));
    }
    for (const control of this.topics.children)
      control.setAttribute("aria-pressed", String(control.textContent === topic));
    this.steps.tell(caption);
    this.onDraw();
  }
}
