// The details of the layers view: the layers beside the file tree, and the files that differ from another image.

import { h, newId } from "../common/base.js";
import { focusedIn } from "../common/controls.js";
import { changeList, layerEntry } from "./stack.js";
import { FileTree } from "./tree.js";

export class LayerDetails {
  constructor(model, onFollow) {
    this.model = model;
    this.onFollow = onFollow;
    this.id = `lky-${newId()}`;
    this.selected = 0; // the layer that is unfolded
    this.tree = new FileTree(model, { id: this.id, redraw: () => this.draw(), onFollow });
    this.content = h("div");
    this.element = h(
      "details",
      { ontoggle: () => this.draw() },
      h("summary", {}, "All files, digests and changes"),
      this.content,
    );
  }

  toggleLayer(number) {
    this.selected = this.selected === number ? 0 : number;
    this.draw();
  }

  draw() {
    const state = this.model.get("state");
    if (!this.element.open || !state.layers) return this.content.replaceChildren();
    const focused = focusedIn(this.content)?.dataset.key;
    const scroll = this.tree.element?.scrollTop ?? 0;
    this.element.classList.toggle("pick", Boolean(this.selected));
    this.content.replaceChildren(h("div", { class: "lky-cols" }, this.layersColumn(state), this.filesColumn(state)));
    if (state.other) this.content.append(comparison(state.other));
    this.tree.element.scrollTop = scroll;
    if (focused) this.content.querySelector(`[data-key="${focused}"]`)?.focus({ preventScroll: true });
  }

  layersColumn(state) {
    const entries = state.layers.map((layer) =>
      layerEntry(layer, {
        id: `${this.id}-${layer.number}`,
        isOpen: this.selected === layer.number,
        isLit: layer.kind === "writable" && this.tree.lit.size > 0,
        onclick: () => this.toggleLayer(layer.number),
        onFollow: this.onFollow,
      }),
    );
    return h(
      "div",
      { class: "lky-col" },
      h("h2", {}, "Layers, from the top down"),
      entries,
      state.metadata.length
        ? h("p", { class: "lky-meta" }, `Steps without a layer: ${state.metadata.join(" · ")}`)
        : null,
    );
  }

  filesColumn(state) {
    return h(
      "div",
      { class: "lky-col" },
      h("h2", {}, "Files, and the layer each comes from"),
      this.tree.build(state.rows, this.selected),
      h("div", { class: "lky-say" }, this.tree.caption(state)),
    );
  }
}

function comparison(other) {
  return h(
    "div",
    { class: "lky-cmp" },
    h("h2", {}, other.title),
    h("p", { class: "lky-meta" }, `Files: ${other.counts}.`),
    changeList(other.files, other.more),
  );
}
