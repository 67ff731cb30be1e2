// Support for coming back to the course: saved views, a restarted kernel, and the start page's progress.

import { withLastPicture } from "./pictures.js";

const WIDGET = "application/vnd.jupyter.widget-view+json";
const OLD_VIEW =
  "> **This view is old.** It is a picture of what it last showed. Run the cell again to see the lab as it is now.";
const NOT_FOUND = "Error displaying widget: model not found";
const PART = /labkit\.(?:learn|part)\(["']\d\d\.\d+["']\)/;
const LOST_STATE = /magic (function )?`%+\w+` not found|NameError/;

const codeCells = (model) => [...model.cells].filter((cell) => cell.type === "code");

// A saved widget whose kernel is gone renders as "model not found". Without the reference to the model, JupyterLab
// shows the picture or text that labkit saved beside it.
async function showSavedViews(panel) {
  const cells = codeCells(panel.content.model);
  if (!cells.some((cell) => cell.sharedModel.source.includes("labkit"))) return;
  const saved = cells.map(({ outputs }) => ({ outputs, last: outputs.get(outputs.length - 1) }));
  const reply = await panel.sessionContext.session?.kernel?.requestCommInfo({}).catch(() => null);
  if (reply === null) return; // its tab was closed
  const live = reply?.content.comms ?? {};
  const isStale = ({ data }) =>
    data?.[WIDGET] && !(data[WIDGET].model_id in live) && ("image/svg+xml" in data || "text/html" in data);
  for (const { outputs, last } of saved) {
    if (!outputs.toJSON().some(isStale)) continue;
    const values = await Promise.all(outputs.toJSON().map((output) => withLastPicture(panel, output)));
    if (outputs.get(outputs.length - 1) !== last) continue; // the cell ran in the meantime
    outputs.clear();
    for (const output of values.flatMap((value) => (isStale(value) ? asSaved(value) : value))) outputs.add(output);
  }
}

// ipywidgets looks for a model for two seconds. If the model arrives just then, as it may on a slow machine after a
// reload, the output says "model not found" for good. A second try finds it.
function retryLateModels(rendermime) {
  const probe = rendermime.createRenderer(WIDGET);
  const renderers = Object.getPrototypeOf(probe);
  probe.dispose();
  const { renderModel } = renderers;
  renderers.renderModel = async function (model) {
    await renderModel.call(this, model);
    if (this.node.textContent !== NOT_FOUND) return;
    this.removeClass("jupyter-widgets");
    await renderModel.call(this, model);
  };
}

// The note is an output, so it is saved with the picture and goes when the cell runs.
function asSaved(output) {
  const { [WIDGET]: _, ...data } = output.data;
  const note = {
    output_type: "display_data",
    data: { "text/markdown": OLD_VIEW, "text/plain": OLD_VIEW },
    metadata: {},
  };
  return "image/svg+xml" in data ? [note, { ...output, data }] : [{ ...output, data }];
}

// A new kernel has not loaded labkit, so only the front end can point to the cell that restores the part.
async function explainRestart(panel, model) {
  if (model.type !== "code" || !LOST_STATE.test(JSON.stringify(model.outputs.toJSON()))) return;
  const cells = codeCells(panel.content.model);
  const start = cells.slice(0, cells.indexOf(model)).findLast((cell) => PART.test(cell.sharedModel.source));
  const kernel = panel.sessionContext.session?.kernel;
  if (!start || !kernel) return;
  const user_expressions = { started: "hasattr(get_ipython(), '_labkit_guide')" };
  const reply = await kernel.requestExecute({ code: "", silent: true, user_expressions }).done;
  if (reply.content.user_expressions?.started.data["text/plain"] === "True") return;
  const [line] = start.sharedModel.source.match(PART);
  const text = `This kernel has not started the part yet. Run the cell above with \`${line}\`, which restores what earlier parts created. Then run the cells from there to here.`;
  model.outputs.add({ output_type: "display_data", data: { "text/markdown": text, "text/plain": text }, metadata: {} });
}

export async function makePlugin(loadShared) {
  const { INotebookTracker, NotebookActions } = await loadShared("@jupyterlab/notebook");
  return {
    id: "labkit:resume",
    autoStart: true,
    requires: [INotebookTracker],
    activate(app, tracker) {
      tracker.widgetAdded.connect(function once(_, { content: { rendermime } }) {
        tracker.widgetAdded.disconnect(once);
        if (rendermime.getFactory(WIDGET)) retryLateModels(rendermime);
      });
      tracker.widgetAdded.connect(async (_, panel) => {
        await Promise.all([panel.context.ready, panel.sessionContext.ready]);
        let hasRestarted = false;
        panel.sessionContext.statusChanged.connect((_, status) => {
          if (status === "idle" && hasRestarted) showSavedViews(panel);
          hasRestarted = status.endsWith("starting") || (hasRestarted && status !== "idle");
        });
        await showSavedViews(panel);
      });
      NotebookActions.executed.connect((_, { notebook, cell, success }) => {
        const panel = tracker.find((candidate) => candidate.content === notebook);
        if (panel && !success) explainRestart(panel, cell.model);
      });
      // The kernel rewrites start.md when a part is finished, and an open preview does not notice.
      app.shell.currentChanged?.connect((_, { newValue }) => {
        const context = newValue?.context;
        if (context?.isReady && /(^|\/)start\.md$/.test(context.path) && !context.model.dirty) context.revert();
      });
    },
  };
}
