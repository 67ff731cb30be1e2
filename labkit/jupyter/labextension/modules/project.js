// The project's pages: what their buttons do, and how they follow the current project. The open page says which
// milestone a button is for, and the server which folder.

/** @import { Actions } from "./actions.js" */
/** @import { Milestone } from "./types.js" */

import { projectFolder } from "./project_drive.js";
import { REPORT_ID, showReport } from "./project_report.js";

const CHAPTER_LINK = /(?:^|\/)(notebooks\/\d\d-[\w-]+\.ipynb)(?:#.*)?$/;

/** @type {{ action: keyof Actions, label: string, about: string, kinds: string[] }[]} */
export const PROJECT_BUTTONS = [
  { action: "solution", label: "Solution", about: "Show the poll's: %lab project solution", kinds: ["project"] },
  { action: "catchUp", label: "Catch up", about: "Add the earlier ones: %lab project catch-up", kinds: ["project"] },
  { action: "checkAll", label: "Check all", about: "Judge everything: %lab project check", kinds: ["project"] },
  { action: "report", label: "Report", about: "Open the report of the last Check all", kinds: ["project"] },
];

// Returns whether a button is of use on a page of the project. The overview has no `number`. A learner who builds the
// poll goes milestone by milestone, so only the overview offers them the whole check.
export function fitsProjectPage(action, { number = 0, is_poll = false, has_report = false }) {
  const offersAll = !number || !is_poll;
  if (["check", "hint", "solution"].includes(action)) return number > 0;
  if (action === "catchUp") return number > 1 && is_poll;
  if (action === "checkAll") return offersAll;
  return action !== "report" || (offersAll && has_report);
}

export class ProjectPages {
  /** @type {WeakMap<object, { revision?: string, key?: string, checkedMs?: number }>} What each page shows. */
  #shown = new WeakMap();
  #queue = Promise.resolve();

  /**
   * @param {Actions} actions
   * @param {{ resultOf: (page: object) => any, confirm: (label: string, body: string) => Promise<boolean> }} panes
   */
  constructor(actions, { resultOf, confirm }) {
    this.actions = actions;
    this.course = actions.course;
    this.workspace = actions.workspace;
    this.resultOf = resultOf;
    this.confirm = confirm;
  }

  get isOpen() {
    return this.course.lesson?.kind === "project";
  }

  get #number() {
    return /** @type {Milestone} */ (this.course.requireLesson()).number;
  }

  // Creates the poll, if the learner has no project yet.
  async begin() {
    if (this.course.outline.project?.is_new) await this.course.request("/project", this.course.path, {});
  }

  check(origin) {
    const options = { origin, needsLesson: true, showsEnd: true };
    return this.#judge("Check", `%lab project check ${this.#number}`, options);
  }

  // A check takes minutes, and would end with its page if the learner went on to another one.
  #judge(title, command, options) {
    return this.workspace.keepDuring(this.course.path, this.actions.show(title, command, options));
  }

  hint(origin) {
    return this.actions.show("Hint", `%lab project hint ${this.#number}`, { origin });
  }

  solution() {
    return this.actions.show("Solution", `%lab project solution ${this.#number}`);
  }

  async catchUp() {
    const number = this.#number;
    const effect = `This adds the solutions of the milestones before ${number}, and keeps the files that you edited.`;
    if (!(await this.confirm("Catch up", effect))) return;
    await this.workspace.saveFiles();
    await this.actions.show("Catch up", `%lab project catch-up ${number}`);
  }

  async checkAll() {
    const { course } = this;
    const { path } = course;
    const before = course.outline.project?.reported_ms;
    await this.workspace.saveFiles();
    const options = { needsLesson: true, showsEnd: true, isLarge: true };
    const result = await this.#judge("Check all", "%lab project check", options);
    await course.reload();
    if (!result || course.path !== path || course.outline.project?.reported_ms === before) return;
    result.close(); // the report has all that it says
    await this.report();
  }

  async report() {
    const { app, jupyter } = this.actions;
    const { root, project } = this.course.outline;
    if (!project) return;
    const { html } = await this.course.request("/result", root + project.path);
    if (!html) throw new Error("This project has no report yet. Check all writes one.");
    const folder = projectFolder(this.course.outline);
    const follow = (link) => this.#followLink(link, folder).catch((error) => jupyter.showErrorMessage("Report", error));
    const beside = this.workspace.textOf(this.course.path);
    showReport(app, jupyter, { html, title: `Report: ${project.title}`, beside, follow });
  }

  async #followLink(link, folder) {
    const { file, line } = link.dataset;
    const address = link.getAttribute("href") ?? "";
    const chapter = this.course.chapters.find(({ path }) => path === address.match(CHAPTER_LINK)?.[1]);
    if (file) {
      const { content, context, id } = await this.workspace.existingEditor(folder + file);
      // A new editor brings the lesson to the front, where the report was.
      for (const tab of [REPORT_ID, id]) this.actions.app.shell.activateById(tab);
      await context.ready;
      const position = { line: Math.min(Number(line) || 1, content.editor.lineCount) - 1, column: 0 };
      content.editor.setCursorPosition(position);
    } else if (chapter) await this.actions.open(chapter);
    else if (/^https?:/.test(address)) window.open(address, "_blank", "noopener");
  }

  // Brings the open page up to date: with the project's names, and with the last verdict on its milestone.
  follow() {
    this.#queue = this.#queue.then(() => this.#update()).catch(console.warn);
  }

  async #update() {
    const { outline, path, lab } = this.course;
    const page = this.workspace.textOf(path);
    if (!this.isOpen || !outline.project || !page) return;
    await Promise.all([page.context.ready, this.begin()]);
    page.toolbar.hide(); // it would only say that a page in the learner's names is read-only
    const { revision, key } = outline.project;
    const shown = this.#shown.get(page) ?? { key };
    const result = this.resultOf(page);
    this.#shown.set(page, { ...shown, revision, key });
    if (shown.key !== key) {
      if (!result.request) result.pane.hide(); // it was about another project
      await this.workspace.follow();
    }
    if (shown.revision !== revision && !page.isDisposed) await page.context.revert();
    if (!lab?.checked_ms || lab.checked_ms === shown.checkedMs || result.request) return;
    this.#shown.set(page, { revision, key, checkedMs: lab.checked_ms });
    await this.#showVerdict(page, result, lab.checked_ms);
  }

  // The check may have run before a reload, or in a terminal.
  async #showVerdict(page, result, checkedMs) {
    const { html } = await this.course.request("/result", page.context.path);
    const isShown = result.output.model.toJSON().some(({ data }) => data?.["text/html"] === html);
    if (!html || isShown || result.request || page.isDisposed) return;
    const time = new Date(checkedMs).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });
    result.open("Last check", time, { takesFocus: false }, () => {});
    result.report("");
    result.output.model.add({ output_type: "display_data", data: { "text/html": html }, metadata: {} });
  }
}
