// The card that tells a learner of an experiment which is in the lesson's way, and its button (lessons/tutor/detours.py).

import { announce, spokenResults } from "./announcer.js";
import { goToCell, indexOfCell } from "./place.js";
import { panelRequest } from "./spare_kernel.js";

export const EXPERIMENT = "Your experiment";
const OUTPUT_TYPES = ["stream", "display_data", "execute_result", "error"];

// Returns the ID of the cell to which a card's command leads back, if it is such a command.
export const wayBackIn = (command) => command.match(/^%lab again --up-to ([\w-]+)$/)?.[1];

export const isHeld = (cell) => cell.model.outputs?.toJSON().some(({ metadata }) => metadata?.labkit?.held);

// Shows in the `result` pane whether the last action in a view keeps the next step from working.
export async function showDetour(panel, result, isDismissed, onDismiss) {
  const kernel = panel.sessionContext.session?.kernel;
  const request = { code: "", silent: true, user_expressions: { card: panelRequest("detour_card") } };
  const reply = await kernel?.requestExecute(request).done;
  const data = reply?.content.user_expressions?.card.data;
  if (panel.isDisposed || result.request) return;
  if (!data?.["text/html"]) {
    if (result.title.textContent === EXPERIMENT) result.pane.hide();
    onDismiss(false); // the lab is in order, so the next experiment is a new one
    return;
  }
  if (isDismissed) return;
  result.open(EXPERIMENT, "", { closeLabel: "Keep exploring", takesFocus: false, isLarge: true }, () =>
    onDismiss(true),
  );
  result.report("");
  const output = { output_type: "display_data", data, metadata: {} };
  result.output.model.add(output);
  announce(spokenResults([output]));
}

// Runs the command of a card's button, and returns the step's cell if it has succeeded. That cell gets the output, apart
// from that of the skipped cells. It does not get the request itself, which running the cell would cancel.
export async function returnToStep(panel, command, run) {
  const cellWith = (id) => panel.content.widgets[indexOfCell(panel, id)];
  const cell = cellWith(wayBackIn(command));
  if (!cell?.outputArea) throw new Error("The cell of that step is not in this notebook. Use Restore cell.");
  const cleared = new Set();
  function add({ model }, output) {
    if (!cleared.has(model)) model.outputs.clear();
    cleared.add(model);
    model.trusted = true;
    if (output) model.outputs.add(output);
  }
  let isReady = false;
  let executionCount = null;
  add(cell);
  const future = run(command, { deletedCells: [] }); // as from a cell, so that waits.js gets its phases
  future.onIOPub = ({ header: { msg_type: type }, content }) => {
    const { ready, dock, ran } = content.metadata?.labkit ?? {};
    if (type === "execute_input") executionCount = content.execution_count;
    isReady ||= Boolean(ready);
    const target = ran ? cellWith(ran) : cell;
    if (!OUTPUT_TYPES.includes(type) || dock || !target?.model?.outputs) return; // dock.js places a view
    const { transient: _, ...output } = content;
    add(target, { ...output, output_type: type });
    if (ran) target.model.executionCount = executionCount;
  };
  await goToCell(panel, panel.content.widgets.indexOf(cell), "center");
  cell.node.focus({ preventScroll: true });
  // The request is cancelled if the learner restarts the kernel, which needs no message.
  const reply = await future.done.catch(() => null);
  return reply?.content.status === "ok" && isReady ? cell : null;
}
