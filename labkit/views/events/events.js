// Draws the events view: a lane per object with a dot per event, and the same events as a list. Selecting a dot or a
// row shows the full event. New events appear as they happen.

import { h, s, styleElement, whileVisible } from "../common/base.js";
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
  return s(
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
    s(
      "text",
      { x, y: y + 3.5, "text-anchor": "middle", "font-size": 10.5, "font-weight": 650, style: `fill:${ink}` },
      row.action.slice(0, 1),
    ),
  );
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
  return s(
    "svg",
    { viewBox: `0 0 ${WIDTH} ${height}`, role: "group", "aria-label": "Events by object and time" },
    ...parts,
    ...marks,
  );
}

function list(state, isOpen, ontoggle) {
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
  return h(
    "details",
    { open: isOpen, ontoggle },
    h("summary", {}, `All ${state.rows.length} events as a list`),
    h("div", { class: "lke-rows" }, h("table", {}, h("thead", {}, head), h("tbody", {}, ...rows))),
  );
}

function render({ model, el }) {
  const root = h("section", { class: "lke", "aria-label": "Events view" });
  el.replaceChildren(styleElement(CSS), root);
  let selected = null;
  let isOpen = false;

  function select(key) {
    selected = key;
    draw();
    root.querySelector("g.chosen")?.focus();
  }

  function onToggle(event) {
    isOpen = event.target.open;
  }

  function draw() {
    const state = model.get("state");
    const picked = state.rows.find((row) => keyOf(row) === selected) ?? state.rows.at(-1);
    root.replaceChildren(
      h(
        "div",
        { class: "lke-head" },
        h("span", { class: `lke-live ${state.error ? "off" : ""}`, "aria-hidden": "true" }),
        h("b", {}, "Events"),
        ...state.legend.map((entry) =>
          h("span", { class: "lke-key" }, h("i", { style: `background:${entry.colour}` }), entry.name),
        ),
      ),
      state.error ? h("div", { class: "lke-warn", role: "alert" }, `Still picture: ${state.error}`) : "",
      state.rows.length
        ? lanes(state, { selected, select })
        : h("p", {}, "Nothing has happened yet: run a container and watch."),
      h("div", { class: "lke-say", role: "status" }, picked ? h("code", {}, describeEvent(picked)) : ""),
      state.rows.length ? list(state, isOpen, onToggle) : "",
    );
  }

  draw();
  return whileVisible(model, el, { state: draw });
}

export default { render };
