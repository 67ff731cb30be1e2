// `%lab view NAME --dock`: shows a cell's live view in a panel beside the notebook, where it stays visible while
// later cells run, until its part ends. In a narrow window and in other front ends, the view stays in the cell.

import { loadStyles } from "./elements.js";
import { hasRoomForSidebar, isNarrow, onColumnsChanged, sharesTabBar } from "./layout.js";
import { followActions } from "./view_steps.js";

const WIDGET = "application/vnd.jupyter.widget-view+json";
const DOCKED_ID = "__import__('importlib').import_module('labkit.views.common.dock').docked_id()";

const isOutputOf = (id) => (output) => output.data?.[WIDGET]?.model_id === id;
const tabName = (words) => `${words[0].toUpperCase()}${words.split(" ")[0].slice(1)} view`;
const hasRoom = (shell) => shell.mode === "multiple-document" && !isNarrow();

function place(shell, notebook, panel, previous) {
  const isBeside = (tab) => tab.hasClass("lkp-beside") && !sharesTabBar(tab, notebook);
  const neighbour = isNarrow() ? notebook : (previous ?? [...shell.widgets("main")].find(isBeside));
  const mode = neighbour ? "tab-after" : "split-right";
  shell.add(panel, "main", { ref: (neighbour ?? notebook).id, mode, activate: false });
  if (!isNarrow()) panel.parent.selectWidget(panel);
  if (!previous && !hasRoomForSidebar()) shell.collapseLeft();
}

// Returns the cell and the output of the view that the kernel of a reopened notebook has docked, or nothing.
async function findDocked(notebook) {
  await Promise.all([notebook.context.ready, notebook.sessionContext.ready]);
  const outputsOf = (cell) => cell.model.outputs?.toJSON() ?? [];
  const wasDocked = ({ metadata, data }) => metadata?.labkit?.dock && WIDGET in data;
  const kernel = notebook.sessionContext.session?.kernel;
  if (!kernel || !notebook.content.widgets.flatMap(outputsOf).some(wasDocked)) return [];
  const reply = await kernel.requestExecute({ code: "", silent: true, user_expressions: { id: DOCKED_ID } }).done;
  const isDocked = isOutputOf(reply.content.user_expressions?.id.data?.["text/plain"].slice(1, -1) ?? "");
  const cell = !notebook.isDisposed && notebook.content.widgets.find((other) => outputsOf(other).some(isDocked));
  return cell ? [cell, cell.model.outputs.get(outputsOf(cell).findIndex(isDocked))] : [];
}

// Hides the view in its cell for as long as `panel` is open, and closes that with the view's part or output.
function tieToCell(panel, cell, output) {
  const { outputs } = cell.model;
  const inline = cell.outputArea.widgets[outputs.toJSON().findIndex(isOutputOf(output.data[WIDGET].model_id))];
  inline?.addClass("lk-docked");
  const close = () => panel.dispose();
  // A resumed part's view is the output of whichever cell ran first, and that cell may run again.
  const closeIfCleared = () => {
    if (!outputs.length) setTimeout(() => cell.model?.executionState === "running" || close());
  };
  panel.node.addEventListener("labkit:undock", close);
  outputs.changed.connect(closeIfCleared);
  cell.disposed.connect(close);
  panel.disposed.connect(() => {
    outputs.changed.disconnect(closeIfCleared);
    cell.disposed.disconnect(close);
    if (!inline?.isDisposed) inline?.removeClass("lk-docked");
  });
}

export async function makePlugin(loadShared) {
  await loadStyles("dock");
  const { INotebookTracker, NotebookActions } = await loadShared("@jupyterlab/notebook");
  const { ILabShell } = await loadShared("@jupyterlab/application");
  const { Panel } = await loadShared("@lumino/widgets");
  const docks = new WeakMap(); // notebook → its docked view; a new one takes the place of the old
  const watched = new WeakSet();

  function dock(shell, notebook, cell, output) {
    const previous = docks.get(notebook);
    const panel = new Panel();
    panel.id = `labkit-dock-${output.data[WIDGET].model_id}`;
    panel.title.label = tabName(output.metadata.labkit.dock);
    panel.title.closable = true;
    panel.addClass("lk-dock");
    panel.node.tabIndex = 0;
    panel.onCloseRequest = () => panel.dispose();
    panel.onActivateRequest = () => panel.node.focus();
    followActions(NotebookActions, panel.node, notebook);
    const renderer = notebook.content.rendermime.createRenderer(WIDGET);
    panel.addWidget(renderer);
    renderer.renderModel(output);

    tieToCell(panel, cell, output);
    place(shell, notebook, panel, previous?.isDisposed ? undefined : previous);
    previous?.dispose();
    docks.set(notebook, panel);
  }

  return {
    id: "labkit:dock",
    autoStart: true,
    requires: [INotebookTracker],
    optional: [ILabShell],
    activate(_, tracker, shell) {
      tracker.widgetAdded.connect((_, notebook) => followActions(NotebookActions, notebook.node, notebook));
      if (!shell) return; // Jupyter Notebook has no panels
      tracker.widgetAdded.connect(async (_, notebook) => {
        const [cell, output] = await findDocked(notebook).catch(() => []); // its kernel may be gone
        if (cell && !docks.has(notebook) && hasRoom(shell)) dock(shell, notebook, cell, output);
      });
      onColumnsChanged(() => {
        tracker.forEach((notebook) => {
          const panel = docks.get(notebook);
          if (panel?.isAttached && sharesTabBar(panel, notebook) !== isNarrow() && shell.mode === "multiple-document")
            place(shell, notebook, panel);
        });
      });
      function watch(notebook, cell) {
        if (!notebook || !cell.outputArea || watched.has(cell)) return;
        watched.add(cell);
        cell.model.outputs.changed.connect((_, { type, newValues }) => {
          const output = type === "add" ? newValues[0] : null;
          if (output?.metadata.labkit?.dock && WIDGET in output.data && hasRoom(shell))
            dock(shell, notebook, cell, output);
        }, cell);
      }
      NotebookActions.executionScheduled.connect((_, { notebook: content, cell }) =>
        watch(
          tracker.find((candidate) => candidate.content === content),
          cell,
        ),
      );
      tracker.widgetAdded.connect((_, notebook) =>
        notebook.node.addEventListener("labkit:cell-gets-output", ({ detail }) => watch(notebook, detail)),
      );
    },
  };
}
