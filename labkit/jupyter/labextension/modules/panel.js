// The course panel in JupyterLab's left sidebar. Nothing is added to the page until a course is found.

import { Actions } from "./actions.js";
import { Course } from "./course.js";
import { diskSection } from "./disk.js";
import { loadStyles } from "./elements.js";
import { msUntilNextMinute } from "./exam.js";
import { drawLessonBar } from "./lesson_bar.js";
import { BUTTONS, isAvailable, PanelView } from "./panel_view.js";
import { addProjectDrive } from "./project_drive.js";
import { connect } from "./requests.js";
import { Workspace } from "./workspace.js";

const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24" width="16">
<path class="jp-icon3" fill="#616161" d="M12 3.5 0.5 9 12 14.5 21 10.2V17h2V9zM5 13.3V17q7 6 14 0v-3.7l-7 3.4z"/></svg>`;
const CHAPTER_LINK = /([^/]+\.ipynb)(?:\?[^#]*)?#cell-id=(.+)/;
const PACKAGES = [
  "application",
  "apputils",
  "notebook",
  "outputarea",
  "rendermime",
  "services",
  "statedb",
  "ui-components",
];

class CoursePanel {
  constructor(app, jupyter, { palette, request, rendermime, database }) {
    this.app = app;
    this.jupyter = jupyter;
    this.palette = palette;
    this.widget = new jupyter.Widget();
    this.bar = new jupyter.Widget();
    this.course = new Course(request, () => this.#draw());
    this.workspace = new Workspace(app, this.course, database);
    this.actions = new Actions(app, this.course, jupyter, this.workspace, rendermime, this.act.bind(this));
    this.followedRename = Promise.resolve();
  }

  act(name, ...args) {
    return async (event) => {
      if (event?.detail > 1) return; // the second click of a double click
      try {
        await this.followedRename; // until then, the open lesson has its old path
        await this.actions[name](...args);
      } catch (error) {
        this.jupyter.showErrorMessage("The course panel could not do that", error);
      }
      this.course.refresh();
    };
  }

  #draw() {
    if (!this.view) this.#install();
    this.actions.projectPages.follow();
    this.view?.draw();
    this.#drawBar();
    this.workspace.reloadFiles().catch(console.warn);
    clearTimeout(this.clock);
    const { exam } = this.course.outline; // an outdated server sends none
    const delay = exam && msUntilNextMinute(exam);
    if (delay) this.clock = setTimeout(() => this.#draw(), delay);
  }

  #drawBar() {
    const { bar, course, widget, workspace } = this;
    bar.setHidden(widget.isVisible || !course.lesson);
    const notebook = workspace.textOf(course.path);
    drawLessonBar(bar.node, course, notebook, this.actions.level, this.act.bind(this), (name) => this.#focus(name));
  }

  // An open editor also needs the polls, to show what the terminal does to its file.
  #watch() {
    this.course.watch((this.widget.isVisible || this.workspace.isOpen) && !document.hidden);
  }

  #focus(section) {
    this.app.shell.activateById(this.widget.id);
    if (section) this.view?.showSection(section);
    else this.widget.node.querySelector("button:enabled")?.focus();
  }

  #install() {
    const { app, bar, course, jupyter, widget } = this;
    widget.id = "labkit-course";
    widget.addClass("lkp-panel");
    widget.title.caption = "Course (Alt+Shift+L)";
    widget.title.icon = new jupyter.LabIcon({ name: "labkit:course", svgstr: ICON });
    Object.assign(widget.node, { role: "region", ariaLabel: "Course", tabIndex: -1 });
    this.view = new PanelView(widget.node, course, this.actions, this.act.bind(this));
    widget.node.querySelector(".lkp-sections").append(diskSection(jupyter));
    const followVisibility = () => {
      this.#watch();
      this.#drawBar();
    };
    widget.onAfterShow = widget.onAfterHide = followVisibility;
    document.addEventListener("visibilitychange", followVisibility);
    app.shell.addClass("lkp-has-course");
    app.shell.add(widget, "left", { rank: 50 });
    app.restored.then(() => app.shell.mode === "multiple-document" && app.shell.activateById(widget.id));

    bar.id = "labkit-lesson-bar";
    bar.addClass("lkp-bar");
    Object.assign(bar.node, { role: "group", ariaLabel: "Lesson" });
    app.shell.add(bar, "top", { rank: 1000 });

    widget.node.addEventListener("keydown", ({ key }) => {
      if (key !== "Escape") return;
      this.workspace.fitWindow();
      app.shell.currentWidget?.activate();
    });
    document.addEventListener("keydown", (event) => this.#onTerminalKey(event), true);

    app.shell.node.addEventListener("click", (event) => this.#followRouteLink(event), true);
    app.shell.node.addEventListener("click", (event) => this.#followChapterLink(event), true);

    this.#addCommand("course", "L", { label: "Show the Course Panel", execute: () => this.#focus() });
    const hasLesson = () => Boolean(course.lesson);
    this.#addCommand("lesson", "N", {
      label: "Go to the Lesson",
      isEnabled: hasLesson,
      execute: this.act("focusLesson"),
    });
    for (const entry of BUTTONS) {
      const isEnabled = () => isAvailable(entry, course.lesson);
      this.#addCommand(entry.action, entry.key, { label: entry.label, isEnabled, execute: this.act(entry.action) });
    }
  }

  // The start page offers each route as a link.
  #followRouteLink(event) {
    const name = event.target.closest(".jp-MarkdownViewer a")?.hash?.match(/^#route=(.+)/)?.[1];
    if (!name) return;
    event.preventDefault();
    event.stopPropagation();
    this.act("chooseRoute", decodeURIComponent(name))(event);
  }

  // JupyterLab would open the chapter, but scroll to the part only once, and to its code instead of its heading.
  #followChapterLink(event) {
    const link = event.target.closest(".jp-RenderedHTMLCommon a[href]");
    const [, name, cell] = link?.getAttribute("href").match(CHAPTER_LINK) ?? [];
    if (!name || link.origin !== location.origin) return;
    const chapter = this.course.chapters.find(({ path }) => path.endsWith(`/${decodeURIComponent(name)}`));
    const part = chapter?.parts.find((candidate) => candidate.cell === cell);
    if (!part) return;
    event.preventDefault();
    event.stopPropagation();
    this.act("open", chapter, part, true)(event);
  }

  // A terminal would send these keys to its shell before JupyterLab sees them.
  #onTerminalKey(event) {
    if (!event.altKey || !event.target.closest?.(".jp-Terminal")) return;
    const { commands } = this.app;
    const keystroke = this.jupyter.CommandRegistry.keystrokeForKeydownEvent(event);
    const binding = commands.keyBindings.find(
      ({ command, keys }) => command.startsWith("labkit:") && keys[0] === keystroke,
    );
    if (!binding || !commands.isEnabled(binding.command)) return;
    event.preventDefault();
    event.stopPropagation();
    commands.execute(binding.command);
  }

  #addCommand(name, key, options) {
    const command = `labkit:${name}`;
    this.app.commands.addCommand(command, options);
    this.palette?.addItem({ command, category: "Course" });
    if (key) this.app.commands.addKeyBinding({ command, keys: [`Alt Shift ${key}`], selector: "body" });
  }

  async find(path) {
    try {
      await this.course.enter(path);
    } catch (error) {
      const isCourseError = [400, 503].includes(error.status);
      if (isCourseError) this.jupyter.Notification.warning(`Cannot show the course: ${error.message}`);
    }
  }

  // A terminal or a file that is opened beside a lesson leaves that lesson selected.
  async followCurrentWidget() {
    const { shell } = this.app;
    this.workspace.placeNewTabs();
    const currentPath = () => this.workspace.ownerOf(shell.currentWidget) ?? shell.currentWidget?.context?.path;
    await this.find(currentPath() ?? this.course.outline?.root ?? "");
    const { course } = this;
    if (!course.outline) return;
    const path = this.workspace.textOf(currentPath())?.context?.path;
    const lessons = [...shell.widgets("main")].filter((widget) => course.lessonAt(widget.context?.path));
    for (const widget of lessons)
      if (widget instanceof this.jupyter.NotebookPanel && widget.context.isReady) this.actions.adopt(widget);
    if (course.lessonAt(path)) course.select(path);
    else if (path === `${course.outline.root}start.md` || path?.endsWith(".ipynb")) course.select("");
    else if (shell.currentWidget?.id === "labkit-review")
      course.select(""); // it has a Check button of its own
    else if (!lessons.some((widget) => widget.context.path === course.path))
      course.select(lessons.find((widget) => widget.isVisible)?.context.path ?? "");
    await this.workspace.follow();
    this.#watch();
  }
}

export async function makePlugin(loadShared) {
  await loadStyles("panel");
  const packages = [...PACKAGES.map((name) => `@jupyterlab/${name}`), "@lumino/commands", "@lumino/widgets"];
  const jupyter = Object.assign({}, ...(await Promise.all(packages.map(loadShared))));
  const request = await connect(loadShared);
  return {
    id: "labkit:panel",
    autoStart: true,
    requires: [jupyter.INotebookTracker, jupyter.IRenderMimeRegistry],
    optional: [jupyter.ILabShell, jupyter.ICommandPalette, jupyter.IStateDB],
    activate(app, tracker, rendermime, shell, palette, database) {
      if (!shell) return; // Jupyter Notebook has no sidebar
      addProjectDrive(app.serviceManager.contents, jupyter);
      const panel = new CoursePanel(app, jupyter, { palette, request, rendermime, database });
      const { course, actions, workspace } = panel;
      const started = Promise.all([panel.find(""), app.restored.then(() => workspace.load())]);
      const follow = () => started.then(() => panel.followCurrentWidget());
      shell.currentChanged.connect((_, { oldValue, newValue }) => {
        // The next command, in the terminal or a cell, reads the file.
        if (workspace.ownerOf(oldValue)) workspace.autosave(oldValue);
        if (workspace.ownerOf(newValue)) workspace.reloadFiles().catch(console.warn);
        follow();
      });
      app.restored.then(follow).then(() => workspace.fitWindow());
      shell.node.addEventListener("labkit:dock", () => started.then(() => workspace.fitWindow()));
      tracker.widgetAdded.connect((_, notebook) => {
        notebook.context.ready.then(follow);
        notebook.disposed.connect(follow);
        let { path } = notebook.context;
        notebook.context.pathChanged.connect((_, renamed) => {
          workspace.rename(path, renamed);
          path = renamed;
          panel.followedRename = Promise.resolve(course.outline && course.reload())
            .then(follow)
            .catch(console.warn);
        });
      });
      const { executionScheduled, executed } = jupyter.NotebookActions;
      executionScheduled.connect((_, { notebook, cell }) => {
        actions.beforeCell(notebook.parent, cell);
        panel.view?.revealLab();
      });
      executed.connect((_, { notebook, cell }) => {
        actions.afterCell(notebook.parent, cell);
        course.refresh();
      });
      document.addEventListener("keyup", ({ key, target }) => {
        if (key === "Enter" && target instanceof Element && target.closest(".jp-Terminal")) course.refresh();
      });
    },
  };
}
