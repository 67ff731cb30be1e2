// The controls for the actions that a view's state offers (actions.py), and the command that ran last with its output.

import { h, newId } from "./base.js";
import { button, focusedIn } from "./controls.js";
import { PressFilter } from "./presses.js";
import CSS from "./actions.css" with { type: "text" };

export const ACTIONS_CSS = CSS;

function groupBy(actions, field) {
  const groups = new Map();
  for (const action of actions) groups.set(action[field], [...(groups.get(action[field]) ?? []), action]);
  return groups;
}

export class ActionPanel {
  selected = ""; // the drawn object whose actions are shown
  isPast = false; // the picture shows an earlier moment, but an action would change the present
  #id = newId();
  #shown = "";
  #choices = new Map(); // the chosen action of each menu
  #isRunning = false;
  #presses = new PressFilter();
  #disposal = new AbortController();
  #rows = h("div", { class: "lka-rows" });
  #result = h("div", { class: "lka-result", role: "status" });

  /**
   * @param {any} model
   * @param {object} [view]
   * @param {HTMLElement} [view.drawing] holds the objects that actions are attached to, by `data-id` or `data-key`
   * @param {() => void} [view.onRun] is called when an action is sent
   */
  constructor(model, { drawing, onRun } = {}) {
    this.model = model;
    this.drawing = drawing;
    this.onRun = onRun;
    this.element = h(
      "div",
      // JupyterLab would take the keys of a list for its own shortcuts.
      { class: "lka", role: "group", "aria-label": "Actions", "data-lm-suppress-shortcuts": true, tabindex: -1 },
      this.#rows,
      this.#result,
    );
    drawing?.addEventListener("click", ({ target, clientX, clientY }) => {
      // Something else may be drawn on top of it, as a task is on its node.
      const hits = [/** @type {Element} */ (target), ...document.elementsFromPoint(clientX, clientY)];
      const object = hits.map((node) => node.closest(".lka-object")).find((node) => drawing.contains(node));
      if (object) this.select(object.getAttribute("data-id") ?? object.getAttribute("data-key"));
    });
    model.on("msg:custom", this.#receive);
    for (const type of ["pointerdown", "pointermove", "keydown"])
      window.addEventListener(type, (event) => this.#presses.note(/** @type {any} */ (event)), {
        capture: true,
        passive: true,
        signal: this.#disposal.signal,
      });
    // In every editor, Shift+Enter is for cells. A browser would press the button that has the focus.
    this.element.addEventListener(
      "keydown",
      (event) => event.key === "Enter" && event.shiftKey && event.preventDefault(),
    );
  }

  dispose() {
    this.#disposal.abort();
    this.model.off("msg:custom", this.#receive);
  }

  get offered() {
    const { actions, error } = this.model.get("state");
    return error || this.isPast ? [] : (actions ?? []);
  }

  select(key) {
    this.selected = key;
    this.draw();
  }

  // Runs an offered action. A view may call this from a control in its drawing.
  run(action) {
    if (this.#isRunning || !this.#presses.admits(action.id, performance.now())) return;
    this.#show({ command: action.command, output: "Running…" }, true);
    this.model.send({ type: "action", id: action.id, view: this.#id });
    this.onRun?.();
  }

  #receive = (message) => {
    if (message.type !== "action" || message.view !== this.#id) return;
    this.#show(message, false);
    this.#presses.noteEnd(performance.now());
    // labkit's JupyterLab extension then lets the lesson follow (view_steps.js).
    const detail = { cell: message.cell, isByKeyboard: this.#presses.isByKeyboard };
    this.element.dispatchEvent(new CustomEvent("labkit:action-ended", { bubbles: true, detail }));
  };

  #show({ command = "", output = "", status = 0, objection = "" }, isRunning) {
    this.#isRunning = isRunning;
    this.element.classList.toggle("lka-running", isRunning);
    this.#result.classList.toggle("lka-failed", Boolean(status || objection));
    const text = [output, status ? `(exit code ${status})` : ""].filter(Boolean).join("\n");
    this.#result.replaceChildren(objection || h("code", {}, `$ ${command}`));
    if (text) this.#result.append(h("pre", { tabindex: 0 }, text));
  }

  // Call this after each drawing of the state.
  draw() {
    const listed = this.offered.filter(({ is_unlisted }) => !is_unlisted);
    const objects = groupBy(listed, "on");
    const general = objects.get("") ?? [];
    objects.delete("");
    if (!objects.has(this.selected) && !this.isPast) this.selected = objects.size === 1 ? [...objects.keys()][0] : "";
    for (const node of this.drawing?.querySelectorAll("[data-id], [data-key]") ?? []) {
      const key = node.getAttribute("data-id") ?? node.getAttribute("data-key");
      node.classList.toggle("lka-object", objects.has(key));
      node.classList.toggle("lka-selected", objects.size > 1 && key === this.selected);
    }
    this.element.hidden = !this.offered.length && !this.#result.hasChildNodes();
    const shown = JSON.stringify([this.offered, this.selected]);
    if (shown === this.#shown) return;
    this.#shown = shown;
    const rows = [...groupBy(general, "group")].map(([caption, actions]) => [
      caption ? h("b", {}, caption) : null,
      this.#controls(actions),
    ]);
    if (objects.size) rows.unshift([this.#objectList(objects), this.#controls(objects.get(this.selected) ?? [])]);
    this.#replaceRows(rows.map((row) => h("div", { class: "lka-row" }, row)));
  }

  // A control that is gone passes the focus to the one in its place, as Switch off does to Switch on.
  #replaceRows(rows) {
    const controls = () => [...this.#rows.querySelectorAll("button, select")];
    const focused = focusedIn(this.#rows);
    const position = controls().indexOf(focused);
    this.#rows.replaceChildren(...rows);
    if (!focused) return;
    const same = controls().find((control) => control.dataset.control === focused.dataset.control);
    (same ?? controls()[position] ?? controls().at(-1) ?? this.element).focus({ preventScroll: true });
  }

  #objectList(objects) {
    const nameOf = (key) => objects.get(key)[0].group || key;
    if (objects.size === 1) return h("b", {}, nameOf(this.selected));
    return h(
      "select",
      {
        "aria-label": "Object to act on",
        "data-control": "object",
        onchange: ({ target }) => this.select(target.value),
      },
      this.selected ? null : h("option", { value: "" }, "Choose here or in the picture…"),
      [...objects.keys()].map((key) => h("option", { value: key, selected: key === this.selected }, nameOf(key))),
    );
  }

  #controls(actions) {
    return [...groupBy(actions, "menu")].map(([menu, members]) => {
      if (menu) return this.#menu(menu, members);
      return members.map((action) =>
        button(action.label, () => this.run(action), { title: action.command, "data-control": action.id }),
      );
    });
  }

  // Choosing runs nothing, because the arrow keys choose each entry that they pass.
  #menu(text, actions) {
    const key = JSON.stringify([actions[0].on, actions[0].group, text]);
    const list = h(
      "select",
      { "aria-label": text, "data-control": `list ${key}`, onchange: () => this.#choices.set(key, list.value) },
      actions.map(({ id, label }) => h("option", { value: id, selected: id === this.#choices.get(key) }, label)),
    );
    const run = button(text, () => this.run(actions[list.selectedIndex]), { "data-control": key });
    return h("span", { class: "lka-menu" }, list, run);
  }
}
