// What the course panel's buttons do. Each runs a command that the learner could type, in the lesson's kernel or in a
// terminal of its lab.

/** @import { Course } from "./course.js" */
/** @import { Lesson, Part } from "./types.js" */

import { PLAYGROUND } from "./course.js";
import { element } from "./elements.js";
import { goToCell, indexOfCell, keepPlace, revealVerdict } from "./place.js";
import { ResultPane } from "./result.js";
import { queueSave } from "./save_queue.js";

const PANEL_CELL = "labkit-panel"; // as in base/course_panel.py
const LOAD = 'get_ipython().extension_manager.load_extension("labkit");';
const ENTER_PROJECT = 'eval "$(labkit project shell)"';
const PROMPT_TIMEOUT_MS = 4000;
const SAVE_DELAY_MS = 1500;
const OUTDATED_BY_A_CELL = ["Check", "Start again"];
const NOT_RUN = "The selected cell has not run since you edited it. Check judges the lab, so run it with Shift+Enter.";
const DRILLS = `# Drills

Examine and repair the application with \`docker\` or \`kubectl\`, in the cells below it or in a **Terminal**. \
Then press **Check** in the course panel.`;
const AGAIN = {
  chapter:
    "The part in which you last ran a cell starts again. Its lab and files go to the trash, and your cells stay.",
  exercise: "The exercise's lab goes to the trash. Your cells and files stay.",
  drill: "Your changes are undone, and the same drill is built again.",
};

// The tutor resumes a lesson only for requests that look like a learner's cell.
const execute = (kernel, code) => kernel.requestExecute({ code, stop_on_error: false }, false, { cellId: PANEL_CELL });

export class Actions {
  #notebooks = new WeakMap();
  #routeChange = Promise.resolve();
  #terminals = []; // those below a lesson

  /** @param {Course} course */
  constructor(app, course, jupyter) {
    this.app = app;
    this.course = course;
    this.jupyter = jupyter;
  }

  // Returns what is known about a lesson's loaded notebook. The first call restores the learner's place.
  adopt(panel) {
    if (this.#notebooks.has(panel)) return this.#notebooks.get(panel);
    const { kind } = this.course.requireLesson(panel.context.path);
    const state = { kind, edited: new WeakSet(), release: keepPlace(panel, this.course) };
    this.#notebooks.set(panel, state);
    // A style shows this in the tab, because a new label would rename the file.
    panel.title.dataset = { ...panel.title.dataset, lesson: kind };
    panel.content.node.addEventListener("input", ({ target }) => {
      if (target.closest(".jp-CodeCell .jp-InputArea")) state.edited.add(panel.content.activeCell);
    });
    panel.sessionContext.statusChanged.connect((_, status) => {
      if (status.endsWith("restarting")) state.preparedKernel = null;
    });
    return state;
  }

  beforeCell(panel, cell) {
    const state = this.#notebooks.get(panel);
    if (!state) return;
    state.release();
    state.edited.delete(cell);
    if (state.kind === "drill" && panel.sessionContext.session?.kernel) this.#prepare(panel);
    if (OUTDATED_BY_A_CELL.includes(state.result?.title.textContent) && !state.result.isBusy) state.result.pane.hide();
  }

  afterCell(panel, cell) {
    const state = this.#notebooks.get(panel);
    if (!state) return;
    requestAnimationFrame(() => revealVerdict(panel, cell));
    clearTimeout(state.saveTimer);
    state.saveTimer = setTimeout(() => this.#autosave(panel), SAVE_DELAY_MS);
  }

  // Progress is recorded at once. With JupyterLab's two minutes between saves, a solved task could be blank next day.
  #autosave({ isDisposed, context, content }) {
    if (isDisposed || !this.app.commands.isToggled("docmanager:toggle-autosave")) return;
    const isRunning = content.widgets.some(({ model }) => model.executionState === "running"); // `%handin` saves too
    if (!isRunning && context.model.dirty && context.contentsModel.writable) queueSave(context).catch(console.warn);
  }

  #prepare(panel) {
    const state = this.adopt(panel);
    const kernel = panel.sessionContext.session?.kernel;
    if (!kernel) throw new Error("This notebook has no kernel. Choose one with Kernel > Change Kernel.");
    if (state.preparedKernel !== kernel) execute(kernel, state.kind === "drill" ? `${LOAD}\n%lab env practice` : LOAD);
    state.preparedKernel = kernel;
    return kernel;
  }

  /**
   * @param {Lesson} lesson
   * @param {Part} [part]
   */
  async open(lesson, part) {
    await Promise.allSettled([this.#routeChange]); // it rewrites the chapters
    const path = lesson.is_inherited ? await this.#preview(lesson) : this.course.outline.root + lesson.path;
    this.stowTerminals(path);
    if (path.endsWith(".md"))
      return this.app.commands.execute("docmanager:open", { path, factory: "Markdown Preview" });
    if (lesson.kind === "drill") await this.#createDrillNotebook(path);
    const panel = await this.app.commands.execute("docmanager:open", { path });
    await Promise.all([panel.context.ready, this.course.enter(path)]);
    this.adopt(panel);
    // A part's heading is in the cell above its first code.
    if (part) goToCell(panel, Math.max(0, indexOfCell(panel, part.cell) - 1));
    return panel;
  }

  // Returns a lesson's path in the preview, which the server writes if the lesson is not there yet.
  async #preview({ kind, path }) {
    const { Notification } = this.jupyter;
    const { root } = this.course.outline;
    const progress = Notification.emit("Preparing the students' edition in preview/…", "in-progress", {
      autoClose: false,
    });
    try {
      await this.course.request("/preview", root + path, {});
    } finally {
      Notification.dismiss(progress);
    }
    const command = `labkit course edit ${kind} ${path.split("/").at(-1).replace(".ipynb", "")}`;
    Notification.info(`To change this ${kind} for your students, run: ${command}`, {
      autoClose: 10_000,
    });
    return `${root}preview/${path}`;
  }

  async #createDrillNotebook(path) {
    const { contents } = this.app.serviceManager;
    const directory = await contents.get(this.course.outline.root);
    if (directory.content.some((file) => file.path === path)) return;
    const cells = [{ cell_type: "markdown", id: "intro", metadata: {}, source: DRILLS }];
    const metadata = { kernelspec: { name: "python3", display_name: "Python 3" } };
    await contents.save(path, { type: "notebook", content: { nbformat: 4, nbformat_minor: 5, metadata, cells } });
  }

  // Returns the notebook whose kernel reaches the open lesson's lab.
  #notebook(lesson = this.course.requireLesson()) {
    const current = this.app.shell.currentWidget;
    if (this.#notebooks.has(current) && current.context.path === this.course.path) return current;
    return this.open(lesson.kind === "project" ? PLAYGROUND : lesson);
  }

  async resume(lesson, part) {
    await this.startLab(await this.open(lesson, part));
  }

  async startLab(notebook) {
    const panel = notebook ?? (await this.#notebook());
    this.starting = panel.context.path;
    this.course.onChange();
    try {
      await panel.sessionContext.ready;
      await execute(this.#prepare(panel), "%lab status").done;
      const { lab } = await this.course.request("/lab", panel.context.path);
      if (this.course.path !== panel.context.path) return;
      this.course.lab = lab;
      if (lab.state !== "running") await this.show("The lab did not start", "%lab status");
    } finally {
      this.starting = null;
      this.course.onChange();
    }
  }

  // Runs a command, and shows it with its output below the notebook. Returns the pane, unless another command runs.
  async show(title, command, options = {}) {
    const panel = await this.#notebook();
    const state = this.adopt(panel);
    state.result ??= new ResultPane(this.jupyter, panel);
    const { result } = state;
    if (result.isBusy) {
      result.pane.show();
      result.status.textContent = "Still running. To stop it: Kernel > Interrupt Kernel.";
      return null;
    }
    result.isBusy = true;
    result.open(title, command, options);
    const isWaiting = panel.sessionContext.session?.kernel?.status === "busy";
    result.status.textContent = isWaiting ? "Runs when the kernel is free…" : "Running…";
    try {
      await panel.sessionContext.ready;
      result.output.future = execute(this.#prepare(panel), command.replace(/^%?/, "%"));
      await result.output.future.done;
      result.describePictures();
      result.status.textContent = result.output.model.length ? "" : "No output.";
    } catch (error) {
      result.status.textContent = `It did not finish: ${error.message}`;
    }
    result.isBusy = false;
    return result;
  }

  async check() {
    const { kind, next } = this.course.requireLesson();
    if (kind === "project") return this.terminal(`${ENTER_PROJECT}; labkit project check ${next}`);
    const panel = await this.#notebook();
    const note = this.adopt(panel).edited.has(panel.content.activeCell) ? NOT_RUN : "";
    return this.show("Check", "%check", { note });
  }

  hint() {
    return this.show("Hint", "%hint", { showsEnd: true });
  }

  async #confirm(label, body) {
    const { Dialog, showDialog } = this.jupyter;
    const buttons = [Dialog.cancelButton(), Dialog.warnButton({ label })];
    return (await showDialog({ title: `${label}?`, body, buttons, defaultButton: 0 })).button.accept;
  }

  async again() {
    if (!(await this.#confirm("Start again", AGAIN[this.course.requireLesson().kind]))) return;
    const result = await this.show("Start again", "%lab again");
    const banner = result?.output.node.querySelector("[data-part-cell]");
    const index = banner ? indexOfCell(result.notebook, banner.dataset.partCell) : -1;
    if (index >= 0) await goToCell(result.notebook, index + 1); // the command did the work of the part's first cell
  }

  // `%handin` needs a cell: it recognizes the saved notebook by its own output.
  async handIn() {
    const panel = await this.#notebook();
    const index = panel.content.widgets.findLastIndex(({ model }) => model.sharedModel.source.trim() === "%handin");
    await this.#runCell(panel, index < 0 ? this.#append(panel, "%handin") : index);
  }

  #append({ model }, source) {
    model.sharedModel.addCell({ cell_type: "code", source, metadata: { trusted: true } });
    return model.cells.length - 1;
  }

  async #runCell(panel, index) {
    const state = this.adopt(panel);
    const cell = panel.content.widgets[index];
    if (cell.model.executionState === "running") return;
    state.result?.close();
    goToCell(panel, index);
    await panel.sessionContext.ready;
    this.#prepare(panel);
    await this.jupyter.NotebookActions.runCells(panel.content, [cell], panel.sessionContext);
    cell.node.scrollIntoView({ block: "start" });
  }

  async newDrill(argument) {
    const { practice } = this.course.outline;
    if (this.isBuildingDrill) return;
    if (practice.has_drill && !(await this.#confirm("Start a new drill", "It replaces your current drill."))) return;
    this.isBuildingDrill = true;
    try {
      const panel = await this.open(practice);
      const index = this.#append(panel, `%lab drill ${argument}`);
      this.#append(panel, "");
      await this.#runCell(panel, index);
      panel.content.activeCellIndex = index + 1; // Shift+Enter on the drill's cell would replace the drill
      await queueSave(panel.context);
    } finally {
      this.isBuildingDrill = false;
    }
  }

  // The drill may have been started in a terminal, so the notebook need not show it.
  async currentDrill() {
    await this.resume(this.course.outline.practice);
    await this.show("Current drill", "%lab drill show");
  }

  async solution() {
    if (await this.#confirm("Show the solution", "This ends the drill."))
      await this.show("Solution", "%lab drill solution", { isLarge: true });
  }

  async endDrill() {
    if (await this.#confirm("End the drill", "Its application and its files are removed."))
      await this.show("End drill", "%lab drill stop");
  }

  review() {
    return this.app.commands.execute("labkit:review", { root: this.course.outline.root });
  }

  async page(name, { open, why }) {
    const result = await this.show(`Page of ${name}`, open);
    if (!result) return;
    const link = result.output.node.querySelector("[data-page]");
    // If the browser blocks the new tab, the link remains.
    if (link?.dataset.page === "ready") window.open(link.querySelector("a").href, "_blank", "noopener");
    else if (link?.dataset.page !== "warning" && why) {
      const click = () => this.show(`Connection to ${name}`, why, { isLarge: true });
      const button = element("button.lkp-button.lkp-primary", { click, title: why }, "Find out why");
      const cost = this.course.lesson?.kind === "drill" ? " In a drill, the diagnosis counts as a hint." : "";
      result.note.append(`The page does not answer.${cost}`, button);
      button.focus();
    }
  }

  // Opens a terminal of the lesson's lab below the lesson, and types a line into it.
  async terminal(line = this.course.lesson?.kind === "project" ? ENTER_PROJECT : "") {
    const { app, course } = this;
    const { path } = course;
    const labName = async () => (await course.request("/lab", path)).lab.name;
    if (!(await labName())) await this.startLab();
    const lab = await labName();
    const { name } = await course.send("api/terminals", "POST", { lab });
    await app.serviceManager.terminals.refreshRunning();
    const lesson = [...app.shell.widgets("main")].find((widget) => widget.context?.path === path);
    const terminal = await app.commands.execute("terminal:create-new", { name });
    // JupyterLab sets its own label when the terminal connects.
    const nameTab = () => Object.assign(terminal.content.title, { label: `Terminal (${lab})` });
    terminal.content.title.changed.connect(() => queueMicrotask(nameTab));
    nameTab();
    const sibling = this.#terminals.find((entry) => entry.terminal.isAttached)?.terminal;
    app.shell.add(terminal, "main", { ref: (sibling || lesson)?.id, mode: sibling ? "tab-after" : "split-bottom" });
    if (lesson) this.#terminals.push({ terminal, lesson });
    this.#notebooks.get(lesson)?.result?.pane.hide();
    if (!line) return;
    const { session } = terminal.content;
    await new Promise((resolve) => {
      session.messageReceived.connect((_, { type, content }) => type === "stdout" && content[0] && resolve(null));
      setTimeout(resolve, PROMPT_TIMEOUT_MS);
    });
    session.send({ type: "stdin", content: [`${line}\r`] });
  }

  // Turns the terminals of other lessons into tabs. Below this lesson, they would seem to reach its lab.
  stowTerminals(path) {
    const { shell } = this.app;
    const current = shell.currentWidget;
    const others = this.#terminals.filter(({ lesson }) => lesson.context.path !== path);
    this.#terminals = this.#terminals.filter((entry) => !others.includes(entry));
    for (const { terminal, lesson } of others) {
      const ref = lesson.isAttached ? lesson.id : current?.id;
      if (terminal.isAttached) shell.add(terminal, "main", { ref, mode: "tab-after", activate: false });
    }
  }

  // A route changes the links in the chapters' files, so open ones are saved before and reloaded after.
  async chooseRoute(name) {
    const { app, course } = this;
    const widgets = [...app.shell.widgets("main")].filter(
      ({ context }) => course.lessonAt(context?.path)?.parts || context?.path === `${course.outline.root}start.md`,
    );
    for (const { context } of widgets) if (context.model.dirty) await queueSave(context);
    this.#routeChange = course.request("/route", course.outline.root, { name });
    await this.#routeChange;
    for (const widget of widgets) {
      const index = widget.content.activeCellIndex ?? -1;
      if (!widget.context.model.dirty) await widget.context.revert();
      goToCell(widget, index);
    }
    await course.reload();
  }
}
