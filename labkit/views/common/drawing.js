// Shows a drawing that Python has made (drawing.py describes the state), in the colours of the page's theme. Pointing
// at a group (data-id), or moving to it with the Tab key, lights up its lines (data-from, data-to) and what they lead
// to. Python escapes every text in the drawing.

import { SOURCE_CSS, SourcePanel } from "../source/panel.js";
import { fitDrawing, h, onTheme, themed, whileVisible } from "./base.js";
import { Choices } from "./choices.js";
import { button, focusedIn } from "./controls.js";
import { Frame, frameStyle } from "./frame.js";
import CSS from "./drawing.css" with { type: "text" };

function detailPart({ name = "", head, rows }) {
  const row = (cells, tag) => h("tr", {}, ...cells.map((cell) => h(tag, {}, cell)));
  const body = rows.map((cells) => row(cells, "td"));
  return [name ? h("h5", {}, name) : null, h("div", {}, h("table", {}, head ? row(head, "th") : null, body))];
}

// Removes the heading that a drawing has for paper (svg.py), because the frame shows it. Returns its title and facts.
function takeHeading(drawn) {
  const heading = drawn.querySelector("[data-heading]");
  const { width, height } = drawn.viewBox.baseVal;
  const top = Number(heading?.dataset.bottom ?? 0);
  fitDrawing(drawn, width, height - top, top);
  drawn.querySelector(":scope > rect[width='100%']")?.remove();
  heading?.remove();
  return heading ? JSON.parse(heading.dataset.heading) : [];
}

// Returns a button for each variant of a drawing. The first is pressed.
function variantButtons(variants, onPress) {
  const press = (index) => {
    for (const [other, node] of buttons.entries()) node.setAttribute("aria-pressed", String(other === index));
    onPress(index);
  };
  const buttons = variants.map(({ label }, index) =>
    button(label, () => press(index), { "aria-pressed": String(!index) }),
  );
  return h("div", { class: "lkd-variants" }, buttons);
}

class DrawingView {
  constructor(model, el) {
    const { name, label, code, table, variants, selected = "" } = model.get("state");
    this.model = model;
    this.el = el;
    this.last = "";
    this.picked = null; // the hovered or focused group
    this.selected = null; // the group whose details are open
    this.more = h("div");
    this.text = h("div", { class: "lkv-unseen" });
    this.source = new SourcePanel(model);
    this.table = h("div", { class: "lkd-table", tabindex: 0, role: "group", "aria-label": `${name} as a table` });
    this.frame = new Frame(model, { name, kind: "lkd", details: [table && this.table, code && this.source.element] });
    this.root = this.frame.element;
    if (label) this.root.setAttribute("aria-label", label);
    if (!code) this.root.append(this.source.element); // the code of a choice is not behind "More"
    this.choices = new Choices(this.frame.picture, selected, () => this.showChoice());
    this.facts = "";
    this.variant = 0;
    if (variants) this.frame.picture.before(variantButtons(variants, (index) => this.showVariant(index)));
    this.frame.picture.after(this.more, this.text);
    this.root.addEventListener("keydown", (event) => {
      if (event.key === "Escape" && this.selected) this.leave();
    });
  }

  pick(id) {
    this.picked = id;
    this.root.classList.toggle("pick", Boolean(id));
    const same = new Set(id ? [id] : []);
    for (const line of this.root.querySelectorAll("[data-from]")) {
      const isConnected = id && (line.dataset.from === id || line.dataset.to === id);
      line.classList.toggle("same", Boolean(isConnected));
      if (isConnected) same.add(line.dataset.from).add(line.dataset.to);
    }
    for (const group of this.root.querySelectorAll("[data-id]"))
      group.classList.toggle("same", same.has(group.dataset.id));
  }

  choose(id) {
    this.selected = id;
    for (const group of this.root.querySelectorAll("[data-id][role=button]"))
      group.setAttribute("aria-expanded", String(group.dataset.id === id));
    this.unfold();
  }

  unfold() {
    const detail = this.model.get("state").details?.[this.selected];
    const key = JSON.stringify(detail) || "";
    if (this.more.dataset.key === key) return;
    this.more.dataset.key = key;
    if (!detail) return this.more.replaceChildren();
    const close = h("button", { type: "button", "aria-label": "close", onclick: () => this.leave() }, "×");
    const heading = h("h2", {}, h("span", {}, detail.title), close);
    this.more.replaceChildren(h("div", { class: "lkd-more" }, heading, detail.parts.map(detailPart)));
  }

  leave() {
    const before = [...this.root.querySelectorAll("[data-id]")].find((group) => group.dataset.id === this.selected);
    this.choose(null);
    before?.focus();
  }

  showVariant(index) {
    this.variant = index;
    this.draw();
  }

  showChoice() {
    const state = this.model.get("state");
    const { say = state.say ?? this.facts, code = state.code, parts } = state.choices?.[this.choices.selected] ?? {};
    this.root.classList.toggle("lkd-lines", say.includes("\n"));
    this.frame.say(say);
    this.source.offer(code);
    this.root.classList.toggle("lkd-lights", Boolean(parts));
    for (const part of this.root.querySelectorAll("[data-part]"))
      part.classList.toggle("lit", Boolean(parts?.includes(part.dataset.part)));
  }

  flow() {
    const live = this.model.get("live") || {};
    for (const place of this.root.querySelectorAll("[data-live]")) place.textContent = live[place.dataset.live] || "";
    for (const line of this.root.querySelectorAll("[data-flow]"))
      line.classList.toggle("flows", Boolean(live[line.dataset.flow]));
  }

  draw() {
    const state = this.model.get("state");
    const { root, el, frame } = this;
    const { svg: widest, narrower = [] } = state.variants?.[this.variant] ?? state;
    const svg = narrower.find(([pixels]) => el.clientWidth && el.clientWidth < pixels)?.[1] ?? widest;
    this.unfold();
    const key = `${svg}|${state.error}`;
    if (key === this.last) return this.showChoice();
    this.last = key;
    const focused = focusedIn(root);
    const drawn = themed(svg || "", root);
    const [title = state.name, facts = ""] = drawn ? takeHeading(drawn) : [];
    this.facts = facts;
    frame.showHead({ title, facts: state.choices ? [facts] : [], error: state.error });
    const { scrollTop, scrollLeft } = frame.picture;
    frame.picture.replaceChildren(drawn ?? "");
    Object.assign(frame.picture, { scrollTop, scrollLeft });
    if (state.table) this.table.replaceChildren(detailPart(state.table)[1]);
    this.text.textContent = state.text || "";
    for (const group of root.querySelectorAll("[data-id]")) this.makeInteractive(group, state);
    if (this.picked) this.pick(this.picked);
    this.flow();
    this.choices.draw(focused);
    this.showChoice();
    [...root.querySelectorAll("[data-id]")].find((group) => group.dataset.id === focused?.dataset.id)?.focus();
  }

  makeInteractive(group, state) {
    group.setAttribute("tabindex", "0");
    group.addEventListener("mouseenter", () => this.pick(group.dataset.id));
    group.addEventListener("mouseleave", () => this.pick(null));
    group.addEventListener("focus", () => this.pick(group.dataset.id));
    group.addEventListener("blur", () => this.pick(null));
    if (!state.details?.[group.dataset.id]) return;
    const toggle = () => this.choose(this.selected === group.dataset.id ? null : group.dataset.id);
    group.setAttribute("role", "button");
    // A user of voice control names a button by the words that it shows.
    const texts = [...group.querySelectorAll("text")];
    for (const node of group.querySelectorAll("g, text")) node.after(" ");
    const shown = texts.map((text) => text.textContent).join(" ");
    group.setAttribute("aria-label", `${shown}: ${group.getAttribute("aria-label")}`);
    group.setAttribute("aria-expanded", String(this.selected === group.dataset.id));
    group.addEventListener("click", toggle);
    group.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      toggle();
    });
  }
}

function render({ model, el }) {
  const view = new DrawingView(model, el);
  el.replaceChildren(frameStyle(CSS + SOURCE_CSS), view.root);
  const unthemed = onTheme(() => {
    view.last = "";
    view.draw();
  });
  const sizes = new ResizeObserver(() => view.draw());
  sizes.observe(el);
  view.draw();
  const gone = whileVisible(model, el, { state: () => view.draw(), live: () => view.flow() });
  return () => {
    unthemed();
    sizes.disconnect();
    view.frame.dispose();
    gone();
  };
}

export default { render };
