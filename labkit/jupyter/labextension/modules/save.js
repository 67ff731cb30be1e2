// Saves a notebook when `%handin` asks for it, which a kernel cannot do itself. The request is an output, and the
// kernel knows that the notebook is saved when the file holds that output.

import { serializeSaves } from "./save_queue.js";

export async function makePlugin(loadShared) {
  const { INotebookTracker } = await loadShared("@jupyterlab/notebook");
  return {
    id: "labkit:save",
    autoStart: true,
    requires: [INotebookTracker],
    activate({ docRegistry }, tracker) {
      for (const factory of ["Notebook", "Editor"])
        docRegistry.addWidgetExtension(factory, { createNew: (_, context) => serializeSaves(context) });
      tracker.widgetAdded.connect((_, panel) => {
        panel.sessionContext.iopubMessage.connect((context, message) => {
          // Another tab on the same kernel has an older version of the notebook.
          const isOwn = message.parent_header.session === context.session?.kernel?.clientId;
          if (isOwn && message.content.metadata?.labkit?.save) panel.context.save();
        });
      });
    },
  };
}
