// What an action in a view does to the notebook: it runs the cell of the step that it has completed, and Shift+Enter
// then goes on from there. That cell judges the step, and does not repeat its commands (lessons/tutor/view_steps.py).

import { element, text } from "./elements.js";
import { keyboardOf } from "./keyboard.js";
import { indexOfCell } from "./place.js";

const ACTION_WAIT_MS = 30_000;

const foldedOnce = new WeakSet();
const takenInView = new WeakSet();

// Shows a line in place of the code of a step that the learner takes in a view. The line is the cell's opening comment,
// if it has one. Running or editing the cell shows its code.
export function foldStep(cell) {
  if (foldedOnce.has(cell)) return;
  foldedOnce.add(cell);
  const { model, inputArea, node } = cell;
  function unfold() {
    if (line.contains(document.activeElement)) node.focus();
    line.remove();
    cell.removeClass("lk-in-view");
  }
  const comment = model.sharedModel.source.match(/^# (.+)/)?.[1];
  const button = element("button.lkp-button", { click: unfold }, "Show code");
  const label = comment ? text("span", comment) : text("small", "Do it in the view, or press Shift+Enter here.");
  const line = text("div.lk-step-in-view", label, button);
  // Enter is also JupyterLab's shortcut for editing the cell.
  button.addEventListener("keydown", (event) => event.key === "Enter" && !event.shiftKey && event.stopPropagation());
  inputArea.node.append(line);
  cell.addClass("lk-in-view");
  node.addEventListener("keydown", (event) => event.key === "Enter" && !event.shiftKey && unfold());
  model.stateChanged.connect(() => {
    if (model.executionState !== "running") return;
    if (takenInView.has(cell)) label.replaceWith(text("small", "Done in the view."));
    else unfold();
  }, cell);
}

/** @param {HTMLElement} node has the views: the notebook itself, or its dock */
export function followActions(NotebookActions, node, notebook) {
  const { content, sessionContext } = notebook;

  function takeStep(index, isByKeyboard) {
    const cell = content.widgets[index];
    const focused = /** @type {HTMLElement} */ (document.activeElement);
    takenInView.add(cell);
    if (cell.model.executionState !== "running") NotebookActions.runCells(content, [cell], sessionContext);
    content.activeCellIndex = index + 1;
    content.deselectAll();
    (isByKeyboard ? focused : content.activeCell.node).focus({ preventScroll: true });
  }

  async function follow(ended) {
    const { cell, isByKeyboard } = await ended;
    if (notebook.isDisposed) return;
    const index = indexOfCell(notebook, cell);
    if (index >= 0) takeStep(index, isByKeyboard);
    else notebook.node.dispatchEvent(new CustomEvent("labkit:experiment")); // for detours.js
  }

  node.addEventListener("labkit:action", (event) => {
    const followed = follow(/** @type {CustomEvent} */ (event).detail.ended);
    // The reply may be lost with the connection. A cell that runs too early still waits for the action, in the kernel.
    const timeout = new Promise((resolve) => setTimeout(resolve, ACTION_WAIT_MS));
    keyboardOf(notebook).waitFor(Promise.race([followed, timeout]));
  });
}
