// Draws the lifecycle view: a state diagram (laid out by picture.py), the containers in each state, and the
// selected container's history. A state change highlights its arrow.

import { fitDrawing, h, newId, s, whileVisible } from "../common/base.js";
import { focusedIn } from "../common/controls.js";
import { Frame, frameStyle } from "../common/frame.js";
import CSS from "./lifecycle.css" with { type: "text" };

const short = (text, room) => (text.length <= room ? text : `${text.slice(0, room - 1)}…`);

function stateDiagram(state, { selected, moved, marker }) {
  const way = state.containers.find((container) => container.id === selected)?.steps ?? [];
  const visited = new Set(way.map((step) => step.state));
  const taken = new Set(way.map((step, i) => `${i ? way[i - 1].state : ""}>${step.state}`));
  const arrows = state.arrows.map((a) => {
    const key = `${a.from}>${a.to}`;
    return s(
      "g",
      { class: `arrow${taken.has(key) ? " way" : ""}${moved.has(key) ? " go" : ""}` },
      s("path", { d: a.path, "marker-end": `url(#${marker})` }),
      s("text", { x: a.x, y: a.y, "text-anchor": a.anchor }, a.label),
    );
  });
  const nodes = state.nodes.map((node) => stateBox(node, visited));
  const svg = s(
    "svg",
    {
      role: "img",
      "aria-label": "States of containers and the changes that are allowed",
    },
    s("defs", {}, arrowhead(marker)),
    arrows,
    s("circle", { cx: state.start.x, cy: state.start.y, r: 6, style: "fill:var(--fg)" }),
    nodes,
  );
  fitDrawing(svg, state.width, state.height);
  return svg;
}

function stateBox(n, visited) {
  const full = n.containers.length > 0;
  const middle = n.x + n.w / 2;
  const more = n.containers.length > 1 ? ` +${n.containers.length - 1}` : "";
  return s(
    "g",
    { class: `node${full ? " full" : ""}${visited.has(n.id) ? " way" : ""}` },
    s("title", {}, `${n.id}: ${n.meaning}${full ? ` — ${n.containers.join(", ")}` : ""}`),
    s("rect", { x: n.x, y: n.y, width: n.w, height: n.h, rx: 10, style: full ? `fill:${n.colour}` : null }),
    s("text", { class: "n", x: middle, y: n.y + (full ? 23 : 33), style: full ? `fill:${n.ink}` : null }, n.id),
    full
      ? s(
          "text",
          { class: "c", x: middle, y: n.y + 42, style: `fill:${n.ink}` },
          short(n.containers[0], 18 - more.length) + more,
        )
      : null,
  );
}

function arrowhead(marker) {
  return s(
    "marker",
    {
      id: marker,
      viewBox: "0 0 8 8",
      refX: 7,
      refY: 4,
      markerWidth: 8,
      markerHeight: 8,
      markerUnits: "userSpaceOnUse",
      orient: "auto-start-reverse",
    },
    s("path", { d: "M0,0.6 L7.4,4 L0,7.4 z", fill: "context-stroke" }),
  );
}

function containerList(state, selected, toggle) {
  const colours = Object.fromEntries(state.nodes.map((n) => [n.id, n.colour]));
  if (!state.containers.length) return h("p", { style: "color:var(--soft);margin:4px 0" }, "No container yet.");
  const rows = state.containers.map((container) =>
    h(
      "button",
      {
        class: "lkl-row",
        "data-id": container.id,
        "aria-pressed": String(container.id === selected),
        onclick: () => toggle(container.id),
      },
      h("b", {}, container.name),
      h("span", { class: "s" }, container.status || container.state),
      h(
        "span",
        { class: "lkl-way" },
        container.steps.slice(-8).map((step) => historyStep(step, colours)),
      ),
    ),
  );
  return h("div", { class: "lkl-list" }, rows);
}

function historyStep(step, colours) {
  return h(
    "span",
    { class: "lkl-step", title: `${step.time} ${step.action}` },
    h("i", { style: `background:${colours[step.state] ?? "#8a8a8a"}` }),
    `${step.state}`,
    h("span", {}, step.stayed || `since ${step.time}`),
  );
}

function render({ model, el }) {
  const view = newId();
  const marker = `lkl-${view}`;
  const frame = new Frame(model, { name: "Lifecycle", kind: "lkl" });
  const root = frame.element;
  let selected = null;
  let before = new Map();
  el.replaceChildren(frameStyle(CSS), root);

  function toggle(id) {
    selected = selected === id ? null : id;
    draw();
  }

  function draw() {
    const state = model.get("state");
    if (!state.nodes) return;
    const moved = new Set();
    const announcements = [];
    const now = new Map(state.containers.map((container) => [container.id, container.state]));
    for (const container of state.containers) {
      const old = before.get(container.id);
      if (before.size && old === undefined) moved.add(`>${container.state}`);
      if (old !== undefined && old !== container.state) {
        moved.add(`${old}>${container.state}`);
        announcements.push(`${container.name} has gone from ${old} to ${container.state}.`);
      }
    }
    before = now;
    if (announcements.length) frame.say(announcements.join(" "));
    if (!now.has(selected)) selected = null;
    const focused = focusedIn(root)?.dataset.id;
    root.classList.toggle("pick", selected !== null);
    frame.showHead({ title: "Life of a container", error: state.error });
    frame.picture.replaceChildren(
      stateDiagram(state, { selected, moved, marker }),
      containerList(state, selected, toggle),
    );
    if (focused) root.querySelector(`[data-id="${focused}"]`)?.focus();
  }

  frame.say("Choose a container to see the states that it has passed.");
  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    frame.dispose();
    gone();
  };
}

export default { render };
