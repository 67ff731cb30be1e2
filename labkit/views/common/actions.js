// Puts the actions that a view's state offers (actions.py) on the things in its picture. A thing opens a menu of its
// actions, a drawn button runs one, and so does dragging. An action with none of these is a button beside the title.

import { h, newId, populateElement } from "./base.js";
import { button, consume, focusedIn, keyOf } from "./controls.js";
import { followDrag } from "./drag.js";
import { PressFilter } from "./presses.js";

const PRESSABLE = ".lka-control, .lka-object";
const AS_BUTTON = ["role", "tabindex", "aria-haspopup", "aria-label"];

export class Actions {
  isPast = false; // the picture shows an earlier moment, but an action would change the present
  buttons = h("span", { class: "lka-buttons" });
  command = h("div", { class: "lka-command", role: "status" });
  output = h("pre", { class: "lka-output", tabindex: 0, hidden: true });
  // A thing's menu, or the reason why an action was refused. JupyterLab would take its keys for shortcuts.
  bubble = h("div", { class: "lka-bubble", hidden: true, "data-lm-suppress-shortcuts": true });
  #id = newId();
  #menuOf = ""; // the key of the thing whose menu is open
  /** @type {any} */
  #focused = null; // the thing or the drawn button that has the keyboard's focus
  /** @type {any} */
  #running = null; // the action, where it was begun, and what to call at its end
  #presses = new PressFilter();
  #disposal = new AbortController();

  constructor(model, { root, picture, onRun }) {
    this.model = model;
    this.root = root;
    this.picture = picture;
    this.onRun = onRun;
    picture.addEventListener("click", (event) => this.#onClick(event));
    picture.addEventListener("pointerdown", (event) => this.#onPointerDown(event));
    root.addEventListener("keydown", (event) => this.#onKey(event), { capture: true });
    model.on("msg:custom", this.#receive);
    const options = { capture: true, passive: true, signal: this.#disposal.signal };
    for (const type of ["pointerdown", "pointermove", "keydown"])
      window.addEventListener(type, (event) => this.#presses.note(/** @type {any} */ (event)), options);
    const noteFocus = ({ type, target }) => {
      if (type === "focusin" && target === picture) return;
      this.#focused = target.matches?.(PRESSABLE) && root.contains(target) ? target : null;
    };
    for (const type of ["focusin", "keydown", "pointerdown"]) window.addEventListener(type, noteFocus, options);
    const closeIfOutside = (event) => event.composedPath().includes(this.bubble) || this.#closeBubble();
    window.addEventListener("pointerdown", closeIfOutside, options);
  }

  dispose() {
    this.#disposal.abort();
    this.model.off("msg:custom", this.#receive);
    this.#running?.resolve({});
  }

  get offered() {
    const { actions, error } = this.model.get("state");
    return error || this.isPast ? [] : (actions ?? []);
  }

  // Runs an offered action, and settles at its end. A refusal is shown at the element `place`.
  run(action, place) {
    if (this.#running || !this.#presses.admits(action.id, performance.now())) return Promise.resolve();
    const box = this.#boxOf(place);
    this.#closeBubble();
    this.#showCommand({ command: action.command }, true);
    this.model.send({ type: "action", id: action.id, view: this.#id });
    this.onRun?.();
    const ended = new Promise((resolve) => {
      this.#running = { action, box, resolve };
    });
    // labkit's JupyterLab extension lets the lesson wait for it, and then follow (view_steps.js).
    this.root.dispatchEvent(new CustomEvent("labkit:action", { bubbles: true, detail: { ended } }));
    return ended;
  }

  // Call this after each drawing of the picture.
  draw() {
    const { offered } = this;
    const controls = new Map(offered.map((action) => [action.control, action]));
    const names = new Set(offered.map(({ on }) => on));
    for (const node of this.picture.querySelectorAll("[data-control]")) {
      const action = controls.get(node.getAttribute("data-control"));
      node.classList.toggle("lka-control", Boolean(action));
      makeButton(node, action && { "aria-label": [action.label, action.group].filter(Boolean).join(": ") });
    }
    for (const node of this.#things()) {
      const key = keyOf(node);
      if (!names.has(key) && !node.classList.contains("lka-object")) continue;
      node.classList.toggle("lka-object", names.has(key));
      node.classList.toggle("lka-movable", this.#drops(key).length > 0);
      if (!node.hasAttribute("data-is-button")) makeButton(node, names.has(key) && { "aria-haspopup": "menu" });
    }
    this.#fill(
      this.buttons,
      offered.filter(({ on, control }) => !on && !control),
    );
    if (this.#menuOf) this.#openMenu(this.#menuOf);
    if (offered.length) this.command.classList.add("lka-expected");
    this.#restoreFocus();
  }

  // A drawn button that is replaced or hidden passes the focus to the picture, and gets it back when it returns.
  #restoreFocus() {
    const lost = this.#focused;
    if (!lost || (lost === document.activeElement && lost.hasAttribute("tabindex"))) return;
    if (![lost, this.picture, document.body].includes(document.activeElement)) return;
    const controls = [...this.picture.querySelectorAll(".lka-control")];
    const same = controls.find((node) => node.getAttribute("data-control") === lost.getAttribute("data-control"));
    (same ?? this.picture).focus({ preventScroll: true });
    this.#focused = same ?? lost;
  }

  #things = () => [...this.picture.querySelectorAll("[data-id], [data-key]")];
  #thing = (key) => this.#things().find((node) => keyOf(node) === key);
  #drops = (key) => this.offered.filter(({ on, onto }) => on === key && onto);

  #press(node) {
    const action = this.offered.find(({ control }) => control && control === node.getAttribute("data-control"));
    if (action) return this.run(action, node);
    if (this.#running || this.#presses.isUnintended(performance.now())) return;
    this.#openMenu(keyOf(node));
    /** @type {HTMLElement} */ (this.bubble.querySelector("button"))?.focus({ preventScroll: true });
  }

  #onClick({ target, clientX, clientY }) {
    // Something else may be drawn on top of it, as a task is on its node.
    const hits = [target, ...document.elementsFromPoint(clientX, clientY)].map((node) => node.closest(PRESSABLE));
    const node = hits.find((hit) => this.picture.contains(hit));
    if (node) this.#press(node);
  }

  #onPointerDown(event) {
    const thing = event.target.closest(".lka-movable");
    if (!thing || event.button !== 0 || this.#running) return;
    const drops = () => this.#drops(keyOf(thing));
    followDrag(event, thing, {
      targets: () => drops().flatMap(({ onto }) => this.#thing(onto) ?? []),
      onDrop: (key) => {
        const action = drops().find(({ onto }) => onto === key);
        return action && this.run(action, this.#thing(key));
      },
    });
  }

  #onKey(event) {
    const { key, target } = event;
    const items = [...this.bubble.querySelectorAll("button")];
    const by = { ArrowDown: 1, ArrowUp: -1 }[key];
    // In every editor, Shift+Enter is for cells. A browser would press the button that has the focus.
    if (key === "Enter" && event.shiftKey) return event.preventDefault();
    if (["Enter", " "].includes(key) && target.matches(PRESSABLE)) this.#press(target);
    else if (by && items.includes(target)) items.at((items.indexOf(target) + by) % items.length).focus();
    else if (["Escape", "Tab"].includes(key) && items.includes(target)) this.#closeBubble();
    else return;
    consume(event);
  }

  #receive = (message) => {
    if (message.type === "undone" && !this.#running) {
      this.#showCommand({}, false);
      this.#closeBubble();
    }
    if (message.type !== "action" || message.view !== this.#id || !this.#running) return;
    const { action, box, resolve } = this.#running;
    this.#running = null;
    this.#showCommand(message, false);
    // An action without an effect only observes, and the picture shows what a failed ping has found.
    const refusal = message.objection || (message.status && action.effect ? reasonIn(message.output) : "");
    if (refusal) this.#showRefusal(refusal, box);
    this.#presses.noteEnd(performance.now());
    resolve({ cell: message.cell, isByKeyboard: this.#presses.isByKeyboard });
  };

  #showCommand({ command = "", output = "", status = 0 }, isRunning) {
    this.root.classList.toggle("lka-running", isRunning);
    const note = isRunning ? "running…" : status ? `exit code ${status}` : "";
    this.command.replaceChildren(
      ...(command ? ["Your last action:", h("code", { title: command }, `$ ${command}`), note] : []),
    );
    this.output.textContent = `$ ${command}\n${output}`;
    this.output.hidden = !output;
  }

  #showRefusal(text, box) {
    const [plain, ...exact] = text.trim().split("\n");
    const details = h("details", {}, h("summary", {}, "Exact reason"), h("p", {}, exact.join("\n")));
    this.bubble.replaceChildren(h("p", { role: "alert" }, plain), exact.length ? details : "");
    this.bubble.shown = "";
    this.#placeBubble(box, "lka-refusal");
  }

  #openMenu(key) {
    const actions = this.offered.filter(({ on }) => on === key);
    const thing = this.#thing(key);
    if (!actions.length || !thing) return this.#closeBubble();
    this.#menuOf = key;
    this.#fill(this.bubble, actions, actions[0].group);
    this.#placeBubble(this.#boxOf(thing), "lka-menu");
  }

  #closeBubble() {
    const successor = focusedIn(this.bubble) && (this.#thing(this.#menuOf) ?? this.picture);
    this.#menuOf = "";
    this.bubble.hidden = true;
    successor?.focus({ preventScroll: true });
  }

  // Returns an element's box relative to the view.
  #boxOf(node) {
    const [box, view] = [node.getBoundingClientRect(), this.root.getBoundingClientRect()];
    return new DOMRect(box.x - view.x, box.y - view.y + this.root.scrollTop, box.width, box.height);
  }

  // The bubble lies on a large thing, and below or above a small one.
  #placeBubble(box, kind) {
    const { bubble, root } = this;
    bubble.className = `lka-bubble ${kind}`;
    bubble.hidden = false;
    const floor = this.#boxOf(this.picture).bottom;
    const { offsetWidth: width, offsetHeight: height } = bubble;
    let top = box.bottom + 6 + height <= floor ? box.bottom + 6 : box.top - 6 - height;
    if (box.height > Math.max(height, 100)) top = box.top + 30; // below its name
    const left = Math.min(box.left + (box.width - width) / 2, root.clientWidth - width - 4);
    Object.assign(bubble.style, { left: `${Math.max(4, left)}px`, top: `${Math.max(4, top)}px` });
  }

  // Gives `container` a button for each action. One that has gone passes the focus to the one in its place.
  #fill(container, actions, heading = "") {
    const shown = JSON.stringify([actions, heading]);
    if (container.shown === shown) return;
    container.shown = shown;
    const position = [...container.querySelectorAll("button")].indexOf(focusedIn(container));
    const buttons = actions.map((action) => {
      const place = () => this.#thing(action.onto || action.on) ?? container;
      return button(action.label, () => this.run(action, place()), { title: action.command });
    });
    container.replaceChildren(...(heading ? [h("b", {}, heading)] : []), ...buttons);
    if (position >= 0) (buttons[position] ?? buttons.at(-1) ?? this.picture).focus({ preventScroll: true });
  }
}

// Returns a command's error without the program's name and its advice for a terminal. "More" has all of it.
const reasonIn = (output) => output.replace(/^labkit [\w-]+: /, "").replace(/\n\s*next: .*/, "");

// Makes a drawn element a button with `attributes`, or a plain drawing again if there are none.
function makeButton(node, attributes) {
  if (attributes) populateElement(node, { role: "button", tabindex: 0, ...attributes }, []);
  else for (const name of AS_BUTTON) node.removeAttribute(name);
}
