// The course panel's state: the course, the open lesson and its lab. course_handlers.py serves it.

/** @import { Lab, Lesson, Outline } from "./types.js" */

import { projectFolder } from "./project_drive.js";

const POLL_MS_MIN = 1000;
const POLL_MS_MAX = 6000;
const PROTOCOL = 3; // as in course_outline.py
const OUTDATED = "labkit was updated while JupyterLab ran. Start JupyterLab again, and reload this page.";
/** @type {Lesson} */
const PLAYGROUND = { kind: "playground", title: "Playground", path: "playground.ipynb" };
/** @type {Lesson} */
export const TOUR = { kind: "playground", title: "Tour", path: "tour.ipynb" };

export class Course {
  /** @type {Outline} Unset until a course is found, and nothing is drawn before that. */
  outline;
  path = ""; // the open lesson's, from the server's root
  /** @type {Lab | null} */
  lab = null;
  problem = "";
  /** @type {number | null} How far the build of the kernel's network modules is, while it runs. */
  modulesPercent = null;
  #directory = ""; // of the document that was entered last
  #isWatched = false;
  #timer = 0;
  #polls = 0;

  // `send` is the function of requests.js.
  constructor(send, onChange) {
    this.request = (route, path, body) => send(`course${route}`, path, body, "PUT");
    this.onChange = onChange;
  }

  // Changes to the nearest course around a document, such as a preview within its author's course. Outside any course,
  // the previous one stays.
  async enter(path) {
    const directory = path.slice(0, path.lastIndexOf("/") + 1);
    this.#directory = directory;
    if (this.lessonAt(path) || directory === this.outline?.root) return;
    const outline = await this.request("", directory);
    if (!outline || directory !== this.#directory) return;
    if (outline.root === this.outline?.root) {
      this.outline = { ...outline, places: this.outline.places }; // the document may be a renamed exercise
      return;
    }
    this.outline = outline;
    this.path = "";
    this.lab = null;
    this.onChange();
  }

  async reload() {
    const { root, places } = this.outline;
    const outline = await this.request("", root);
    if (!outline || root !== this.outline.root) return;
    // The root differs if a preview was deleted.
    if (outline.root === root) outline.places = places; // this page's are newer
    this.outline = outline;
    this.onChange();
  }

  get chapters() {
    return this.outline.sections.flatMap((section) => section.chapters);
  }

  // Returns the project's milestones that are steps of the learner's route.
  get milestones() {
    return this.outline.project?.milestones.filter(({ is_on_route }) => is_on_route) ?? [];
  }

  /** @returns {Lesson | undefined} */
  lessonAt(path) {
    if (!this.outline) return undefined;
    const { root, sections, project, practice, exam } = this.outline;
    const exercises = sections.flatMap((section) => section.exercises);
    const chapters = this.chapters.flatMap((chapter) => [chapter, chapter.exercise]);
    const lessons = [project, practice, exam, PLAYGROUND, TOUR, ...exercises, ...chapters];
    const name = path?.startsWith(root) && path.slice(root.length);
    lessons.push(...(project?.milestones ?? []));
    const match = lessons.find((lesson) => lesson && [lesson.path, ...(lesson.other_paths ?? [])].includes(name));
    if (!match) return undefined;
    return match.path === name ? match : { ...match, path: name, listed: match };
  }

  get lesson() {
    return this.lessonAt(this.path);
  }

  // Returns what the open lesson's files and terminals are kept under. All pages of a project share theirs.
  get workspaceKey() {
    return this.lesson?.kind === "project" ? projectFolder(this.outline) : this.path;
  }

  // Returns the lesson that an action needs. A tab may have been closed or renamed since its button was drawn.
  requireLesson(path = this.path) {
    const lesson = this.lessonAt(path);
    if (!lesson) throw new Error("No lesson is open. Choose one in the course panel.");
    return lesson;
  }

  get lastVisited() {
    const { root, places } = this.outline;
    const lessons = Object.keys(places).map((path) => this.lessonAt(root + path));
    return lessons.findLast((lesson) => lesson?.has_drill || lesson?.kind === "chapter" || lesson?.kind === "exercise");
  }

  select(path) {
    if (path === this.path) return;
    this.path = path;
    this.lab = null;
    this.onChange();
    this.refresh(0);
  }

  watch(isWatched) {
    if (isWatched === this.#isWatched) return;
    this.#isWatched = isWatched;
    if (isWatched) this.refresh(0);
    else clearTimeout(this.#timer);
  }

  // Polls after a delay, and while the course is watched, again: less often for as long as nothing changes.
  refresh(delay = 300) {
    clearTimeout(this.#timer);
    const number = ++this.#polls;
    if (!this.outline) return;
    this.#timer = setTimeout(async () => {
      const hasChanged = await this.#poll();
      if (this.#isWatched && number === this.#polls)
        this.refresh(Math.min(POLL_MS_MAX, POLL_MS_MIN + (hasChanged ? 0 : delay)));
    }, delay);
  }

  async #poll() {
    const { path } = this;
    const before = JSON.stringify([this.lab, this.problem, this.modulesPercent]);
    try {
      const state = await this.request("/lab", path || this.outline.root);
      if (!state) throw new Error("the course's directory was moved or removed");
      if (path === this.path) this.lab = state.lab;
      this.modulesPercent = state.modules_percent ?? null;
      if (state.revision !== this.outline.revision) await this.reload();
      this.problem = this.outline.protocol === PROTOCOL ? "" : OUTDATED;
    } catch (error) {
      this.lab = null;
      this.problem = `Cannot update this panel: ${error.message}. It keeps trying.`;
    }
    const hasChanged = before !== JSON.stringify([this.lab, this.problem, this.modulesPercent]);
    if (hasChanged) this.onChange();
    return hasChanged;
  }
}
