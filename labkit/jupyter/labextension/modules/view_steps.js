// What an action in a view does to the notebook: it runs the cell of the step that it has completed, and Shift+Enter
// then goes on from there. That cell judges the step, and does not repeat its commands (lessons/tutor/view_steps.py).

import { element, text } from "./elements.js";
import { VIEW } from "./pictures.js";
import { indexOfCell } from "./place.js";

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
  const runNextCell = () => NotebookActions.runAndAdvance(content, sessionContext);
  let isNextCellDue = false;

  function takeStep(index, isByKeyboard) {
    const cell = content.widgets[index];
    const focused = /** @type {HTMLElement} */ (document.activeElement);
    takenInView.add(cell);
    if (cell.model.executionState !== "running") NotebookActions.runCells(content, [cell], sessionContext);
    content.activeCellIndex = index + 1;
    content.deselectAll();
    (isByKeyboard ? focused : content.activeCell.node).focus({ preventScroll: true });
  }

  node.addEventListener("labkit:action-ended", (event) => {
    const { detail } = /** @type {CustomEvent} */ (event);
    const index = indexOfCell(notebook, detail.cell);
    if (index >= 0) takeStep(index, detail.isByKeyboard);
    else notebook.node.dispatchEvent(new CustomEvent("labkit:experiment")); // for detours.js
    if (isNextCellDue) runNextCell();
    isNextCellDue = false;
  });

  node.addEventListener(
    "keydown",
    (event) => {
      const isInView = node !== notebook.node || /** @type {Element} */ (event.target).closest(VIEW);
      if (event.key !== "Enter" || !event.shiftKey || !isInView) return;
      event.preventDefault(); // it would press the button that has the focus
      event.stopPropagation();
      // Which cell is next depends on the running action.
      if (node.querySelector(".lka-running")) isNextCellDue = true;
      else runNextCell();
    },
    true,
  );
}
