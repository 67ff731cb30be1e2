// The pane below a notebook that shows what a button of the course panel ran, so that an answer and its verdict share
// the screen and the notebook stays as the learner wrote it.

import { element, text } from "./elements.js";
import { answerInSight, cellsInSight, revealTask } from "./place.js";

const TASK_SHARE = 0.27; // of the window, which the notebook keeps for the task and its answer
const LARGE_SHARE = 0.85; // of the notebook
const SMALL_PX_MIN = 120; // the head, a verdict and its hint

export class ResultPane {
  /** @type {{ command: string } | null} What the pane is waiting for. */
  request = null;

  constructor({ Panel, Widget, SimplifiedOutputArea, OutputAreaModel }, notebook, rendermime) {
    this.notebook = notebook;
    this.title = text("strong");
    this.command = text("code");
    this.status = element("span.lkp-muted", { role: "status" });
    this.size = element("button.lkp-button", { click: () => this.resize(!this.isLarge) });
    this.dismiss = element("button.lkp-button", { click: () => this.#dismiss(), title: "Close (Esc)" });
    this.stop = element("button.lkp-button", { hidden: "" });
    this.head = text("div.lkp-result-head", this.title, this.command, this.status, this.stop, this.size, this.dismiss);
    this.note = text("div.lkp-result-note");
    const model = new OutputAreaModel({ trusted: true });
    this.output = new SimplifiedOutputArea({ model, rendermime: notebook.content.rendermime ?? rendermime });
    this.body = new Panel();
    this.body.addClass("lkp-result-body");
    this.body.addWidget(this.output);
    Object.assign(this.body.node, { tabIndex: 0, role: "region", ariaLabel: "Result" });
    this.pane = new Panel();
    this.pane.addClass("lkp-result");
    for (const node of [this.head, this.note]) this.pane.addWidget(new Widget({ node }));
    this.pane.addWidget(this.body);
    this.pane.node.addEventListener("keydown", ({ key }) => key === "Escape" && this.#dismiss());
    this.pane.hide();
    notebook.layout.addWidget(this.pane);
    const observer = new ResizeObserver(() => requestAnimationFrame(() => this.#fit()));
    for (const node of [this.output.node, this.note, notebook.node]) observer.observe(node);
    // `open` fits the pane while it is empty. An output that is as high as the last one would be no resize.
    model.changed.connect(() => {
      observer.unobserve(this.output.node);
      observer.observe(this.output.node);
    });
    notebook.disposed.connect(() => observer.disconnect());
  }

  open(
    title,
    command,
    { isLarge = false, showsEnd = false, note = "", closeLabel = "Close", takesFocus = true },
    onClose,
  ) {
    this.dismiss.textContent = closeLabel;
    this.title.textContent = title;
    this.command.textContent = command;
    this.note.textContent = note;
    this.showsEnd = showsEnd;
    this.answer = answerInSight(this.notebook);
    this.onClose = onClose;
    this.output.model.clear();
    this.pane.show();
    this.resize(isLarge);
    if (takesFocus) this.body.node.focus();
  }

  // Shows what happens now, with a button that interrupts `kernel`.
  report(status, kernel, label = "Stop") {
    this.status.textContent = status;
    Object.assign(this.stop, { hidden: !kernel, textContent: label, onclick: () => kernel.interrupt() });
  }

  // JupyterLab gives a drawing no alternative text, though its output has one.
  describePictures() {
    this.output.widgets.forEach(({ node }, index) => {
      node.querySelector("img:not([alt])")?.setAttribute("alt", this.output.model.get(index).data["text/plain"] ?? "");
    });
  }

  close() {
    this.output.model.clear();
    this.pane.hide();
    this.notebook.content.activate();
  }

  #dismiss() {
    this.close();
    this.onClose();
  }

  resize(isLarge) {
    this.isLarge = isLarge;
    this.size.textContent = isLarge ? "Smaller" : "Larger";
    this.#fit();
  }

  // A card's conclusions, such as a debrief, must be in sight without scrolling.
  #heightBelowConclusions() {
    const conclusions = this.output.node.querySelector(".lk-conclusions");
    if (!conclusions) return Number.POSITIVE_INFINITY;
    return this.output.node.getBoundingClientRect().bottom - conclusions.getBoundingClientRect().bottom;
  }

  // The notebook's box layout gives this pane its minimum height.
  #fit() {
    if (!this.pane.isVisible) return;
    const wanted = this.head.offsetHeight + this.note.offsetHeight + this.output.node.offsetHeight + 20;
    const available = this.notebook.node.offsetHeight;
    const besideTask = available - this.notebook.toolbar.node.offsetHeight - innerHeight * TASK_SHARE;
    const small = Math.max(besideTask, SMALL_PX_MIN, wanted - this.#heightBelowConclusions());
    this.size.hidden = wanted <= small;
    const height = Math.min(wanted, available * LARGE_SHARE, this.isLarge ? wanted : small);
    this.pane.node.style.minHeight = `${Math.round(height)}px`;
    const keepsTask = !this.isLarge && cellsInSight(this.notebook).includes(this.answer);
    this.notebook.fit();
    requestAnimationFrame(() => {
      if (this.showsEnd) {
        this.body.node.scrollTop = this.body.node.scrollHeight;
        this.body.node.querySelector(".lk-card")?.scrollIntoView({ block: "start" });
      }
      if (keepsTask && this.pane.isVisible) revealTask(this.notebook, this.answer);
    });
  }
}
