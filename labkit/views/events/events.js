// Draws the events view: a lane per object with a dot per event, and the same events as a list. Selecting a dot or a
// row shows the full event. New events appear as they happen.

import { fitDrawing, h, s, whileVisible } from "../common/base.js";
import { Frame, frameStyle } from "../common/frame.js";
import CSS from "./events.css" with { type: "text" };

const [WIDTH, LEFT, RIGHT, LANE, TOP] = [960, 190, 30, 34, 22];

const short = (text, room) => (text.length <= room ? text : `${text.slice(0, room - 1)}…`);
const clock = (seconds) => new Date(seconds * 1000).toTimeString().slice(0, 8);
const keyOf = (row) => `${row.at} ${row.lane} ${row.action}`;
const describeEvent = (row) =>
  `${row.time}  ${row.kind} ${row.name}: ${row.action}${row.details ? ` (${row.details})` : ""}`;

function dot(row, x, y, { selected, select }) {
  const choose = () => select(keyOf(row));
  const ink = row.colour === "#0072B2" ? "#fff" : "#111";
  const button = s(
    "g",
    {
      role: "button",
      tabindex: "0",
      class: keyOf(row) === selected ? "chosen" : "",
      "aria-label": describeEvent(row),
      onclick: choose,
      onkeydown: (event) => {
        if (event.key === "Enter" || event.key === " ") {
          event.preventDefault();
          choose();
        }
      },
    },
    s("title", {}, describeEvent(row)),
    s("circle", { cx: x, cy: y, r: 8, fill: row.colour }),
  );
  // The letter is no part of the button's name.
  const style = `fill:${ink};pointer-events:none`;
  const look = { "text-anchor": "middle", "font-size": 10.5, "font-weight": 650, style, "aria-hidden": "true" };
  return [button, s("text", { x, y: y + 3.5, ...look }, row.action.slice(0, 1))];
}

function lanes(state, selection) {
  const width = WIDTH - LEFT - RIGHT;
  const span = Math.max(1, state.until - state.since);
  const height = TOP + state.lanes.length * LANE + 8;
  const parts = state.lanes.map((lane, number) => {
    const y = TOP + number * LANE;
    const rows = state.rows.filter((row) => row.lane === lane.key);
    const apart = Math.min(17, width / Math.max(1, rows.length - 1));
    let last = -Infinity;
    const dots = rows.map((row, index) => {
      last = Math.max(LEFT + ((row.at - state.since) / span) * width, last + apart);
      // The most recent events are spread out before the end of the lane so that they do not overlap.
      return dot(row, Math.min(last, WIDTH - RIGHT - (rows.length - 1 - index) * apart), y, selection);
    });
    return [
      s("text", { x: 0, y: y + 2, "font-size": 13, "font-weight": 600 }, short(lane.name, 21)),
      s("text", { x: 0, y: y + 16, "font-size": 11, class: "soft" }, lane.kind),
      s("line", { x1: LEFT, x2: WIDTH - RIGHT, y1: y, y2: y }),
      ...dots,
    ];
  });
  const marks = [0, 0.5, 1].map((share) =>
    s(
      "text",
      {
        x: LEFT + share * width,
        y: height - 2,
        "font-size": 11,
        class: "soft",
        "text-anchor": ["start", "middle", "end"][share * 2],
      },
      clock(state.since + share * span),
    ),
  );
  const svg = s("svg", { role: "group", "aria-label": "Events by object and time" }, parts, marks);
  fitDrawing(svg, WIDTH, height);
  return svg;
}

function list(state) {
  const rows = [...state.rows]
    .reverse()
    .map((row) =>
      h("tr", {}, ...[row.time, row.kind, row.name, row.action, row.details].map((cell) => h("td", {}, cell))),
    );
  const head = h(
    "tr",
    {},
    ...["TIME", "TYPE", "OBJECT", "ACTION", "DETAILS"].map((title) => h("th", { scope: "col" }, title)),
  );
  return h("table", {}, h("thead", {}, head), h("tbody", {}, ...rows));
}

function render({ model, el }) {
  const rows = h("div", { class: "lke-rows", tabindex: 0, role: "group", "aria-label": "All events" });
  const frame = new Frame(model, { name: "Events", kind: "lke", details: rows });
  el.replaceChildren(frameStyle(CSS), frame.element);
  let selected = null;

  function select(key) {
    selected = key;
    draw();
    frame.picture.querySelector("g.chosen")?.focus();
  }

  function draw() {
    const state = model.get("state");
    const picked = state.rows.find((row) => keyOf(row) === selected) ?? state.rows.at(-1);
    const legend = state.legend.map(({ colour, name }) =>
      h("span", { class: "lke-key" }, h("i", { style: `background:${colour}` }), name),
    );
    frame.showHead({ title: "Events", error: state.error });
    frame.picture.replaceChildren(...(picked ? [lanes(state, { selected, select }), ...legend] : []));
    frame.say(picked ? describeEvent(picked) : "Nothing has happened yet: run a container and watch.");
    rows.replaceChildren(list(state));
  }

  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    frame.dispose();
    gone();
  };
}

export default { render };
