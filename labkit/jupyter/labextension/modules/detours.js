// The card that tells a learner of an experiment which is in the lesson's way, and its button (lessons/tutor/detours.py).

import { announce, spokenResults } from "./announcer.js";
import { goToCell, indexOfCell } from "./place.js";
import { panelRequest } from "./spare_kernel.js";

export const EXPERIMENT = "Your experiment";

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

// Runs the command of a card's button with the step's cell as its output, because it may dock a view again. Returns
// the cell if the command has succeeded.
export async function returnToStep(panel, command, run) {
  const index = indexOfCell(panel, wayBackIn(command));
  const cell = panel.content.widgets[index];
  if (!cell?.outputArea) throw new Error("The cell of that step is not in this notebook. Use Restore cell.");
  panel.node.dispatchEvent(new CustomEvent("labkit:cell-gets-output", { detail: cell })); // for dock.js
  cell.model.trusted = true;
  const future = run(command);
  cell.outputArea.future = future;
  await goToCell(panel, index, "center");
  cell.node.focus({ preventScroll: true });
  const { content } = await future.done;
  const isReady = cell.model.outputs.toJSON().some(({ metadata }) => metadata?.labkit?.ready);
  return content.status === "ok" && isReady ? cell : null;
}
