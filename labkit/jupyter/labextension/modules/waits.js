// The line at a notebook's lower edge that says what its running cell waits for, and for how long. The cell itself may
// have scrolled out of sight. base/output/cell_phase.py sends the phases.

import { element, loadStyles, text } from "./elements.js";

const SHOWN_AFTER_MS = 1500;
const TICK_MS = 500;
// The extension is also loaded for notebooks that have nothing to do with labkit.
const USES_LABKIT = /\blabkit\b|%(docker|compose|swarm|kubectl|lab|host|box|explain|check|handin)\b/;

// The request that a kernel is working on, as its messages show it.
export class RunningCell {
  /** @type {{ id: string, since: number, title: string, phase: string } | null} */
  #run = null;

  get isRunning() {
    return Boolean(this.#run);
  }

  // A kernel that is starting sends nothing about the cell yet.
  schedule(source, now) {
    if (!this.#run && USES_LABKIT.test(source))
      this.#run = { id: "", since: now, title: "Waiting for the notebook's kernel", phase: "" };
  }

  // A scheduled cell may never reach the kernel.
  unschedule() {
    if (!this.#run?.id) this.#run = null;
  }

  clear() {
    this.#run = null;
  }

  receive({ header, parent_header: { msg_id: id }, content }, now) {
    const phase = content.metadata?.labkit?.phase;
    if (header.msg_type === "execute_input") {
      const since = this.#run?.id === "" ? this.#run.since : now;
      const title = USES_LABKIT.test(content.code) ? "The cell is running" : "";
      this.#run = { id, since, title, phase: "" };
    } else if (phase !== undefined) {
      // After a reload, the page has not seen the cell start.
      const since = this.#run && this.#run.id === id ? this.#run.since : now;
      this.#run = { id, since, title: "The cell is running", phase };
    } else if (content.execution_state === "idle" && id === this.#run?.id) this.clear();
  }

  // Returns what to show, or null while there is nothing worth showing.
  line(now) {
    if (!this.#run?.title || now - this.#run.since < SHOWN_AFTER_MS) return null;
    const { phase, title, since } = this.#run;
    const seconds = Math.floor((now - since) / 1000);
    const time = seconds < 60 ? `${seconds} s` : `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
    return { phase: phase || title, time };
  }
}

class WaitLine {
  cell = new RunningCell();
  #timer = 0;
  #phase = text("span.lk-wait-phase");
  #time = text("span.lk-wait-time");
  // A timer is no live region, so a screen reader is not interrupted every second.
  #node = element("div.lk-wait", { role: "timer", hidden: "" }, this.#phase, this.#time);

  constructor(panel) {
    panel.content.node.append(this.#node);
    panel.sessionContext.iopubMessage.connect((_, message) => {
      this.cell.receive(message, performance.now());
      this.draw();
    });
    const clear = () => {
      this.cell.clear();
      this.draw();
    };
    panel.sessionContext.statusChanged.connect((_, status) => {
      if (status === "dead" || status.endsWith("restarting")) clear();
    });
    panel.sessionContext.kernelChanged.connect((_, { oldValue }) => oldValue && clear());
    // The message that ends a cell may be lost with the connection. A phase that lasts is sent again.
    panel.sessionContext.connectionStatusChanged.connect((_, status) => {
      if (status !== "connected" && this.cell.line(performance.now())) clear();
    });
    panel.disposed.connect(clear);
  }

  draw() {
    const line = this.cell.line(performance.now());
    this.#node.hidden = !line;
    this.#phase.textContent = line?.phase ?? "";
    this.#time.textContent = line?.time ?? "";
    clearTimeout(this.#timer);
    if (this.cell.isRunning) this.#timer = setTimeout(() => this.draw(), TICK_MS);
  }
}

export async function makePlugin(loadShared) {
  await loadStyles("waits");
  const { INotebookTracker, NotebookActions } = await loadShared("@jupyterlab/notebook");
  const lines = new WeakMap();
  return {
    id: "labkit:waits",
    autoStart: true,
    requires: [INotebookTracker],
    activate(_, tracker) {
      tracker.widgetAdded.connect((_, panel) => lines.set(panel.content, new WaitLine(panel)));
      NotebookActions.executionScheduled.connect((_, { notebook, cell }) => {
        if (cell.model.type !== "code") return;
        lines.get(notebook)?.cell.schedule(cell.model.sharedModel.source, performance.now());
        lines.get(notebook)?.draw();
      });
      NotebookActions.executed.connect((_, { notebook, cell }) => {
        if (cell.model?.type === "code") lines.get(notebook)?.cell.unschedule();
      });
    },
  };
}
