// Support for coming back to the course: saved views, a restarted kernel, and the start page's progress.

const WIDGET = "application/vnd.jupyter.widget-view+json";
const PART = /labkit\.(?:learn|part)\(["']\d\d\.\d+["']\)/;
const LOST_STATE = /magic (function )?`%+\w+` not found|NameError/;

const codeCells = (model) => [...model.cells].filter((cell) => cell.type === "code");

// A saved widget whose kernel is gone renders as "model not found". Without the reference to the model, JupyterLab
// shows the picture or text that labkit saved beside it.
async function showSavedViews(panel) {
  const cells = codeCells(panel.content.model);
  if (!cells.some((cell) => cell.sharedModel.source.includes("labkit"))) return;
  const saved = cells.flatMap(({ outputs }) =>
    Array.from({ length: outputs.length }, (_, index) => ({ outputs, index, output: outputs.get(index) })),
  );
  const reply = await panel.sessionContext.session?.kernel?.requestCommInfo({});
  const live = reply?.content.comms ?? {};
  for (const { outputs, index, output } of saved) {
    const { [WIDGET]: widget, ...data } = output.data;
    const hasFallback = "image/svg+xml" in data || "text/html" in data;
    if (widget && hasFallback && !(widget.model_id in live) && outputs.get(index) === output) {
      outputs.set(index, { ...output.toJSON(), data });
    }
  }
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
  const [line] = PART.exec(start.sharedModel.source);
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
      tracker.widgetAdded.connect(async (_, panel) => {
        await Promise.all([panel.context.ready, panel.sessionContext.ready]);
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
