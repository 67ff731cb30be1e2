// Shows a drawing that Python has made (state.svg), in the colours of the page's theme. Pointing at
// a group (data-id), or moving to it with the Tab key, lights up its lines (data-from, data-to) and
// what they lead to. Python escapes every text in the drawing.
//
// A view may also provide: state.narrow, a second drawing for narrow layouts; state.details, the content that a click
// opens below, keyed by data-id; and a trait `live`, with texts for data-live elements (and animated data-flow lines)
// that change too often to redraw; and state.code, the engine's functions to offer. All are optional.

import { SOURCE_CSS, SourcePanel } from "../source/panel.js";
import { fitDrawing, h, onTheme, themed, whileVisible } from "./base.js";
import { focusedIn } from "./controls.js";
import { Frame, frameStyle } from "./frame.js";
import CSS from "./drawing.css" with { type: "text" };

const NARROW_PX = 640;

function detailPart({ name, head, rows }) {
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

class DrawingView {
  constructor(model, el) {
    this.model = model;
    this.el = el;
    this.last = "";
    this.picked = null; // the hovered or focused group
    this.selected = null; // the group whose details are open
    this.more = h("div");
    this.text = h("div", { class: "lkv-unseen" });
    this.source = new SourcePanel(model);
    this.frame = new Frame(model, { name: model.get("state").name, kind: "lkd", details: this.source.element });
    this.root = this.frame.element;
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

  flow() {
    const live = this.model.get("live") || {};
    for (const place of this.root.querySelectorAll("[data-live]")) place.textContent = live[place.dataset.live] || "";
    for (const line of this.root.querySelectorAll("[data-flow]"))
      line.classList.toggle("flows", Boolean(live[line.dataset.flow]));
  }

  draw() {
    const state = this.model.get("state");
    const { root, el, frame } = this;
    const svg = state.narrow && el.clientWidth && el.clientWidth < NARROW_PX ? state.narrow : state.svg;
    this.unfold();
    this.source.offer(state.code);
    const key = `${svg}|${state.error}`;
    if (key === this.last) return;
    this.last = key;
    const focused = focusedIn(root)?.dataset.id;
    const drawn = themed(svg || "", root);
    const [title = state.name, facts = ""] = drawn ? takeHeading(drawn) : [];
    frame.showHead({ title, error: state.error });
    frame.say(facts);
    const { scrollTop } = frame.picture;
    frame.picture.replaceChildren(drawn ?? "");
    frame.picture.scrollTop = scrollTop;
    this.text.textContent = state.text || "";
    for (const group of root.querySelectorAll("[data-id]")) this.makeInteractive(group, state);
    if (this.picked) this.pick(this.picked);
    this.flow();
    if (focused) [...root.querySelectorAll("[data-id]")].find((group) => group.dataset.id === focused)?.focus();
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
