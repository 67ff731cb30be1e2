// The course panel's state: the course, the open lesson and its lab. course_handlers.py serves it.

const POLL_MS_MIN = 1000;
const POLL_MS_MAX = 6000;
export const PLAYGROUND = { kind: "playground", title: "Playground", path: "playground.ipynb" };

export class Course {
  outline = null;
  path = ""; // the open lesson's, from the server's root
  lab = null;
  problem = "";
  #isWatched = false;
  #timer = 0;
  #polls = 0;

  constructor(connection, settings, onChange) {
    Object.assign(this, { connection, settings, onChange });
  }

  async send(route, method = "GET", body = undefined) {
    const init = { method, body: JSON.stringify(body), keepalive: method === "PUT" };
    const response = await this.connection.makeRequest(this.settings.baseUrl + route, init, this.settings);
    if (!response.ok) throw await this.connection.ResponseError.create(response);
    return response.json();
  }

  request(route, path, body = undefined) {
    return this.send(`labkit/api/course${route}?path=${encodeURIComponent(path)}`, body ? "PUT" : "GET", body);
  }

  // Loads the course around a path. Outside any course, the previous one stays.
  async load(path = this.outline.root) {
    const outline = await this.request("", path);
    if (!outline) return;
    if (outline.root === this.outline?.root) outline.places = this.outline.places; // this page's are newer
    this.outline = outline;
    this.onChange();
  }

  get chapters() {
    return this.outline.sections.flatMap((section) => section.chapters);
  }

  lessonAt(path) {
    if (!this.outline) return undefined;
    const { root, sections, project, practice } = this.outline;
    const lessons = [project, practice, PLAYGROUND, ...sections.flatMap((section) => section.exercises)];
    for (const chapter of this.chapters) lessons.push(chapter, chapter.exercise);
    // An update puts an exercise's new edition beside the one that the learner has begun.
    const original = path?.replace(/\.new\.ipynb$/, ".ipynb");
    const match = lessons.find((lesson) => lesson && root + lesson.path === original);
    return match && original !== path ? { ...match, path: path.slice(root.length), listed: match } : match;
  }

  get lesson() {
    return this.lessonAt(this.path);
  }

  get lastVisited() {
    const { root, places } = this.outline;
    const lessons = Object.keys(places).map((path) => this.lessonAt(root + path));
    return lessons.findLast((lesson) => lesson?.has_drill || ["chapter", "exercise"].includes(lesson?.kind));
  }

  select(path) {
    if (path === this.path) return;
    this.path = path;
    this.lab = null;
    this.onChange();
    this.refresh(0);
  }

  watch(isWatched) {
    this.#isWatched = isWatched;
    this.refresh(0);
  }

  // Polls after a delay, and then less often for as long as nothing changes.
  refresh(delay = 300) {
    clearTimeout(this.#timer);
    const number = ++this.#polls;
    if (!this.#isWatched) return;
    this.#timer = setTimeout(async () => {
      const hasChanged = await this.#poll();
      if (number === this.#polls) this.refresh(Math.min(POLL_MS_MAX, POLL_MS_MIN + (hasChanged ? 0 : delay)));
    }, delay);
  }

  async #poll() {
    const { path } = this;
    const before = JSON.stringify([this.lab, this.problem]);
    try {
      const state = await this.request("/lab", path || this.outline.root);
      if (!state) throw new Error("the course's directory was moved or removed");
      if (path === this.path) this.lab = state.lab;
      if (state.revision !== this.outline.revision) await this.load();
      this.problem = "";
    } catch (error) {
      this.lab = null;
      this.problem = `Cannot update this panel: ${error.message}. It keeps trying.`;
    }
    const hasChanged = before !== JSON.stringify([this.lab, this.problem]);
    if (hasChanged) this.onChange();
    return hasChanged;
  }
}
