// JupyterLab reports "File Changed" if a save begins while another is being written, so a document's saves are queued.

const latest = new WeakMap();

// Replaces the method, because JupyterLab's autosave and its Save command call it too.
export function serializeSaves(context) {
  if (latest.has(context)) return; // a second view of the document
  latest.set(context, Promise.resolve());
  const save = context.save.bind(context);
  context.save = (...args) => {
    const saving = Promise.allSettled([latest.get(context)]).then(() => context.isDisposed || save(...args));
    latest.set(context, saving);
    return saving;
  };
}

// Closing a document during a save ends in "File Save Error".
export async function waitForSaves(context) {
  let saving;
  while (saving !== latest.get(context)) {
    saving = latest.get(context);
    await Promise.allSettled([saving]);
  }
}
