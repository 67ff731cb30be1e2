// The details of the namespaces view: a card for the host and for each container, with a tile for each namespace.

import { h } from "../common/base.js";
import { focusedIn } from "../common/controls.js";
import { confinementPanel, systemCallForm } from "./confinement.js";
import { processTable } from "./processes.js";

export class NamespaceDetails {
  constructor(model) {
    this.model = model;
    this.pinned = null; // "kind:inode" chosen with a click or the keyboard
    this.inodes = new Map(); // a tile's key → its inode in the previous state
    this.typed = new Map(); // the text typed into each group's query field
    this.caption = h("div", { class: "lkn-say" });
    this.cards = h("div");
    this.element = h(
      "details",
      { ontoggle: () => this.draw() },
      h("summary", {}, "All namespaces, limits and permissions"),
      this.cards,
      this.caption,
    );
  }

  draw() {
    if (!this.element.open) return this.cards.replaceChildren();
    const state = this.model.get("state");
    const focused = focusedIn(this.cards)?.dataset.key;
    const groups = state.groups.map((group) => this.groupCard(state, group));
    this.cards.replaceChildren(this.hostCard(state), h("div", { class: "lkn-grid" }, groups));
    if (!focused) return this.highlight(this.pinned);
    const target = [...this.cards.querySelectorAll("[data-key]")].find(({ dataset }) => dataset.key === focused);
    target?.focus();
    target?.setSelectionRange?.(target.value.length, target.value.length);
    this.highlight(target?.dataset.ns);
  }

  hostCard(state) {
    const tiles = Object.entries(state.host.namespaces).map(([kind, inode]) =>
      this.tile(state, `host/${kind}`, { kind, inode, state: "host", word: "" }),
    );
    return h(
      "div",
      { class: "lkn-card host", role: "group", "aria-label": `host ${state.host.name}` },
      h(
        "div",
        { class: "lkn-name" },
        h("b", {}, `host ${state.host.name}`),
        h("span", { class: "r" }, state.others ? `and ${state.others} other processes of this machine` : ""),
      ),
      h("div", { class: "lkn-tiles" }, tiles),
      processTable(state.host.processes, { inside: false }),
    );
  }

  groupCard(state, group) {
    return h(
      "div",
      {
        class: "lkn-card mine",
        role: "group",
        "aria-label": `${group.kind} ${group.name}`,
        style: { "--own": group.colour },
      },
      h(
        "div",
        { class: "lkn-name" },
        h("b", {}, group.name),
        h("span", {}, group.pod ? `container of pod ${group.pod}` : group.kind),
        h("span", { class: "r", title: group.image }, group.image),
      ),
      h(
        "div",
        { class: "lkn-tiles" },
        group.tiles.map((namespace) => this.tile(state, `${group.id}/${namespace.kind}`, namespace)),
        h("div", { class: "lkn-sum" }, h("b", {}, `${group.own} of ${group.tiles.length}`), h("span", {}, "its own")),
      ),
      processTable(group.processes, { inside: true }),
      confinementPanel(group, systemCallForm(this.model, group, this.typed)),
    );
  }

  tile(state, key, namespace) {
    const isPrivate = namespace.state !== "host";
    const ns = `${namespace.kind}:${namespace.inode}`;
    const changed = this.hasChanged(key, namespace.inode);
    const node = h(
      "button",
      {
        class: `lkn-tile${isPrivate ? " own" : ""}${changed ? " turn" : ""}`,
        "data-ns": ns,
        "data-key": key,
        "aria-pressed": String(this.pinned === ns),
        "aria-label": `${namespace.kind}, ${state.kinds[namespace.kind]}: ${namespace.word || "the host’s"}, inode ${namespace.inode}`,
        style: isPrivate ? { "--own": namespace.colour, "--ink": namespace.ink } : {},
        onmouseenter: () => this.highlight(ns),
        onmouseleave: () => this.highlight(this.pinned),
        onfocus: () => this.highlight(ns),
        onblur: () => this.highlight(this.pinned),
        onclick: () => {
          this.pinned = this.pinned === ns ? null : ns;
          this.highlight(this.pinned);
        },
      },
      h("b", {}, namespace.kind),
      namespace.word ? h("em", {}, namespace.word) : null,
      h("span", { class: "ino" }, String(namespace.inode)),
    );
    if (changed) ringAfterTurning(node);
    return node;
  }

  highlight(key) {
    const state = this.model.get("state");
    this.element.classList.toggle("pick", Boolean(key));
    for (const tile of this.element.querySelectorAll(".lkn-tile"))
      tile.classList.toggle("same", tile.dataset.ns === key);
    if (key) {
      const [kind, inode] = key.split(":");
      this.caption.replaceChildren(...describeNamespace(state, kind, Number(inode)));
    } else {
      this.caption.replaceChildren(
        "Point at a tile, or move to it with the Tab key, to highlight the same namespace everywhere and list its members.",
      );
    }
  }

  hasChanged(key, inode) {
    return this.inodes.has(key) && this.inodes.get(key) !== inode;
  }

  // Remembers the inodes of `state`, so that a tile turns when its own changes.
  recordChanges(state) {
    const now = new Map();
    for (const group of state.groups)
      for (const namespace of group.tiles) now.set(`${group.id}/${namespace.kind}`, namespace.inode);
    for (const [kind, inode] of Object.entries(state.host.namespaces)) now.set(`host/${kind}`, inode);
    this.inodes = now;
  }
}

function ringAfterTurning(tile) {
  tile.addEventListener("animationend", () => tile.classList.replace("turn", "ring"), { once: true });
  if (matchMedia("(prefers-reduced-motion:reduce)").matches) tile.classList.add("ring");
}

// Returns the members of the namespace with this kind and inode, as one phrase per owner.
function membersOf(state, kind, inode) {
  const members = [];
  const hosts = state.host.processes.filter((p) => p.namespaces[kind] === inode).length;
  if (state.host.namespaces[kind] === inode || hosts) members.push("the host");
  for (const group of state.groups) {
    const count = group.processes.filter((p) => p.namespaces[kind] === inode).length;
    if (count) members.push(`${group.kind} ${group.name} (${count} process${count === 1 ? "" : "es"})`);
  }
  return members;
}

function describeNamespace(state, kind, inode) {
  const members = membersOf(state, kind, inode);
  return [
    h("b", {}, `${kind} ${inode}`),
    ` · ${state.kinds[kind]}. `,
    h("span", {}, `Members: ${members.join(", ") || "none"}.`),
  ];
}
