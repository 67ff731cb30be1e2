// `%lab view NAME --dock`: shows a cell's live view in a panel beside the notebook, where it stays visible while
// later cells run, until its part ends. In a narrow window and in other front ends, the view stays in the cell.

import { loadStyles } from "./elements.js";
import { keyboardOf } from "./keyboard.js";
import { isNarrow, onColumnsChanged, sharesTabBar } from "./layout.js";
import { followActions } from "./view_steps.js";

const WIDGET = "application/vnd.jupyter.widget-view+json";
const DOCKS = /^%lab view .*--dock\b/m;
const DOCKED = "__import__('sys').modules['labkit.views.common.dock'].docked_output()";

const outputsOf = (cell) => cell.model.outputs?.toJSON() ?? [];
const isDocking = ({ metadata, data }) => Boolean(metadata?.labkit?.dock) && WIDGET in data;
const isOutputOf = (id) => (output) => output.data?.[WIDGET]?.model_id === id;
const tabName = (words) => `${words[0].toUpperCase()}${words.split(" ")[0].slice(1)} view`;
const hasRoom = (shell) => shell.mode === "multiple-document" && !isNarrow();

// The course panel makes room for a docked view, and takes it back.
const reportChange = (shell) => shell.node.dispatchEvent(new Event("labkit:dock"));

function place(shell, notebook, panel, previous) {
  const isBeside = (tab) => tab.hasClass("lkp-beside") && !sharesTabBar(tab, notebook);
  const neighbour = isNarrow() ? notebook : (previous ?? [...shell.widgets("main")].find(isBeside));
  const mode = neighbour ? "tab-after" : "split-right";
  shell.add(panel, "main", { ref: (neighbour ?? notebook).id, mode, activate: false });
  if (!isNarrow()) panel.parent.selectWidget(panel);
  if (!previous) reportChange(shell);
}

// Returns the view that the kernel of a reopened notebook has docked, if any. Its output may never have been saved.
async function findDocked(notebook) {
  await Promise.all([notebook.context.ready, notebook.sessionContext.ready]);
  const kernel = notebook.sessionContext.session?.kernel;
  const docks = (cell) => DOCKS.test(cell.model.sharedModel.source) || outputsOf(cell).some(isDocking);
  if (!kernel || !notebook.content.widgets.some(docks)) return undefined;
  const reply = await kernel.requestExecute({ code: "", silent: true, user_expressions: { view: DOCKED } }).done;
  const { data = {}, metadata } = reply.content.user_expressions?.view ?? {};
  return WIDGET in data && !notebook.isDisposed ? { data, metadata } : undefined;
}

// Returns the cell that has a view as an output. One that labkit has opened again goes to the cell that first opened it.
function cellFor({ widgets, activeCellIndex }, { data, metadata }) {
  const owner = widgets.find((cell) => outputsOf(cell).some(isOutputOf(data[WIDGET].model_id)));
  if (owner) return owner;
  const openers = widgets.filter(({ model }) => model.outputs && DOCKS.test(model.sharedModel.source));
  const opener = openers.findLast((cell) => widgets.indexOf(cell) < activeCellIndex) ?? openers[0];
  if (!opener) return undefined;
  const { model } = opener;
  const output = { output_type: "display_data", data, metadata };
  const others = outputsOf(opener).filter((other) => !isDocking(other));
  model.outputs.clear();
  model.trusted = true;
  for (const entry of [output, ...others]) model.outputs.add(entry);
  return opener;
}

// Hides the view in its cell for as long as `panel` is open, and closes that with the view's output.
function tieToCell(panel, cell, id) {
  const { outputs } = cell.model;
  const inline = cell.outputArea.widgets[outputs.toJSON().findIndex(isOutputOf(id))];
  inline?.addClass("lk-docked");
  const close = () => panel.dispose();
  // A resumed part's view may be the output of whichever cell ran first, and must outlast that output.
  const closeIfCleared = () => {
    if (!outputs.length && DOCKS.test(cell.model.sharedModel.source))
      setTimeout(() => cell.model?.executionState === "running" || close());
  };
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
  const { MimeModel } = await loadShared("@jupyterlab/rendermime");
  const { Panel } = await loadShared("@lumino/widgets");
  const docks = new WeakMap(); // notebook → its docked view; a new one takes the place of the old

  function dock(shell, notebook, output) {
    const cell = cellFor(notebook.content, output);
    if (!shell || !hasRoom(shell)) return; // Jupyter Notebook has no panels
    const { data, metadata } = output;
    const previous = docks.get(notebook);
    const panel = new Panel();
    panel.id = `labkit-dock-${data[WIDGET].model_id}`;
    panel.title.label = tabName(metadata.labkit.dock);
    panel.title.closable = true;
    panel.addClass("lk-dock");
    panel.node.tabIndex = 0;
    panel.onCloseRequest = () => panel.dispose();
    panel.onActivateRequest = () => panel.node.focus();
    panel.node.addEventListener("labkit:undock", () => panel.dispose());
    keyboardOf(notebook).listenIn(panel.node);
    followActions(NotebookActions, panel.node, notebook);
    const renderer = notebook.content.rendermime.createRenderer(WIDGET);
    panel.addWidget(renderer);
    renderer.renderModel(new MimeModel({ data, metadata, trusted: true }));

    if (cell) tieToCell(panel, cell, data[WIDGET].model_id);
    else notebook.disposed.connect(() => panel.dispose());
    place(shell, notebook, panel, previous?.isDisposed ? undefined : previous);
    docks.set(notebook, panel);
    previous?.dispose();
    panel.disposed.connect(() => docks.get(notebook) === panel && reportChange(shell));
  }

  return {
    id: "labkit:dock",
    autoStart: true,
    requires: [INotebookTracker],
    optional: [ILabShell],
    activate(_, tracker, shell) {
      tracker.widgetAdded.connect(async (_, notebook) => {
        followActions(NotebookActions, notebook.node, notebook);
        // By now, a cell that has run has the output.
        notebook.sessionContext.iopubMessage.connect((_, { header, parent_header: request, content }) => {
          if (request.session !== notebook.sessionContext.session?.kernel?.clientId) return; // a shared kernel
          if (header.msg_type === "display_data" && isDocking(content)) dock(shell, notebook, content);
        });
        const output = await findDocked(notebook).catch(() => {}); // its kernel may be gone
        if (output && !docks.has(notebook)) dock(shell, notebook, output);
      });
      onColumnsChanged(() => {
        tracker.forEach((notebook) => {
          const panel = docks.get(notebook);
          if (panel?.isAttached && sharesTabBar(panel, notebook) !== isNarrow() && shell.mode === "multiple-document")
            place(shell, notebook, panel);
        });
      });
    },
  };
}
