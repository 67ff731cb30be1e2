// Syntax highlighting for files and commands. JupyterLab would otherwise highlight a cell that holds a Dockerfile, a
// manifest or a shell command as Python.

import { loadStyles } from "./elements.js";
import { typeOf } from "./languages.js";

const PYTHON = "text/x-ipython";

export async function makePlugin(loadShared) {
  await loadStyles("cells");
  const { INotebookTracker } = await loadShared("@jupyterlab/notebook");

  function watchCell(model) {
    if (model.type !== "code") return;
    let cellType;
    const colour = () => {
      const before = cellType;
      cellType = typeOf(model.sharedModel.source);
      if (cellType || before) model.mimeType = cellType ?? PYTHON;
    };
    model.contentChanged.connect(colour);
    // The notebook gives every cell its kernel's language, once that is known.
    model.mimeTypeChanged.connect(() => {
      if (cellType && model.mimeType !== cellType) model.mimeType = cellType;
    });
    colour();
  }

  return {
    id: "labkit:cells",
    autoStart: true,
    requires: [INotebookTracker],
    activate(_, tracker) {
      tracker.widgetAdded.connect((_, panel) => {
        panel.context.ready.then(() => {
          const { cells } = panel.content.model;
          for (const model of cells) watchCell(model);
          cells.changed.connect((_, change) => {
            if (change.type === "add" || change.type === "set") change.newValues.forEach(watchCell);
          });
        });
      });
    },
  };
}
