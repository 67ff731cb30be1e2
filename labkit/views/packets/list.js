// The list of captured packets, of which the reader chooses one.

import { h } from "../common/base.js";
import { consume } from "../common/controls.js";

const MARKS = { lost: "✗ lost", rewritten: "⇄ rewritten" };

export function packetList(state, viewId, choose) {
  const move = (event) => {
    const now = state.packets.findIndex((entry) => entry.id === state.chosen);
    const to = { ArrowDown: now + 1, ArrowUp: now - 1, Home: 0, End: state.packets.length - 1 }[event.key];
    if (to === undefined) return;
    consume(event);
    const entry = state.packets[Math.max(0, Math.min(state.packets.length - 1, to))];
    if (entry && entry.id !== state.chosen) choose(entry.id);
  };
  return h(
    "div",
    {
      class: "lkpk-list",
      role: "listbox",
      tabindex: "0",
      "data-key": "list",
      "aria-label": "packets",
      "aria-activedescendant": `${viewId}-${state.chosen}`,
      onkeydown: move,
    },
    state.more ? omittedRow(state.more) : null,
    state.packets.map((entry) => packetRow(entry, entry.id === state.chosen, viewId, choose)),
  );
}

function omittedRow(count) {
  return h("div", { class: "lkpk-one" }, h("span"), h("span", { class: "t" }, `${count} earlier ones are not listed`));
}

function packetRow(entry, isChosen, viewId, choose) {
  return h(
    "div",
    {
      class: `lkpk-one ${entry.mark}`,
      role: "option",
      id: `${viewId}-${entry.id}`,
      "data-id": String(entry.id),
      "aria-selected": String(isChosen),
      onclick: () => choose(entry.id),
    },
    h("span", { class: "t" }, entry.time),
    h("span", { title: entry.summary }, entry.summary),
    h("span", { class: "m" }, MARKS[entry.mark] ?? ""),
  );
}
