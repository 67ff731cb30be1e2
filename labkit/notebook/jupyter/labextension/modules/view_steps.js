// What an action in a view does to the notebook: it runs the cell of the step that it has completed, and Shift+Enter
// then goes on from there. That cell judges the step, and does not repeat its commands (tutor/view_steps.py).

import { VIEW } from "./pictures.js";
import { indexOfCell } from "./place.js";

/** @param {HTMLElement} node has the views: the notebook itself, or its dock */
export function followActions(NotebookActions, node, notebook) {
  const { content, sessionContext } = notebook;
  const runNextCell = () => NotebookActions.runAndAdvance(content, sessionContext);
  let isNextCellDue = false;

  function takeStep(index, isByKeyboard) {
    const cell = content.widgets[index];
    const focused = /** @type {HTMLElement} */ (document.activeElement);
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
