// A packet's headers at every step: a table in the packets view, a drawing in the overlay view. A step is a row.

import { h } from "../common/base.js";
import { consume } from "../common/controls.js";

const FIELDS = [
  ["mac", "Ethernet"],
  ["source", "from"],
  ["target", "to"],
  ["ttl", "TTL"],
];

// Returns the attributes of an element in which the keyboard moves between the steps.
function keyboardAttributes(steps) {
  const onkeydown = (event) => {
    const act = {
      ArrowDown: () => steps.step(1),
      ArrowUp: () => steps.step(-1),
      Enter: () => steps.play(!steps.isPlaying),
    }[event.key];
    if (!act) return steps.keys(event);
    act();
    consume(event);
  };
  return {
    tabindex: "0",
    "data-key": "steps",
    "aria-label": "headers at each step; arrow keys move the packet",
    onkeydown,
  };
}

export function headerLadder(drawing, steps) {
  const onclick = (event) => {
    const row = event.target.closest("[data-step]");
    if (row) steps.jump(Number(row.dataset.step));
  };
  return h("div", { class: "lkpk-scroll lkpk-ladder", role: "group", onclick, ...keyboardAttributes(steps) }, drawing);
}

export function headerTable(route, steps) {
  const rows = [];
  route.steps.forEach((hop, number) => {
    if (number && hop.way !== route.steps[number - 1].way)
      rows.push(h("tr", { class: "turn" }, h("td", { colspan: "7" }, `The answer: ${route.answer}`)));
    rows.push(hopRow(hop, number, route.stations[hop.at], steps));
    if (hop.rules.length) rows.push(rulesRow(hop));
  });
  const titles = FIELDS.map(([, title]) => h("th", { scope: "col" }, title));
  const head = h("thead", {}, h("tr", {}, h("th", {}, "step"), h("th", {}, "where"), titles));
  const table = h("table", { class: "lkpk-steps", ...keyboardAttributes(steps) }, head, h("tbody", {}, rows));
  return h("div", { class: "lkpk-table" }, table);
}

function hopRow(hop, number, station, steps) {
  return h(
    "tr",
    { "data-step": String(number), class: hop.lost ? "lost" : null, onclick: () => steps.jump(number) },
    h("td", {}, hop.lost ? "✗" : String(number + 1)),
    h("td", {}, h("b", {}, station.owner), ` ${station.name}`),
    FIELDS.map(([key]) => cell(hop, key)),
  );
}

function cell(hop, key) {
  const value = hop.headers[key];
  const name = hop.headers[`${key}_name`];
  if (!(key in hop.changed) || !value) return h("td", { class: "h", title: name || null }, value);
  return h(
    "td",
    { class: "h", title: name || null },
    h("mark", {}, value),
    h("span", { class: "lkpk-old", "aria-label": `was ${hop.changed[key]}` }, hop.changed[key]),
  );
}

function rulesRow(hop) {
  const rules = h("ul", { class: "lkpk-rules", "aria-label": "rules it met" }, hop.rules.map(ruleItem));
  return h("tr", { class: `rules${hop.lost ? " lost" : ""}` }, h("td"), h("td", { colspan: "5" }, rules));
}

function ruleItem(rule) {
  return h(
    "li",
    { class: rule.verdict === "drop" ? "drop" : null },
    h("b", {}, rule.chain),
    h("span", {}, rule.meaning, rule.meaning ? h("br") : null, h("code", {}, rule.text)),
  );
}
