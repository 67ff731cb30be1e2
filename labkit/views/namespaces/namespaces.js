// The namespaces view. Python draws the walls, the map and the comparisons (picture.py); the browser lets the reader
// choose a process, and lays out the details: inode numbers, process tables, limits and privileges.

import { whileVisible } from "../common/base.js";
import { Frame, frameStyle } from "../common/frame.js";
import { NamespaceDetails } from "./details.js";
import { History } from "./history.js";
import { NamespaceMap } from "./map.js";
import CSS from "./namespaces.css" with { type: "text" };

function render({ model, el }) {
  const history = new History(() => map.draw());
  const map = new NamespaceMap(model, history, ({ title, say }) => {
    frame.showHead({ title, error: model.get("state").error });
    frame.say(say);
    frame.actions.isPast = history.isPast;
    frame.actions.draw();
    history.steps.update();
  });
  const details = new NamespaceDetails(model);
  const frame = new Frame(model, {
    name: "Namespaces",
    kind: "lkn",
    picture: [map.map, map.sees],
    steps: history.steps,
    tools: map.showAll,
    menu: map.controls,
    details: details.element,
  });
  frame.picture.before(map.hosts);
  el.replaceChildren(frameStyle(CSS), frame.element);

  function draw() {
    const state = model.get("state");
    if (!state.host) return;
    history.record(state);
    map.draw();
    details.draw();
    details.recordChanges(state);
  }

  draw();
  const gone = whileVisible(model, el, { state: draw, verdict: draw });
  return () => {
    history.steps.play(false);
    frame.dispose();
    gone();
  };
}

export default { render };
