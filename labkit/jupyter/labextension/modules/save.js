// Saves a notebook when `%handin` asks for it, which a kernel cannot do itself. The request is an output, and the
// kernel knows that the notebook is saved when the file holds that output. If `%handin` later asks about the
// transcript, a dialog takes the place of the cell's input field.

import { serializeSaves } from "./save_queue.js";
import { agreesToTranscript } from "./transcript_dialog.js";

// The transcript and the request for input come on two channels, in either order.
function answerInDialog(jupyter, future) {
  const offer = new Promise((resolve) => {
    future.registerMessageHook(({ content }) => {
      if (content.metadata?.labkit?.transcript) resolve(content.metadata.labkit.transcript);
      return !content.metadata?.labkit?.transcript; // the cell need not show it too
    });
  });
  future.onStdin = ({ header }) => {
    offer.then(async (transcript) => {
      const value = (await agreesToTranscript(jupyter, transcript)) ? "yes" : "no";
      if (!future.isDisposed) future.sendInputReply({ status: "ok", value }, header);
    });
  };
}

export async function makePlugin(loadShared) {
  const { INotebookTracker } = await loadShared("@jupyterlab/notebook");
  const jupyter = { ...(await loadShared("@jupyterlab/apputils")), ...(await loadShared("@lumino/widgets")) };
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
          if (!isOwn || !message.content.metadata?.labkit?.save) return;
          panel.context.save();
          const futures = panel.content.widgets.map((cell) => cell.outputArea?.future);
          const future = futures.find((future) => future?.msg.header.msg_id === message.parent_header.msg_id);
          if (future) answerInDialog(jupyter, future);
        });
      });
    },
  };
}
