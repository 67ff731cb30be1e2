// Kernels for the buttons of a lesson whose own kernel is busy, and for the project, which has none.

const WIDGET = "application/vnd.jupyter.widget-view+json";
export const LOAD = 'get_ipython().extension_manager.load_extension("labkit");';

// Returns the code that calls a function of magics/panel_requests.py.
export function panelRequest(name, ...args) {
  const values = ["get_ipython()", ...args.map((value) => JSON.stringify(value))];
  return `__import__("importlib").import_module("labkit.jupyter.magics.panel_requests").${name}(${values})`;
}

export class SpareKernels {
  #sessions = new Map();

  constructor(manager) {
    this.manager = manager;
  }

  // Returns a kernel in a lab, and a function that runs code in it. It ends when `widget`, the lesson's tab, is closed.
  async runner(widget, root, lab, purpose) {
    const path = `${root}labkit-${purpose}-${lab}`; // it gives the kernel its directory, and finds it after a reload
    const known = await this.#sessions.get(path)?.catch(() => null);
    if (!known?.kernel || known.isDisposed) this.#sessions.set(path, this.#connect(path, widget));
    const { kernel } = await this.#sessions.get(path);
    const options = { store_history: false, allow_stdin: false, stop_on_error: false };
    const enter = `${LOAD}\n${panelRequest("stand_in", lab, widget.context.path.split("/").at(-1))}`;
    const { content } = await kernel.requestExecute({ code: enter, ...options }).done;
    if (content.status !== "ok") throw new Error(content.evalue);
    const run = (code, metadata) => {
      const future = kernel.requestExecute({ code, ...options }, false, metadata);
      // Only a notebook's own kernel can show a live view. Its picture remains.
      future.registerMessageHook((message) => delete message.content.data?.[WIDGET]);
      return future;
    };
    return { kernel, run };
  }

  async #connect(path, widget) {
    const model = await this.manager.findByPath(path);
    const kernel = { name: widget.sessionContext?.session?.kernel?.name ?? "python3" };
    const session = model
      ? this.manager.connectTo({ model })
      : await this.manager.startNew({ path, name: "Course panel", type: "labkit", kernel });
    widget.disposed.connect(() => session.isDisposed || session.shutdown().catch(console.warn));
    return session;
  }
}
