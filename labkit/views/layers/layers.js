// The layers view. Python draws the frames (story.py) and provides all text (state.py); the browser steps through the
// frames, and lays out the details: digests, the file tree and differing files.

import { h, markChanged, whileVisible } from "../common/base.js";
import { Frame, frameStyle } from "../common/frame.js";
import { LayerDetails } from "./details.js";
import { EXPERIMENT, Story } from "./story.js";
import CSS from "./layers.css" with { type: "text" };

const TYPING_MS = 250;

function filterField(model, onInput) {
  let timer = 0;
  const field = h("input", {
    type: "search",
    class: "lk-needs-kernel",
    placeholder: "Filter files: *.log",
    "aria-label": "Filter files by path",
    value: model.get("state").filter,
    oninput: () => {
      onInput();
      clearTimeout(timer);
      timer = setTimeout(() => model.send({ type: "filter", text: field.value }), TYPING_MS);
    },
  });
  return field;
}

function render({ model, el }) {
  const story = new Story(model, decorate);
  const details = new LayerDetails(model, follow);
  const frame = new Frame(model, {
    name: "Layers",
    kind: "lky",
    picture: story.svg,
    steps: story.steps,
    tools: story.topics,
    menu: filterField(model, () => story.showTopic("Space")),
    details: details.element,
    onRun: () => story.showTopic(EXPERIMENT),
  });
  el.replaceChildren(frameStyle(CSS), frame.element);

  story.svg.addEventListener("click", ({ target }) => {
    const path = target.closest("[data-file]")?.dataset.file;
    if (!path) return;
    if (frame.actions.offered.length) story.showTopic(EXPERIMENT);
    follow(path);
  });

  function follow(path) {
    model.send({ type: "follow", path });
    story.showTopic(story.topic === EXPERIMENT ? EXPERIMENT : "Read");
    if (el.closest(".lk-dock")) frame.element.scrollIntoView(); // it has no room for the details too
  }

  function decorate() {
    const [, , caption, , , changed] = story.frame;
    markChanged(story.svg, changed);
    frame.say(caption);
    frame.actions.isPast = story.isPast;
    frame.actions.draw();
  }

  function draw() {
    const state = model.get("state");
    if (!state.layers) return;
    frame.showHead(state);
    details.tree.light(state.lit);
    story.draw();
    details.draw();
  }

  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    story.steps.play(false);
    frame.dispose();
    gone();
  };
}

export default { render };
