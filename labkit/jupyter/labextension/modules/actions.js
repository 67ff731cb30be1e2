// What the course panel's buttons do. Each runs a command that the learner could type, in the lesson's kernel or in a
// terminal of its lab.

/** @import { Course } from "./course.js" */
/** @import { Lesson, Part } from "./types.js" */
/** @import { Workspace } from "./workspace.js" */

import { announce, plainText, spokenResults } from "./announcer.js";
import { EXPERIMENT, isHeld, returnToStep, showDetour, wayBackIn } from "./detours.js";
import { element, isVerdict } from "./elements.js";
import { EXAM_RULES, isExamRunning, nextTask } from "./exam.js";
import { keyboardOf } from "./keyboard.js";
import { afterLayout } from "./layout.js";
import {
  cellOnScreen,
  cellsInSight,
  endLanding,
  fileInSight,
  goToCell,
  indexOfCell,
  indexOfHeading,
  keepPlace,
  landOn,
  landOnPart,
  levelInSight,
  MARKS_ARRIVED,
  partAt,
  stageInSight,
  stageOf,
} from "./place.js";
import { ProjectPages } from "./project.js";
import { driveFolder, projectFolder } from "./project_drive.js";
import { ResultPane } from "./result.js";
import { ResultInSight } from "./result_in_sight.js";
import { LOAD, panelRequest, SpareKernels } from "./spare_kernel.js";
import { isRunning } from "./workspace.js";

const PANEL_CELL = "labkit-panel"; // as in records/course/course_panel.py
const PROMPT_TIMEOUT_MS = 4000;
const SAVE_DELAY_MS = 1500;
export const INCIDENT_AGAIN = "Start the incident again"; // as in records/course/course_panel.py
const OUTDATED_BY_A_CELL = ["Check", "Start again", INCIDENT_AGAIN, EXPERIMENT];
const NOT_RUN = "The selected cell has not run since you edited it. Check judges the lab, so run it with Shift+Enter.";
const BUSY_GRACE_MS = 500;
const LEVEL_DELAY_MS = 100;
const MAX_ABORTS = 3;
const INTRODUCTIONS = {
  drill: `# Drills

Examine and repair the application with \`docker\` or \`kubectl\`, in the terminal or in the cells below it. \
Then press **Check**.`,
  exam: `# Practice exam

Solve each task in the terminal. **Next task** records your work, and opens another task. You can return to any task. \
**Finish** shows your score, and a solution of each task that you missed.`,
};
const AGAIN = {
  chapter:
    "The part that you last ran or checked starts again. Its lab and files go to the trash, and your cells stay.",
  exercise: "The exercise's lab goes to the trash, with your work on every level. Your cells and files stay.",
  drill: "Your changes are undone, and the same drill is built again.",
};
const INCIDENT_AGAIN_EFFECT =
  "This discards your repair and all your other changes to this incident, and brings back the same fault. " +
  "What you edited or added in its directory goes to the trash. Your cells, your answers and the other levels stay. " +
  "It costs no points: run your repair again afterwards.";
export const incidentAgainCommand = (name) => `%lab drill incident ${name} --again`;

// The tutor resumes a lesson only for requests that look like a learner's cell.
const execute = (kernel, code, metadata = {}) =>
  kernel.requestExecute({ code, stop_on_error: false }, false, { ...metadata, cellId: PANEL_CELL });
const sourceOf = (cell) => cell.model.sharedModel.source;
const isRightAnswer = (output) => isVerdict(output, "met");
const codeCell = (source) => ({ cell_type: "code", source, metadata: { trusted: true } });

// A step that labkit has accepted since must not go on showing that it failed, or was not run.
function replaceFailures(panel, outputs) {
  const isFailure = (output) => output.output_type === "error" || isVerdict(output, "unmet");
  for (const output of outputs.filter(({ metadata }) => metadata?.labkit?.accepted)) {
    const model = panel.content.widgets[indexOfCell(panel, output.metadata.labkit.accepted)]?.model;
    if (!model?.outputs?.toJSON().some(isFailure)) continue;
    model.outputs.clear();
    model.trusted = true;
    model.outputs.add(output);
  }
}

function inSight(panel) {
  const visible = cellsInSight(panel).map(({ model }) => model.id);
  return { labkitInSight: { selected: panel.content.activeCell?.model.id ?? "", visible } };
}

export class Actions {
  #notebooks = new WeakMap();
  #results = new WeakMap();
  #routeChange = Promise.resolve();

  /**
   * @param {Course} course
   * @param {Workspace} workspace
   * @param {(name: keyof Actions, ...args: unknown[]) => (event?: Event) => Promise<void>} act
   */
  constructor(app, course, jupyter, workspace, rendermime, act) {
    this.act = act;
    this.app = app;
    this.course = course;
    this.jupyter = jupyter;
    this.workspace = workspace;
    this.rendermime = rendermime;
    this.spareKernels = new SpareKernels(app.serviceManager.sessions);
    this.projectPages = new ProjectPages(this, {
      resultOf: (page) => this.#resultOf(page),
      confirm: (label, body) => this.#confirm(label, body),
    });
  }

  // Returns what is known about a lesson's loaded notebook. The first call restores the learner's place.
  adopt(panel) {
    if (this.#notebooks.has(panel)) return this.#notebooks.get(panel);
    const { kind } = this.course.requireLesson(panel.context.path);
    const state = { edited: new WeakSet(), sight: new ResultInSight(panel) };
    keyboardOf(panel).waitForArrival(keepPlace(panel, this.course));
    this.#notebooks.set(panel, state);
    // A style shows this in the tab, because a new label would rename the file.
    panel.title.dataset = { ...panel.title.dataset, lesson: kind };
    panel.content.node.addEventListener("input", ({ target }) => {
      if (target.closest(".jp-CodeCell .jp-InputArea")) state.edited.add(panel.content.activeCell);
    });
    // A stage's cells run the file that the learner has just edited.
    panel.content.node.addEventListener("focusin", () => {
      if (panel.content.widgets.some(stageOf)) this.workspace.saveFiles();
    });
    panel.addClass("lkp-lesson");
    panel.node.addEventListener("click", (event) => {
      const button = event.target.closest(".lk-card .lk-action[data-command]");
      if (!button) return;
      const { command } = button.dataset;
      if (wayBackIn(command)) this.act("goBack", panel, command, Boolean(button.closest(".jp-Cell")))(event);
      else this.act("runFromCard", button.textContent, command)(event);
    });
    panel.node.addEventListener("labkit:experiment", () => {
      const keepExploring = (isExploring) => Object.assign(state, { isExploring });
      if (kind !== "chapter") return;
      const shown = showDetour(panel, this.#resultOf(panel), state.isExploring, keepExploring);
      keyboardOf(panel).waitFor(shown.catch(console.warn));
    });
    if (kind === "exercise") this.#followLevel(panel, state);
    // The server decides whether the chapter can do without its kernel.
    if (kind === "chapter")
      panel.disposed.connect(() => this.course.request("/closed", panel.context.path, {}).catch(console.warn));
    panel.node.addEventListener("click", (event) => this.#followLink(panel, event), true);
    panel.sessionContext.statusChanged.connect((_, status) => {
      if (status.endsWith("restarting")) state.preparedKernel = state.kernelWithView = null;
    });
    return state;
  }

  // A lesson's link may lead to one of its cells, or on to another route.
  #followLink(panel, event) {
    const [, kind, target] = event.target.closest("a")?.hash?.match(/^#(cell-id|route)=(.+)/) ?? [];
    if (!kind) return;
    event.preventDefault();
    event.stopPropagation();
    const name = decodeURIComponent(target);
    if (kind === "route") return this.act("goOnWithRoute", name)(event);
    const part = this.course.lessonAt(panel.context.path)?.parts?.find(({ cell }) => cell === name);
    const index = part ? indexOfHeading(panel, part) : indexOfCell(panel, name);
    landOn(panel, index, part ? "start" : "center").then(() => panel.content.activate());
  }

  // The panel's buttons depend on the level on screen.
  #followLevel(panel, state) {
    const { content } = panel;
    const update = () => {
      if (panel.isDisposed) return;
      const number = levelInSight(panel, state.lastRun)?.number;
      if (number !== state.level) this.course.onChange();
      state.level = number;
    };
    const updateSoon = () => {
      clearTimeout(state.levelTimer);
      state.levelTimer = setTimeout(update, LEVEL_DELAY_MS);
    };
    content.activeCellChanged.connect(updateSoon);
    content.node.addEventListener("scroll", updateSoon, true);
    content.node.addEventListener(MARKS_ARRIVED, updateSoon);
    content.node.addEventListener("pointerdown", () => {
      state.lastRun = null;
      updateSoon();
    });
  }

  // Returns the `number` and the `incident` of the open exercise's level on screen, if there is one.
  get level() {
    const panel = this.workspace.textOf(this.course.path);
    const state = this.course.lesson?.kind === "exercise" && this.#notebooks.get(panel);
    return state ? levelInSight(panel, state.lastRun) : undefined;
  }

  // The playground is the drill's notebook only while it has a drill.
  #usesPracticeLab(panel) {
    return ["drill", "exam"].includes(this.course.lessonAt(panel.context.path)?.kind ?? "");
  }

  beforeCell(panel, cell) {
    const state = this.#notebooks.get(panel);
    if (!state) return;
    endLanding(panel);
    state.sight.beforeCell(cell);
    state.isExploring = false;
    state.edited.delete(cell);
    state.lastRun = cell;
    if (this.#usesPracticeLab(panel) && panel.sessionContext.session?.kernel) this.#prepare(panel);
    const result = this.#results.get(panel);
    if (OUTDATED_BY_A_CELL.includes(result?.title.textContent) && !result.request) result.pane.hide();
    if (this.course.lessonAt(panel.context.path)?.parts?.some((part) => part.cell === cell.model.id))
      this.#hideHint(panel);
  }

  #hideHint(panel) {
    const result = this.#results.get(panel);
    if (result?.title.textContent === "Hint" && !result.request) result.pane.hide();
  }

  #resultOf(panel) {
    if (!this.#results.has(panel)) this.#results.set(panel, new ResultPane(this.jupyter, panel, this.rendermime));
    return this.#results.get(panel);
  }

  afterCell(panel, cell) {
    const state = this.#notebooks.get(panel);
    if (!state) return;
    state.sight.afterCell(cell);
    if (cell.model.type === "code") this.#reopenView(panel);
    if (isHeld(cell)) panel.content.activeCellIndex = panel.content.widgets.indexOf(cell); // it is still the next one
    if (cell.model.outputs?.toJSON().some(isRightAnswer)) this.#hideHint(panel);
    replaceFailures(panel, cell.model.outputs?.toJSON() ?? []);
    clearTimeout(state.saveTimer);
    // Progress is recorded at once. With JupyterLab's two minutes between saves, a solved task could be blank next day.
    state.saveTimer = setTimeout(() => this.workspace.autosave(panel), SAVE_DELAY_MS);
  }

  // A chapter that a new kernel has resumed gets back the view to which its text refers.
  #reopenView(panel) {
    const state = this.#notebooks.get(panel);
    const kernel = panel.sessionContext?.session?.kernel;
    if (!state || !kernel || kernel === state.kernelWithView) return;
    if (this.course.lessonAt(panel.context.path)?.kind !== "chapter") return;
    state.kernelWithView = kernel;
    kernel.requestExecute({ code: panelRequest("reopen_view"), silent: true, stop_on_error: false });
  }

  #prepare(panel) {
    const state = this.adopt(panel);
    const kernel = panel.sessionContext.session?.kernel;
    if (!kernel) throw new Error("This notebook has no kernel. Choose one with Kernel > Change Kernel.");
    if (state.preparedKernel !== kernel)
      execute(kernel, this.#usesPracticeLab(panel) ? `${LOAD}\n%lab env practice` : LOAD);
    state.preparedKernel = kernel;
    return kernel;
  }

  /**
   * @param {Lesson} lesson
   * @param {Part} [part]
   * @param {boolean} [resumes] whether a learner who has left off within that part returns there
   */
  async open(lesson, part, resumes = false) {
    await Promise.allSettled([this.#routeChange]); // it rewrites the chapters
    const path = lesson.is_inherited ? await this.#preview(lesson) : this.course.outline.root + lesson.path;
    if (lesson.kind in INTRODUCTIONS) await this.#createNotebook(path, INTRODUCTIONS[lesson.kind]);
    this.workspace.leaveSidebar();
    const factory = path.endsWith(".md") ? "Markdown Preview" : undefined;
    const panel = await this.app.commands.execute("docmanager:open", { path, factory });
    const arrival = this.#arrive(panel, path, part, resumes);
    keyboardOf(panel)?.waitForArrival(arrival);
    await arrival;
    return panel;
  }

  async #arrive(panel, path, part, resumes) {
    await Promise.all([panel.context.ready, this.course.enter(path)]);
    const lesson = this.course.lessonAt(path); // with all its parts: the panel's rows have only those of the route
    if (!lesson) return;
    this.workspace.placeNewTabs();
    this.course.select(path);
    if (panel.sessionContext) this.adopt(panel);
    await Promise.all([part && landOnPart(panel, lesson.parts, part, resumes), this.workspace.follow()]);
  }

  // Opens a page of the project: by default that of the next milestone.
  /** @param {Lesson} [page] */
  async project(page = this.course.outline.project?.milestones[this.course.outline.project.next - 1]) {
    if (!page) return;
    await this.open(page);
    await this.#terminalBeside();
  }

  // Returns a lesson's path in the preview, which the server writes if the lesson is not there yet.
  async #preview({ kind, path }) {
    const { Notification } = this.jupyter;
    const { root } = this.course.outline;
    const progress = Notification.emit("Preparing the students' files in preview/…", "in-progress", {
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

  async #createNotebook(path, introduction) {
    const { contents } = this.app.serviceManager;
    const directory = await contents.get(this.course.outline.root);
    if (directory.content.some((file) => file.path === path)) return;
    const cells = [{ cell_type: "markdown", id: "intro", metadata: {}, source: introduction }];
    const metadata = { kernelspec: { name: "python3", display_name: "Python 3" } };
    await contents.save(path, { type: "notebook", content: { nbformat: 4, nbformat_minor: 5, metadata, cells } });
  }

  // Returns the open lesson's notebook, or the project's page.
  async #notebook(lesson = this.course.requireLesson()) {
    const panel = this.workspace.textOf(this.course.path);
    this.workspace.leaveSidebar();
    if (panel?.isVisible && panel.context.isReady) return panel;
    const opened = await this.open(lesson);
    await afterLayout(); // the caller may ask which cells are in sight
    return opened;
  }

  async focusLesson() {
    const panel = await this.#notebook();
    this.workspace.fitWindow();
    panel.content.activeCell?.node.focus({ preventScroll: true }); // out of a terminal in a cell, too
    panel.activate();
  }

  async #lab(panel) {
    return (await this.course.request("/lab", panel.context.path)).lab;
  }

  async resume(lesson, part) {
    await this.startLab(await this.open(lesson, part, true));
  }

  async startLab(notebook, firstCell) {
    const panel = notebook ?? (await this.#notebook());
    this.starting = panel.context.path;
    this.course.onChange();
    try {
      const { run } = await this.#runner(panel, true);
      if (firstCell && firstCell.model.executionState !== "running")
        await this.jupyter.NotebookActions.runCells(panel.content, [firstCell], panel.sessionContext);
      else await run("%lab status").done;
      this.#reopenView(panel);
      const lab = await this.#lab(panel);
      if (this.course.path !== panel.context.path) return;
      this.course.lab = lab;
      if (!["running", "busy"].includes(lab.state)) await this.show("The lab did not start", "%lab status");
    } catch (error) {
      if (!panel.isDisposed) throw error; // otherwise the learner has gone on to another lesson
    } finally {
      this.starting = null;
      this.course.onChange();
    }
  }

  // Returns a kernel, and a function that runs code in the lab that the panel lists. See magics/panel_lab.py.
  async #runner(panel, needsLesson, isForRow = false) {
    const paths = this.course.path === panel.context.path && this.course.lab?.paths;
    const listed = paths ? { labkitLab: { ...paths, is_for_row: isForRow } } : {};
    const { kernel, run } = await this.#kernelFor(panel, needsLesson);
    return { kernel, run: (code, metadata) => run(code, { ...metadata, ...listed }) };
  }

  // Returns the lesson's kernel, or a spare one if that is busy and the command does not need it.
  async #kernelFor(panel, needsLesson) {
    const { sessionContext } = panel;
    await sessionContext?.ready;
    const isBusy = () => !needsLesson && !this.starting && sessionContext?.session?.kernel?.status === "busy";
    if (isBusy()) await new Promise((resolve) => setTimeout(resolve, BUSY_GRACE_MS));
    const lab = (!sessionContext || isBusy()) && (await this.#lab(panel)).name;
    if (lab) return this.spareKernels.runner(panel, this.course.outline.root, lab, needsLesson ? "checks" : "buttons");
    const kernel = this.#prepare(panel);
    return { kernel, run: (code, metadata) => execute(kernel, code, metadata) };
  }

  // Runs a command, and shows it with its output below the lesson. Returns the pane, unless another command took it.
  async show(title, command, options = {}) {
    const origin = options.origin ?? this.app.shell.currentWidget;
    const panel = await this.#notebook();
    const result = this.#resultOf(panel);
    if (result.request?.command === command) {
      result.pane.show();
      return null;
    }
    const request = { command };
    const metadata = inSight(panel);
    result.request = request;
    result.output.future?.dispose();
    result.open(
      title,
      command,
      options,
      () => this.workspace.ownerOf(origin) && this.app.shell.activateById(origin.id),
    );
    result.report("Running…");
    let status = "It did not run, because a cell before it failed. Try again.";
    try {
      const { kernel, run } = await this.#runner(panel, options.needsLesson, options.isForRow);
      // A kernel drops the requests that wait behind a cell which fails.
      for (let attempt = 0; attempt < MAX_ABORTS && result.request === request; attempt++) {
        if (options.needsLesson && isRunning(panel)) result.report("A cell is running.", kernel, "Stop that cell");
        const future = run(command.replace(/^%?/, "%"), metadata);
        future.registerMessageHook(({ header }) => {
          if (header.msg_type === "execute_input") result.report("Running…", kernel);
          return true;
        });
        result.output.future = future;
        if ((await future.done).content.status.startsWith("abort")) continue;
        result.describePictures();
        status = result.output.model.length ? "" : "No output.";
        break;
      }
    } catch (error) {
      status = `It did not finish: ${error.message}`;
    }
    if (result.request !== request || panel.isDisposed) return null;
    result.request = null;
    result.report(status);
    const outputs = result.output.model.toJSON();
    // A log or a live view is too long to be read out.
    const fallback = title === "Hint" ? outputs.map(plainText) : [`${title}: finished.`];
    const results = spokenResults(outputs);
    if (!status) announce(results.length ? results : fallback);
    return result;
  }

  // Adds the stage or the level on screen to a command.
  #forPlace(command, panel) {
    if (this.course.requireLesson().kind !== "exercise") return command;
    const stage = stageInSight(panel);
    if (stage) return `${command} --stage ${stage}`;
    const level = levelInSight(panel, this.adopt(panel).lastRun);
    return level ? `${command} --level ${level.number}` : command;
  }

  async check() {
    const origin = this.app.shell.currentWidget;
    await this.workspace.saveFiles();
    if (this.course.lesson?.kind === "exam") return this.#reviewTask("Check", "check");
    if (this.projectPages.isOpen) return this.projectPages.check(origin);
    const panel = await this.#notebook();
    const note = this.adopt(panel).edited.has(panel.content.activeCell) ? NOT_RUN : "";
    const result = await this.show("Check", this.#forPlace("%check", panel), { note, origin, needsLesson: true });
    if (result) await this.#moveVerdictToCell(panel, result);
    return result;
  }

  // A step that was solved elsewhere gets its verdict and its explanation, in place of any earlier failure.
  async #moveVerdictToCell(panel, result) {
    const outputs = result.output.model.toJSON();
    replaceFailures(panel, outputs);
    const first = outputs.findIndex(({ metadata }) => metadata?.labkit?.solved);
    const index = first < 0 ? -1 : indexOfCell(panel, outputs[first].metadata.labkit.solved);
    const cell = panel.content.widgets[index];
    if (!cell?.model.outputs) return;
    cell.model.outputs.clear();
    cell.model.trusted = true;
    for (const output of outputs.slice(first)) cell.model.outputs.add(output);
    result.close();
    await goToCell(panel, index + 1); // Shift+Enter on the cell itself would run an earlier, wrong answer again
    await new Promise(requestAnimationFrame);
    cell.outputArea.node.scrollIntoView({ block: "start" });
    this.afterCell(panel, cell);
  }

  async hint() {
    const origin = this.app.shell.currentWidget;
    if (this.projectPages.isOpen) return this.projectPages.hint(origin);
    await this.workspace.saveFiles();
    return this.show("Hint", this.#forPlace("%hint", await this.#notebook()), { origin, showsEnd: true });
  }

  catchUp() {
    return this.projectPages.catchUp();
  }

  checkAll() {
    return this.projectPages.checkAll();
  }

  report() {
    return this.projectPages.report();
  }

  async #confirm(label, body) {
    const { Dialog, showDialog } = this.jupyter;
    const buttons = [Dialog.cancelButton(), Dialog.warnButton({ label })];
    return (await showDialog({ title: `${label}?`, body, buttons, defaultButton: 0 })).button.accept;
  }

  async again() {
    if (!(await this.#confirm("Start again", AGAIN[this.course.requireLesson().kind]))) return;
    await keyboardOf(await this.#notebook()).waitFor(this.#startAgain());
  }

  async #startAgain() {
    await this.workspace.saveFiles(); // so that the trash has the last version
    const result = await this.show("Start again", "%lab again", { needsLesson: true });
    const banner = result?.output.node.querySelector("[data-part-cell]");
    const index = banner ? indexOfCell(result.notebook, banner.dataset.partCell) : -1;
    if (index >= 0) await goToCell(result.notebook, index + 1); // the command did the work of the part's first cell
  }

  async incidentAgain(name) {
    if (!(await this.#confirm(INCIDENT_AGAIN, INCIDENT_AGAIN_EFFECT))) return;
    await this.workspace.saveFiles(); // so that the trash has the last version
    await this.show(INCIDENT_AGAIN, incidentAgainCommand(name), { needsLesson: true });
  }

  // It needs no confirmation, because the learner keeps their place and their answers, and the rest is in the trash.
  async goBack(panel, command, runsCell) {
    const state = this.adopt(panel);
    if (state.isGoingBack) return;
    state.isGoingBack = true;
    const keyboard = keyboardOf(panel);
    const work = async () => {
      this.#results.get(panel)?.pane.hide();
      await this.workspace.saveFiles();
      const { run } = await this.#runner(panel, true);
      const cell = await returnToStep(panel, command, run);
      if (!cell)
        keyboard.dropWaitingKeys(); // a run would replace the reason
      else if (runsCell && cell === panel.content.activeCell) keyboard.runNextCell();
    };
    try {
      await keyboard.waitFor(work());
    } finally {
      Object.assign(state, { isGoingBack: false, isExploring: false });
    }
  }

  // A card may come from someone else's notebook, so any other command is shown before it runs.
  async runFromCard(label, command) {
    const name = command.match(/^%lab drill incident ([\w-]+) --again$/)?.[1];
    if (name) await this.incidentAgain(name);
    else if (await this.#confirm(label, `This runs: ${command}`))
      await this.show(label, command, { needsLesson: true });
  }

  // `%handin` needs a cell: it recognizes the saved notebook by its own output.
  async handIn() {
    const panel = await this.#notebook();
    if (isRunning(panel)) throw new Error("A cell is still running. Wait for it or stop it, and then hand in.");
    await this.workspace.saveFiles();
    const index = panel.content.widgets.findLastIndex((cell) => sourceOf(cell).trim() === "%handin");
    await this.#runCell(panel, index < 0 ? this.#append(panel, "%handin") : index);
  }

  #append({ model }, source) {
    model.sharedModel.addCell(codeCell(source));
    return model.cells.length - 1;
  }

  async #runCell(panel, index) {
    const cell = panel.content.widgets[index];
    if (cell.model.executionState === "running") return;
    this.#results.get(panel)?.close();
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
      const index = this.#append(panel, `%lab drill ${argument}`.trim());
      this.#append(panel, "");
      await this.#runCell(panel, index);
      panel.content.activeCellIndex = index + 1; // Shift+Enter on the drill's cell would replace the drill
      await panel.context.save();
      if (this.course.path !== panel.context.path) return;
      await this.#terminalBeside();
      panel.content.widgets[index].node.scrollIntoView({ block: "start" });
    } finally {
      this.isBuildingDrill = false;
    }
  }

  // The drill may have been started in a terminal, so the notebook need not show it.
  async currentDrill() {
    await this.resume(this.course.outline.practice);
    await this.terminal();
    await this.show("Current drill", "%lab drill show", { isLarge: true });
  }

  async startExam() {
    const { exam } = this.course.outline;
    const replaces = exam.attempt ? " The tasks of your last exam are removed, with your work on them." : "";
    if (!(await this.#confirm("Start the exam", EXAM_RULES + replaces))) return;
    if (await this.#runExamCommand(exam.attempt ? "start --replace" : "start")) await this.examTask(1);
  }

  async examTask(number = nextTask(this.course.outline.exam)) {
    await this.#runExamCommand(`task ${number}`);
    if (this.course.lesson?.kind === "exam") await this.#terminalBeside();
  }

  async submitTask() {
    await this.workspace.saveFiles();
    await this.show("Submit", "%lab exam submit", { needsLesson: true });
  }

  async finishExam() {
    if (!(await this.#confirm("Finish the exam", "This stops the clock, and shows your score."))) return;
    await this.#runExamCommand("finish");
  }

  // After the exam, `verb` is `check` or `solution`.
  #reviewTask(title, verb) {
    const command = `%lab exam ${verb} ${this.course.outline.exam.attempt?.open}`;
    return this.show(title, command, { needsLesson: true });
  }

  // Runs a command at the end of the exam's notebook, and returns whether the exam's clock runs afterwards.
  async #runExamCommand(words) {
    const panel = await this.open(this.course.outline.exam);
    if (isRunning(panel)) throw new Error("A cell is still running. Wait for it or stop it, and then try again.");
    await this.workspace.saveFiles();
    if (!sourceOf(panel.content.widgets.at(-1))) panel.model.sharedModel.deleteCell(panel.model.cells.length - 1);
    const index = this.#append(panel, `%lab exam ${words}`);
    this.#append(panel, "");
    await this.#runCell(panel, index);
    await landOn(panel, index);
    await this.course.reload();
    return isExamRunning(this.course.outline.exam);
  }

  async solution() {
    if (this.course.lesson?.kind === "exam") return this.#reviewTask("Solution", "solution");
    if (this.projectPages.isOpen) await this.projectPages.solution();
    else if (await this.#confirm("Show the solution", "This ends the drill."))
      await this.show("Solution", "%lab drill solution", { isLarge: true, needsLesson: true });
  }

  async endDrill() {
    if (await this.#confirm("End the drill", "Its application and its files are removed."))
      await this.show("End drill", "%lab drill stop", { needsLesson: true });
  }

  review() {
    this.workspace.leaveSidebar();
    return this.app.commands.execute("labkit:review", { root: this.course.outline.root });
  }

  async page(name, { open, why }) {
    const result = await this.show(`Page of ${name}`, open, { isForRow: true });
    if (!result) return;
    const link = result.output.node.querySelector("[data-page]");
    // If the browser blocks the new tab, the link remains.
    if (link?.dataset.page === "ready") window.open(link.querySelector("a").href, "_blank", "noopener");
    else if (link?.dataset.page !== "warning" && why) {
      const click = () => this.show(`Connection to ${name}`, why, { isLarge: true, isForRow: true });
      const button = element("button.lkp-button.lkp-primary", { click, title: why }, "Find out why");
      const cost = this.course.lesson?.kind === "drill" ? " In a drill, the diagnosis counts as a hint." : "";
      result.note.append(`The page does not answer.${cost}`, button);
      button.focus();
    }
  }

  // Returns the lesson's lab. A chapter's first cell runs if it has not, because it creates the chapter's directory.
  async #begunLab(panel) {
    await this.workspace.follow();
    if (this.projectPages.isOpen) await this.projectPages.begin();
    const lab = await this.#lab(panel);
    if (lab.state === "unknown") throw new Error(`Cannot read the lab: ${lab.message}`);
    if (lab.name && lab.has_begun) return lab;
    const { parts } = this.course.requireLesson();
    const { widgets } = panel.content;
    const part = parts && partAt(panel, parts, widgets.indexOf(cellOnScreen(panel)));
    await this.startLab(panel, part && widgets[indexOfCell(panel, part.cell)]);
    return this.#lab(panel);
  }

  // Opens a file of the lesson: by default the one that the task in sight writes, or else one that the learner names.
  async editor(file) {
    const panel = await this.#notebook();
    const written = file === undefined ? fileInSight(panel) : null;
    const { directory, files, task } = await this.#begunLab(panel);
    const project = this.projectPages.isOpen ? this.course.outline.project : null;
    if (project?.is_gone) throw new Error(`Your project is no longer in ${project.folder}.`);
    const { root } = this.course.outline;
    const folder = project ? projectFolder(this.course.outline) : root + directory;
    let name = file ?? written?.name;
    if (!name) {
      const label = task
        ? "One of this task's files, or the name of a new or an existing file in the course"
        : `The name of a new or an existing file in ${project?.folder ?? (directory || "the course")}`;
      const options = { title: "Open a file", label, items: ["", ...Object.keys(files)], editable: true };
      name = (await this.jupyter.InputDialog.getItem({ ...options, okLabel: "Open" })).value?.trim();
    }
    if (!name) return;
    // A task prints its files' whole paths. Any other file belongs where the terminal is.
    const given = task && Object.keys(files).find((other) => [other, `${task.folder}/${other}`].includes(name));
    if (given) return void (await this.workspace.existingEditor(driveFolder(root, task.key) + given));
    if ((project ? /^\/|(^|\/)\.\.(\/|$)/ : /^\/|(^|\/)\.[^/]/).test(name))
      throw new Error(`JupyterLab cannot open ${name}: it is hidden, or outside the lesson. Use the terminal for it.`);
    await this.workspace.editor(folder + name.replace(/^\.\//, ""), written?.content);
  }

  // In a narrow window, the terminal would cover a text that the learner has not read yet.
  async #terminalBeside() {
    await this.terminal();
    if (this.course.lesson) await this.#notebook();
  }

  // Shows the lesson's terminal, or types a line into a further one.
  async terminal(line = "") {
    // Without a request or a change of tabs first: what the learner types meanwhile would be the notebook's shortcuts.
    const known = this.course.lab;
    if (!line && known?.has_begun && this.workspace.hasTerminal(known.terminal)) {
      await this.workspace.terminal(known.terminal);
      return;
    }
    const panel = await this.#notebook();
    const lab = await this.#begunLab(panel);
    if (!lab.name || this.course.path !== panel.context.path) return;
    const terminal = await this.workspace.terminal(line ? `${lab.terminal}__${Date.now()}` : lab.terminal);
    if (!line) return;
    const { session } = terminal.content;
    await new Promise((resolve) => {
      session.messageReceived.connect((_, { type, content }) => type === "stdout" && content[0] && resolve(null));
      setTimeout(resolve, PROMPT_TIMEOUT_MS);
    });
    session.send({ type: "stdin", content: [`${line}\r`] });
  }

  async goOnWithRoute(name) {
    await this.chooseRoute(name);
    const chapter = this.course.chapters.find(({ parts }) => parts.some((part) => part.is_next));
    if (!chapter) return; // that route is finished too, which the panel shows
    const index = chapter.parts.findIndex((part) => part.is_next);
    await this.open(chapter, chapter.parts[index], true);
  }

  // A route changes the links in the chapters' files, so open ones are saved before and reloaded after.
  async chooseRoute(name) {
    const { app, course } = this;
    const widgets = [...app.shell.widgets("main")].filter(
      ({ context }) => course.lessonAt(context?.path)?.parts || context?.path === `${course.outline.root}start.md`,
    );
    for (const { context } of widgets) if (context.model.dirty) await context.save();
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
