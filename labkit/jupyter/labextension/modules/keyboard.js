// A notebook's own keys, Shift+Enter and a question's numbers, wherever the learner has clicked. A view or a card is
// beside the lesson: a click there selects no cell, and these keys go on from the cell that was selected. While labkit
// is working on such a click, they wait, because its result decides which cell is next. They also wait while the
// notebook opens, when JupyterLab would drop them.

import { VIEW } from "./pictures.js";
import { chooseByNumber, isNumberKey, isRunKey, nearestQuestion } from "./question.js";

const IN_CELL = `${VIEW}, .lk-card`;
const BESIDE = `${IN_CELL}, .lk-dock, .lkp-result`;
const TEXT_FIELD = "textarea, [contenteditable], input:not([type=range], [type=checkbox], [type=radio])";

const keyboards = new WeakMap();

/** @returns {Keyboard} */
export const keyboardOf = (notebook) => keyboards.get(notebook);

const hasNoTarget = () => document.activeElement === document.body;

// JupyterLab selects the cell in which one of these events begins.
function keepSelection({ type, target }) {
  const area = target.closest(IN_CELL);
  if (!area) return;
  if (!area.hasAttribute("tabindex")) area.tabIndex = -1; // or else the focus would go to the cell
  area.addEventListener(type, (event) => event.stopPropagation(), { once: true });
}

class Keyboard {
  #work = new Set();
  #arrivals = new Set(); // the work of opening the notebook, which a change of its kernel does not end
  #hasSession = false;
  #isCellDue = false;
  /** @type {KeyboardEvent | null} The number that was pressed after the Shift+Enter which is waiting. */
  #number = null;
  /** @type {HTMLElement | null} The dock, view or card that had the focus last. */
  #lastArea = null;

  constructor(NotebookActions, notebook) {
    this.notebookActions = NotebookActions;
    this.notebook = notebook;
    this.listenIn(notebook.node);
    this.waitForArrival(notebook.revealed);
    notebook.sessionContext.ready.then(() => {
      this.#hasSession = true;
    });
    for (const type of ["mousedown", "focusin"]) notebook.node.addEventListener(type, keepSelection, true);
    const { statusChanged, kernelChanged, connectionStatusChanged } = notebook.sessionContext;
    statusChanged.connect((_, status) => (status === "dead" || status.endsWith("restarting")) && this.#abandonWork());
    kernelChanged.connect(() => this.#abandonWork());
    connectionStatusChanged.connect((_, status) => status === "connected" || this.#abandonWork());
  }

  /** @param {HTMLElement} node the notebook itself, or its dock */
  listenIn(node) {
    node.addEventListener("keydown", (event) => this.onKey(event), true);
    // The element may have been removed or hidden, as a menu's item is when it has been chosen.
    const recoverSoon = () => setTimeout(() => this.recoverFocus());
    node.addEventListener("focusout", recoverSoon);
    // A browser need not report that as a loss of focus, but the element's size changes.
    const observer = new ResizeObserver(recoverSoon);
    const onFocus = ({ target }) => {
      observer.disconnect();
      this.#lastArea = target.closest(".lk-dock") ?? target.closest(BESIDE);
      if (this.#lastArea) observer.observe(target);
    };
    node.addEventListener("focusin", onFocus, true);
  }

  recoverFocus() {
    if (!this.notebook.isVisible) return;
    if (hasNoTarget()) this.#focusCell();
    // JupyterLab does not draw a cell that is far out of sight, so it cannot take the focus.
    if (hasNoTarget()) this.#lastArea?.focus({ preventScroll: true });
  }

  onKey(event) {
    const { target } = event;
    const isBeside = target === document.body || target.closest(BESIDE);
    if (target.closest(".xterm, .jp-Stdin")) return;
    if (isRunKey(event) && (isBeside || this.#work.size || this.#signpost || this.#needsKernel)) {
      event.preventDefault(); // it would press the button that has the focus
      event.stopPropagation();
      this.runNextCell();
    } else if (isNumberKey(event) && !target.closest(TEXT_FIELD)) {
      if (this.#isCellDue) this.#number = event;
      if (this.#isCellDue || isBeside)
        chooseByNumber(this.#isCellDue ? null : nearestQuestion(this.notebook.content), event);
    }
  }

  // Does what Shift+Enter does. During a wait, it does so once, however often an impatient learner asks.
  runNextCell() {
    this.#isCellDue = true;
    if (!this.#work.size) this.#runWaitingKeys();
  }

  // Makes the keys wait until `work`, a promise, has settled. If it fails, they are dropped.
  async waitFor(work) {
    this.#work.add(work);
    try {
      await work;
    } catch (error) {
      this.dropWaitingKeys();
      throw error;
    } finally {
      this.#work.delete(work);
      this.#arrivals.delete(work);
      if (!this.#work.size) this.#runWaitingKeys();
    }
  }

  waitForArrival(arrival) {
    this.#arrivals.add(arrival);
    return this.waitFor(arrival).catch(console.warn);
  }

  dropWaitingKeys() {
    this.#isCellDue = false;
    this.#number = null;
  }

  // The message that would have ended the work may never come.
  #abandonWork() {
    if (this.#work.size === this.#arrivals.size) return;
    this.#work = new Set(this.#arrivals);
    this.dropWaitingKeys();
  }

  // JupyterLab would go on to the next cell without running this one.
  get #needsKernel() {
    return !this.#hasSession && this.notebook.content.activeCell?.model.type === "code";
  }

  // The selected cell, if the route leaves the notebook's order there.
  get #signpost() {
    const { activeCell } = this.notebook.content;
    return activeCell?.hasClass("lk-signpost") ? activeCell : null;
  }

  #runWaitingKeys() {
    const { content, sessionContext, isDisposed } = this.notebook;
    const number = this.#number;
    if (!this.#isCellDue || isDisposed) return;
    if (this.#needsKernel) return void this.waitForArrival(sessionContext.ready);
    this.dropWaitingKeys();
    if (this.#signpost) return this.#signpost.node.querySelector("a")?.focus();
    if (hasNoTarget() || document.activeElement?.closest(BESIDE)) this.#focusCell();
    this.notebookActions.runAndAdvance(content, sessionContext);
    if (number) chooseByNumber(nearestQuestion(content), number);
  }

  #focusCell() {
    // Outside a view that fills the screen, nothing can take the focus.
    const target = document.fullscreenElement?.querySelector(".lkv-picture") ?? this.notebook.content.activeCell?.node;
    target?.focus({ preventScroll: true });
  }
}

export async function makePlugin(loadShared) {
  const { INotebookTracker, NotebookActions } = await loadShared("@jupyterlab/notebook");
  return {
    id: "labkit:keyboard",
    autoStart: true,
    requires: [INotebookTracker],
    activate({ shell }, tracker) {
      tracker.widgetAdded.connect((_, notebook) => keyboards.set(notebook, new Keyboard(NotebookActions, notebook)));
      // Not every browser reports that an element with the focus has gone.
      const onKeyWithoutTarget = (event) => {
        const { currentWidget: notebook } = tracker;
        const isCurrent = shell.currentWidget === notebook || shell.currentWidget?.hasClass("lk-dock");
        if (event.target !== document.body || !notebook || !isCurrent) return;
        keyboardOf(notebook).onKey(event);
        keyboardOf(notebook).recoverFocus();
      };
      document.addEventListener("keydown", onKeyWithoutTarget, true);
    },
  };
}
