// A lesson's workspace in JupyterLab's own dock: its text on the left, and its files above its terminal on the right.
// In a narrow window they are tabs of one area. A tab is placed only when it appears and when the window changes
// between the two, so the learner can drag it anywhere.

/** @import { Course } from "./course.js" */

import { hasRoomForSidebar, isNarrow, onColumnsChanged, Sidebar, sharesTabBar, widenForTerminal } from "./layout.js";
import { landOn } from "./place.js";
import { isProjectFile, projectFolder } from "./project_drive.js";
import { waitForSaves } from "./save_queue.js";

const STATE = "labkit:workspaces";
const RESTORED_TERMINAL = /^lesson_(?!.*__\d+$)/; // lesson_terminals.py knows its lab also after a restart

const isEditor = (widget) => Boolean(widget.content?.hasClass?.("jp-FileEditor"));
const isTerminal = (widget) => Boolean(widget.content?.hasClass?.("jp-Terminal"));
const isDock = (widget) => widget.hasClass("lk-dock");
const nameOf = (widget) => (isTerminal(widget) ? widget.content.session.name : widget.context.path);
export const isRunning = ({ content }) => content.widgets?.some(({ model }) => model.executionState === "running");

export class Workspace {
  #path = ""; // of the lesson that owns the right side
  #key = ""; // under which the right side is stored
  #members = new Set();
  #kept = new Set();
  #opening = new Map();
  #placed = new WeakSet();
  /** @type {Record<string, { files: string[], terminals: string[] }>} */
  #stored = {};
  #queue = Promise.resolve();
  #isSwitching = false;
  #isTabbed = false;

  /** @param {Course} course */
  constructor(app, course, database) {
    this.app = app;
    this.course = course;
    this.database = database;
    this.sidebar = new Sidebar(app.shell);
  }

  // Takes over the tabs that JupyterLab has restored.
  async load() {
    const { path = "", key = path, lessons = {}, isTabbed = false } = (await this.database?.fetch(STATE)) ?? {};
    this.#path = path;
    this.#key = key;
    this.#stored = lessons;
    this.#isTabbed = isTabbed;
    const names = Object.values(lessons[key] ?? {}).flat();
    for (const widget of this.#widgets) {
      if (!isEditor(widget) && !isTerminal(widget)) continue;
      this.#placed.add(widget);
      if (names.includes(nameOf(widget))) this.#join(widget);
    }
    for (const entry of Object.values(this.#stored))
      entry.terminals = entry.terminals.filter((name) => RESTORED_TERMINAL.test(name));
    onColumnsChanged(() => this.fitWindow());
  }

  get isOpen() {
    return this.#members.size > 0;
  }

  fitWindow() {
    const { shell } = this.app;
    const text = this.textOf(this.#path);
    if (shell.mode !== "multiple-document") return;
    this.#fitSidebar();
    if (this.#isTabbed === isNarrow()) return;
    this.#isTabbed = isNarrow();
    this.#store();
    if (!text || !this.isOpen) return;
    const current = shell.currentWidget ?? text;
    for (const widget of this.#members) this.#placeMember(widget, text);
    shell.activateById(current.id);
  }

  #fitSidebar() {
    const isSplit = this.isOpen || this.#widgets.some(isDock);
    const needsRoom = isNarrow() ? this.course.path : isSplit && !hasRoomForSidebar();
    if (needsRoom) this.sidebar.fold();
    else if (!isNarrow()) this.sidebar.unfold();
  }

  // In a narrow window, the sidebar is a menu: it closes when it has opened something.
  leaveSidebar() {
    if (isNarrow()) this.sidebar.fold();
  }

  get #widgets() {
    return [...this.app.shell.widgets("main")];
  }

  textOf(path) {
    return this.#widgets.find((widget) => path && widget.context?.path === path && !isEditor(widget));
  }

  // Returns the lesson to whose right side a tab belongs.
  ownerOf(widget) {
    return this.#members.has(widget) ? this.#path : undefined;
  }

  placeNewTabs() {
    const { shell } = this.app;
    const text = this.textOf(this.#path);
    for (const widget of this.#widgets) {
      if (this.#placed.has(widget)) continue;
      this.#placed.add(widget);
      if (!text || widget === text) continue;
      const isMember = isEditor(widget) || isTerminal(widget);
      if (isMember) {
        if (this.course.path !== this.#path) continue;
        this.#join(widget);
        this.#store();
      }
      if (shell.mode !== "multiple-document") continue;
      if (isMember) {
        this.#placeMember(widget, text);
        shell.activateById(widget.id);
      } else if (!isDock(widget) && [...this.#members].some((member) => sharesTabBar(widget, member))) {
        shell.add(widget, "main", { ref: text.id, mode: "tab-after" });
      }
    }
  }

  #placeMember(widget, text) {
    const position = this.#positionFor(widget, text);
    this.app.shell.add(widget, "main", { ...position, activate: false });
    text.parent.selectWidget(text);
    if (position.mode !== "split-right") return;
    this.#fitSidebar();
    widenForTerminal(widget);
  }

  #positionFor(widget, text) {
    if (isNarrow()) return { ref: text.id, mode: "tab-after" };
    const isBeside = (other) => other !== widget && !sharesTabBar(other, text);
    const members = [...this.#members].filter(isBeside);
    const sibling = members.findLast((member) => isEditor(member) === isEditor(widget));
    if (sibling) return { ref: sibling.id, mode: "tab-after" };
    const neighbour = members[0] ?? this.#widgets.filter(isDock).find(isBeside);
    if (neighbour) return { ref: neighbour.id, mode: isEditor(widget) ? "split-top" : "split-bottom" };
    return { ref: text.id, mode: "split-right" };
  }

  #join(widget) {
    this.#members.add(widget);
    widget.addClass("lkp-beside");
    this.app.shell.addClass("lkp-has-workspace");
    widget.disposed.connect(() => {
      const isBeside = (other) => other !== widget && other.hasClass("lkp-beside");
      this.app.shell.toggleClass("lkp-has-workspace", this.#widgets.some(isBeside));
      if (!this.#members.delete(widget)) return;
      this.#store();
      if (!this.isOpen) this.#fitSidebar();
    });
    widget.context?.pathChanged.connect(() => this.#store());
    const lab = isTerminal(widget) && nameOf(widget).match(/^lesson_(.*?)(_[0-9a-f]{8})?(__\d+)?$/)?.[1];
    if (!lab) return;
    // JupyterLab sets its own label when the terminal connects.
    const nameTab = () => Object.assign(widget.content.title, { label: `Terminal (${lab.replaceAll("_", "-")})` });
    widget.content.title.changed.connect(() => queueMicrotask(nameTab));
    nameTab();
  }

  #store() {
    if (this.#isSwitching) return;
    const names = (test) => [...this.#members].filter(test).map(nameOf);
    if (this.#path) this.#stored[this.#key] = { files: names(isEditor), terminals: names(isTerminal) };
    this.database
      ?.save(STATE, { path: this.#path, key: this.#key, lessons: this.#stored, isTabbed: this.#isTabbed })
      .catch(console.warn);
  }

  rename(previous, path) {
    if (this.#path !== previous) return;
    this.#path = this.#key = path;
    this.#store();
  }

  // Gives the dock to the selected lesson. Other pages, such as the review, leave it to the previous one.
  follow() {
    this.#queue = this.#queue.then(() => this.#switch()).catch(console.warn);
    return this.#queue;
  }

  async #switch() {
    const { path, workspaceKey: key } = this.course;
    if ((path === this.#path && key === this.#key) || (!path && this.textOf(this.#path))) return;
    const isOtherLesson = ({ context }) =>
      path && context?.path !== path && (this.course.lessonAt(context?.path)?.kind ?? "playground") !== "playground";
    // When the project changes, a terminal may still show what `labkit project start` has said.
    const stays = (member) => key === this.#key || (path === this.#path && isTerminal(member));
    const members = [...this.#members].filter((member) => !stays(member));
    const leaving = new Set([...members, ...this.#widgets.filter(isOtherLesson)]);
    const stored = key === this.#key ? undefined : this.#stored[key];
    this.#isSwitching = true;
    for (const member of members) this.#members.delete(member);
    this.#path = path;
    this.#key = key;
    try {
      for (const widget of leaving) await this.#putAway(widget, this.textOf(path));
      if (stored) await this.#reopen(stored);
    } finally {
      this.#isSwitching = false;
      this.#fitSidebar();
      this.#store();
    }
  }

  // Keeps a lesson's tab open until `work` has ended, and returns its result.
  async keepDuring(path, work) {
    const entry = { path };
    this.#kept.add(entry);
    return work.finally(() => this.#kept.delete(entry));
  }

  // Its shell or a needed kernel stays. A tab that would lose something goes behind the new lesson instead.
  async #putAway(widget, text) {
    await this.autosave(widget);
    await waitForSaves(widget.context);
    if (widget.isDisposed || widget === this.textOf(this.course.path)) return;
    const endsShell = isTerminal(widget) && widget.content.getOption("shutdownOnClose");
    const isBusy = isRunning(widget) || [...this.#kept].some(({ path }) => path === widget.context?.path);
    if (!endsShell && !widget.context?.model.dirty && !isBusy) widget.close();
    else if (text) this.app.shell.add(widget, "main", { ref: text.id, mode: "tab-after", activate: false });
  }

  async #reopen({ files, terminals }) {
    const running = [...this.app.serviceManager.terminals.running()].map(({ name }) => name);
    for (const name of terminals) if (RESTORED_TERMINAL.test(name) || running.includes(name)) await this.terminal(name);
    for (const path of files) if (await this.#fileModel(path)) await this.editor(path);
    const text = this.textOf(this.#path);
    if (!text || !this.isOpen || this.course.path !== this.#path) return;
    this.app.shell.activateById(text.id);
    landOn(text, text.content.activeCellIndex ?? -1);
  }

  async #fileModel(path) {
    try {
      return await this.app.serviceManager.contents.get(path, { content: false });
    } catch (error) {
      if (error.response?.status === 404) return null;
      throw error;
    }
  }

  async #open(test, name, command, args) {
    const existing = this.#widgets.find((widget) => test(widget) && nameOf(widget) === name);
    // A button may be pressed while the same terminal is still opening.
    const opening = existing ?? this.#opening.get(name) ?? this.app.commands.execute(command, args);
    this.#opening.set(name, opening);
    const widget = await Promise.resolve(opening).finally(() => this.#opening.delete(name));
    if (!this.#members.has(widget)) this.#placed.delete(widget);
    this.placeNewTabs();
    this.#fitSidebar();
    this.app.shell.activateById(widget.id);
    return widget;
  }

  hasTerminal(name) {
    return [...this.#members].some((widget) => isTerminal(widget) && nameOf(widget) === name);
  }

  terminal(name) {
    return this.#open(isTerminal, name, "terminal:create-new", { name, cwd: this.course.outline.root });
  }

  // Opens a file, and creates it with `content` and its directories if it is missing.
  async editor(path, content = "") {
    await this.#create(path, { type: "file", format: "text", content });
    return this.#open(isEditor, path, "docmanager:open", { path, factory: "Editor" });
  }

  async existingEditor(path) {
    if (!(await this.#fileModel(path))) throw new Error(`There is no file ${path.split("/").at(-1)} any more.`);
    return this.editor(path);
  }

  async #create(path, model) {
    if (await this.#fileModel(path)) return;
    const needsParent = path.includes("/") && !isProjectFile(path); // the project's drive creates it
    if (needsParent) await this.#create(path.slice(0, path.lastIndexOf("/")), { type: "directory" });
    await this.app.serviceManager.contents.save(path, model);
  }

  async autosave(widget) {
    const { isDisposed, context } = widget;
    if (isDisposed || !context?.model.dirty || !this.app.commands.isToggled("docmanager:toggle-autosave")) return;
    // `%handin` saves too.
    if (!isRunning(widget) && context.contentsModel?.writable) await context.save().catch(console.warn);
  }

  async saveFiles() {
    const { outline } = this.course;
    for (const widget of this.#widgets.filter(isEditor)) {
      const { path, model } = widget.context;
      const isOfCourse = isProjectFile(path)
        ? path.startsWith(projectFolder(outline)) || this.#members.has(widget)
        : path.startsWith(outline.root);
      if (model.dirty && isOfCourse) await widget.context.save();
    }
  }

  // Shows what a cell or the terminal has done to an open file. Otherwise, the next save would ask to overwrite it.
  async reloadFiles() {
    for (const widget of [...this.#members].filter(isEditor)) {
      const { context } = widget;
      const model = await this.#fileModel(context.path);
      if (widget.isDisposed || !context.isReady || context.model.dirty) continue;
      if (!model) widget.close();
      else if (model.last_modified > context.contentsModel.last_modified) await context.revert();
    }
  }
}
