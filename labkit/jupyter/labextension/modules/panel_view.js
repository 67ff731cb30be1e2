// Draws the course panel. `act(name, ...args)` returns a listener that calls a method of actions.js.

/** @import { Actions } from "./actions.js" */
/** @import { Course } from "./course.js" */
/** @import { Chapter, Lesson, Milestone, Part, Section, Workload } from "./types.js" */

import { INCIDENT_AGAIN, incidentAgainCommand } from "./actions.js";
import { TOUR } from "./course.js";
import { element, redraw, text } from "./elements.js";
import { examStatus, isExamRunning, taskButtons } from "./exam.js";
import { fitsProjectPage, PROJECT_BUTTONS } from "./project.js";

const JUDGED = ["chapter", "exercise", "drill"];
/** @type {{ action: keyof Actions, label: string, about: string, key?: string, kinds?: string[] }[]} */
export const BUTTONS = [
  { action: "check", label: "Check", about: "Judge your work: %check", key: "C", kinds: [...JUDGED, "project"] },
  { action: "hint", label: "Hint", about: "Show the next hint: %hint", key: "H", kinds: [...JUDGED, "project"] },
  { action: "terminal", label: "Terminal", about: "Open a shell in this lesson's lab", key: "S" },
  { action: "editor", label: "Editor", about: "Open or create a file beside the lesson", key: "E" },
  { action: "again", label: "Start again", about: "Return to the starting state: %lab again", kinds: JUDGED },
  { action: "handIn", label: "Hand in", about: "Pack and grade an exercise: %handin", kinds: ["exercise"] },
  ...PROJECT_BUTTONS,
];
const BUILDING_MODULES = "Building the kernel's network modules in the background";
const LAB_STATES = {
  new: "This lesson's lab starts with its first cell.",
  stopped: "The lab has stopped, and has kept your work.",
  busy: "The lab is starting or busy…",
  running: "No containers, services or Pods yet.",
};

/** @param {{ action: string, kinds?: string[] }} button */
export function isAvailable({ action, kinds }, lesson) {
  if (lesson?.kind === "project" && !fitsProjectPage(action, lesson)) return false;
  return Boolean(lesson) && (!kinds || (kinds.includes(lesson.kind) && lesson.has_drill !== false));
}

const LAST_PAGE = "notebooks/leaving-the-lab.md"; // as in navigation.py

const points = ({ score, max }) => `${Number(score.toFixed(2))} of ${max}`;
const markText = (mark) => (mark.is_outdated ? `out of date (was ${points(mark)})` : points(mark));
export const shortMarkText = (mark) => (mark.is_outdated ? "corrected" : points(mark));
const ifCurrent = (mark) => (mark?.is_outdated ? null : mark);
const countDone = (parts) => parts.filter((part) => part.is_done).length;
// An optional part counts once it is done, so that skipping it leaves nothing open.
const counted = (parts) => parts.filter((part) => part.is_done || !(part.is_optional || part.is_skipped));
const shareDone = (part) => (part.is_done ? 1 : part.progress);
const milestoneTitle = ({ number, subject }) => `Milestone ${number} · ${subject}`;
const hasDeadline = ({ due, chapters, exercises }) =>
  Boolean(due) && (exercises.length > 0 || chapters.some(({ exercise }) => exercise));
const dueText = (section) => section?.due && `${section.is_past_due ? "Was due" : "Due"} ${section.due}`;

// The panel is narrow, so a row does not repeat the heading above it.
export function titleWithin(section, { title }) {
  const prefix = `${section.title}: `;
  const rest = title.startsWith(prefix) ? title.slice(prefix.length) : "";
  return rest ? rest[0].toUpperCase() + rest.slice(1) : title;
}

// In a class, the file that is handed in counts. Someone who studies alone needs no file.
export function markOf(exercise, { has_instructor }) {
  const { check, handin } = exercise;
  const isCheckBetter = ifCurrent(check) && (handin?.is_outdated || check.score > handin?.score);
  return !handin || (!has_instructor && isCheckBetter) ? check : handin;
}

/** @param {Lesson} exercise */
export function correctionNotice(exercise, outline) {
  const mark = markOf(exercise, outline);
  if (!mark?.is_outdated) return null;
  return mark === exercise.handin
    ? "This exercise was corrected after you handed in, so your file may get another mark. Hand in again to see it."
    : "This exercise was corrected. Run Check again.";
}

export function isFinished(lesson, { has_instructor }) {
  const { parts } = lesson;
  const [check, handin] = [lesson.required ?? lesson.check, lesson.handin].map(ifCurrent);
  if (parts) return counted(parts).every((part) => part.is_done);
  return Boolean(handin || (!has_instructor && check && check.score >= check.max));
}

// Returns the lesson that the learner had open last, if they have not finished it and Continue leads elsewhere.
/** @param {Course} course */
export function lessonLeftOpen({ outline, lastVisited, milestones }) {
  const parts = lastVisited?.parts ?? [];
  if (parts.some((part) => part.is_next) && !milestones.some((step) => step.is_next)) return undefined;
  const hasOpenPart = parts.some((part) => part.progress > 0 && !part.is_done);
  return lastVisited && (hasOpenPart || !isFinished(lastVisited, outline)) ? lastVisited : undefined;
}

// Drills, the review and the project repeat what was learned, so they can wait until something has been.
/** @param {Course} course */
export function isPracticeOfUse({ outline, chapters, lesson }) {
  if (lesson?.kind === "drill" || lesson?.kind === "project") return true;
  if (outline.exam?.attempt) return true;
  if (outline.practice.has_drill || outline.project?.done) return true;
  if (!chapters.some(({ parts }) => parts.some((part) => part.is_next))) return true; // the route is finished
  return outline.has_exercises && chapters.some((chapter) => isFinished(chapter, outline));
}

// Returns the sections with only what is on the learner's route, in its order, and what they have begun beside it.
/** @param {Course} course */
export function sectionsOnRoute({ outline, lesson }) {
  const numbers = outline.routes.find(({ name }) => name === outline.route)?.chapters;
  const isOpen = ({ path }) => path === (lesson?.listed ?? lesson)?.path;
  const isBegun = (part) => part.is_done || part.progress > 0;
  const showsExercise = (exercise) => outline.has_exercises || exercise.check || exercise.handin || isOpen(exercise);
  const showsChapter = (chapter) =>
    !numbers || numbers.includes(chapter.number) || isOpen(chapter) || chapter.parts.some(isBegun);
  const position = ({ number }) => (numbers?.includes(number) ? numbers.indexOf(number) : (numbers?.length ?? 0));
  return outline.sections.map((section) => ({
    ...section,
    exercises: section.exercises.filter((exercise) => section.due || showsExercise(exercise)),
    chapters: section.chapters
      .filter(showsChapter)
      .sort((first, second) => position(first) - position(second))
      .map((chapter) => ({
        ...chapter,
        parts: chapter.parts.filter((part) => !part.is_skipped || isBegun(part)),
        exercise: chapter.exercise && (section.due || showsExercise(chapter.exercise)) ? chapter.exercise : undefined,
      })),
  }));
}

/** @param {Section[]} sections */
function countRows(sections) {
  let count = 0;
  for (const { chapters, exercises } of sections) {
    count += exercises.length;
    for (const { parts, exercise } of chapters) count += parts.length + (exercise ? 1 : 0);
  }
  return count;
}

function button(selector, label, click, attributes = {}) {
  return element(`button.${selector}`, { click, "data-key": attributes["aria-label"] ?? label, ...attributes }, label);
}

/** @param {Lesson} lesson */
export function lessonButtons(lesson, act) {
  const entries = BUTTONS.filter(({ kinds }) => kinds?.includes(lesson.kind) ?? true);
  const fitting = entries.filter(({ action }) => lesson.kind !== "project" || fitsProjectPage(action, lesson));
  return fitting.map((entry) => {
    const title = entry.key ? `${entry.about} (Alt+Shift+${entry.key})` : entry.about;
    const selector = entry.action === "check" ? "lkp-button.lkp-primary" : "lkp-button";
    return button(selector, entry.label, act(entry.action), { title, disabled: !isAvailable(entry, lesson) });
  });
}

// Returns the buttons that depend on the state of a drill, an incident or an exam.
/** @param {Lesson} lesson */
export function stateButtons(lesson, lab, level, act) {
  const make = (label, title, ...action) => button("lkp-button", label, act(...action), { title });
  if (lesson.has_drill)
    return [make("Solution", "%lab drill solution", "solution"), make("End drill", "%lab drill stop", "endDrill")];
  if (lab?.incidents?.includes(level?.incident)) {
    const title = `Bring back this level's fault: ${incidentAgainCommand(level.incident)}`;
    return [make(INCIDENT_AGAIN, title, "incidentAgain", level.incident)];
  }
  if (lesson.kind !== "exam") return [];
  if (isExamRunning(lesson))
    return [
      make("Submit", "Record your work on this task: %lab exam submit", "submitTask"),
      make("Next task", "Record your work, and open the next task: %lab exam task", "examTask"),
      make("Finish", "Stop the clock, and show the score: %lab exam finish", "finishExam"),
    ];
  const start = make(lesson.attempt ? "New exam" : "Start the exam", "%lab exam start", "startExam");
  if (!lesson.attempt?.open) return [start];
  const check = make("Check", "Judge the open task again: %lab exam check", "check");
  return [check, make("Solution", "Solve a copy of the open task: %lab exam solution", "solution"), start];
}

function ring(share) {
  const percent = Math.round(100 * share);
  const attributes = { role: "img", "aria-label": `${percent}% done`, style: `--share:${percent}%` };
  return element(share >= 1 ? "span.lkp-ring.lkp-done" : "span.lkp-ring", attributes);
}

function row(key, click, icon, title, remark) {
  return element(
    "button.lkp-row",
    { click, "data-key": key },
    icon,
    text("span.lkp-name", title),
    text("span.lkp-muted", remark),
  );
}

export class PanelView {
  #folds = new Map(); // the chapters that the learner has opened or closed
  #topic = "";
  #showsOffRoute = false;
  /** @type {boolean | undefined} */
  #wasPracticeOfUse;
  #isPressed = false;

  /**
   * @param {Course} course
   * @param {Actions} actions
   * @param {(name: keyof Actions, ...args: unknown[]) => (event?: Event) => Promise<void>} act
   */
  constructor(node, course, actions, act) {
    this.course = course;
    this.actions = actions;
    this.act = act;
    this.areas = {
      top: text("div.lkp-top"),
      lab: text("div.lkp-lab"),
      files: text("div.lkp-files"),
      practice: text("div"),
      route: text("div"),
    };
    const section = (title, area) => element("details.lkp-section", { open: "" }, text("summary", title), area);
    const { top, lab, files, practice, route } = this.areas;
    const sections = [
      section("What runs", lab),
      section("Files", files),
      section("Practice", practice),
      section("Chapters", route),
    ];
    node.append(top, text("div.lkp-sections", sections));
    node.addEventListener("pointerdown", ({ target }) => {
      this.#isPressed = Boolean(target.closest("button:enabled"));
    });
    for (const type of ["pointerup", "pointercancel", "contextmenu"])
      document.addEventListener(type, () => this.#release(), true);
  }

  #release() {
    if (!this.#isPressed) return;
    this.#isPressed = false;
    setTimeout(() => this.draw()); // after the click event
  }

  draw() {
    if (this.#isPressed) return; // a button that is replaced while it is held down gets no click
    const { lesson, outline, problem, modulesPercent } = this.course;
    const { top, lab, files, practice, route } = this.areas;
    const alert = problem && element("p.lkp-problem", { role: "alert" }, problem);
    const preview = outline.is_preview && text("p.lkp-muted", "Preview: edits here are not published.");
    const build = modulesPercent !== null && text("p.lkp-muted.lkp-build", `${BUILDING_MODULES}: ${modulesPercent}%`);
    redraw(top, preview, lesson ? this.#lesson(lesson) : this.#welcome(), build, alert);
    lab.parentNode.hidden = !lesson;
    redraw(lab, this.#lab());
    const names = Object.keys(this.course.lab?.files ?? {});
    files.parentNode.hidden = !lesson || !names.length;
    const fileLinks = names.map((name) => button("lkp-link", name, this.act("editor", name)));
    redraw(files, fileLinks, button("lkp-link", "New file…", this.act("editor", "")));
    redraw(practice, this.#practice());
    // The section unfolds when it becomes of use, and otherwise stays as the learner has left it.
    const isOfUse = isPracticeOfUse(this.course);
    const isFirst = this.#wasPracticeOfUse === undefined;
    if (isFirst || (isOfUse && !this.#wasPracticeOfUse)) practice.parentNode.open = isOfUse;
    this.#wasPracticeOfUse = isOfUse;
    redraw(route, this.#route());
  }

  /** @param {"lab" | "files"} name */
  showSection(name) {
    const section = this.areas[name].parentNode;
    section.open = true;
    section.scrollIntoView({ block: "nearest" });
    this.areas[name].querySelector("button")?.focus();
  }

  // Choosing a later chapter scrolls the list of what runs out of sight.
  revealLab() {
    const section = this.areas.lab.parentNode;
    if (section.open && !section.hidden) section.scrollIntoView({ block: "nearest" });
  }

  /**
   * @param {Lesson} lesson
   * @param {Part} [part]
   */
  #lead(verb, lesson, part) {
    const attributes = { click: this.act("resume", lesson, part), "data-key": verb, title: part?.title };
    return this.#leadButton(verb, lesson.title, attributes);
  }

  #leadButton(verb, title, attributes) {
    const isMain = !this.course.lesson && verb !== "Back to";
    const selector = isMain ? "button.lkp-button.lkp-lead.lkp-primary" : "button.lkp-button.lkp-lead";
    return element(selector, attributes, text("strong", verb), " ", text("span", title));
  }

  #upcoming(verb) {
    const step = this.course.milestones.find(({ is_next }) => is_next);
    if (!step) return this.#upcomingChapter(verb);
    return this.#leadButton(verb, milestoneTitle(step), { click: this.act("project", step), "data-key": verb });
  }

  #upcomingChapter(verb) {
    const chapter = this.course.chapters.find(({ parts }) => parts.some((part) => part.is_next));
    if (!chapter) {
      // An instructor's course may only be waiting for its next week.
      const { pages, has_instructor, ends_with_choice } = this.course.outline;
      if (ends_with_choice)
        return this.#leadButton("Choose what comes next", "", {
          click: this.act("open", { path: "start.md" }),
          "data-key": "choose",
        });
      const page = !has_instructor && pages.find(({ path }) => path === LAST_PAGE);
      return page && button("lkp-button.lkp-lead", `${verb}: ${page.title}`, this.act("open", page));
    }
    return this.#lead(
      verb,
      chapter,
      chapter.parts.find((part) => part.is_next),
    );
  }

  #welcome() {
    const { outline, chapters } = this.course;
    const hasBegun = chapters.some(({ parts }) => parts.some((part) => part.progress || part.is_done));
    const lead = this.#upcoming(hasBegun ? "Continue" : "Start"); // as on the start page
    const leftOpen = lessonLeftOpen(this.course);
    const back = leftOpen && this.#lead("Back to", leftOpen);
    const hasTour = outline.pages.some(({ path }) => path === TOUR.path);
    const tour = hasTour && button("lkp-button.lkp-lead", "Take the one-minute tour", this.act("open", TOUR));
    return [text("h2", outline.title), lead, back, tour];
  }

  /** @param {Lesson} lesson */
  #lesson(lesson) {
    const { outline } = this.course;
    const buttons = lessonButtons(lesson, this.act);
    if (lesson.kind !== "exercise") buttons.push(...stateButtons(lesson, null, undefined, this.act));
    const mark = markOf(lesson, outline);
    const finish = (!mark || mark.score >= mark.max) && text("p.lkp-finished", `✓ You finished this ${lesson.kind}.`);
    const notice = correctionNotice(lesson, outline);
    const exercise =
      lesson.exercise && !isFinished(lesson.exercise, outline) && this.#lead("Practice", lesson.exercise);
    return [
      text("h2", lesson.title),
      lesson.attempt && element("p.lkp-clock", { role: "timer" }, examStatus(lesson)),
      ...this.#facts(lesson).map((fact) => fact && text("p.lkp-muted", fact)),
      notice && element("p.lkp-problem", { role: "status" }, notice),
      text("div.lkp-buttons", buttons),
      lesson.attempt && taskButtons(lesson.attempt, this.act),
      this.#level(lesson),
      ...(isFinished(lesson, outline) ? [finish, outline.has_exercises && exercise, this.#upcoming("Next")] : []),
      lesson.kind === "project" && this.#afterMilestone(),
    ];
  }

  // Once the milestones of a chapter are done, the route continues with the next chapter.
  #afterMilestone() {
    const { milestones } = this.course;
    const isReached = milestones.some(({ is_done }) => is_done) && !milestones.some(({ is_next }) => is_next);
    return isReached && this.#upcomingChapter("Next");
  }

  /** @param {Lesson} lesson */
  #level(lesson) {
    const { level } = this.actions;
    if (!level) return null;
    const again = stateButtons(lesson, this.course.lab, level, this.act);
    return text("div.lkp-level", text("span.lkp-muted", `On screen: Level ${level.number}`), again);
  }

  /** @param {Lesson} lesson */
  #facts(lesson) {
    const { kind, check, handin } = lesson;
    const { project } = this.course.outline;
    if (kind === "project") return [`${project?.is_gone ? "It is no longer in" : "In"} ${project?.folder}`];
    if (kind !== "exercise") return [];
    const listed = lesson.listed ?? lesson;
    const section = this.course.outline.sections.find(
      ({ chapters, exercises }) => exercises.includes(listed) || chapters.some(({ exercise }) => exercise === listed),
    );
    const checked = check ? `Last check: ${markText(check)}` : "Not checked yet";
    return [checked, handin && `File to upload: ${markText(handin)}`, dueText(section)];
  }

  #lab() {
    const { lab, path, problem } = this.course;
    if (this.actions.starting === path) return text("p.lkp-muted", "Starting the lab…");
    if (!lab) return text("p.lkp-muted", problem ? "Unknown." : "Loading…");
    if (!lab.groups.length) {
      const resume =
        lab.state === "stopped" &&
        text("p", button("lkp-button.lkp-lead.lkp-primary", "Continue", this.act("startLab")));
      return [text("p.lkp-muted", LAB_STATES[lab.state] ?? `Cannot read the lab: ${lab.message}`), resume];
    }
    return lab.groups.flatMap(({ title, command, rows, note }) => [
      text("div.lkp-group", text("h3", title), text("code", command)),
      ...rows.map((workload) => this.#workload(workload)),
      note && text("p.lkp-muted", note),
    ]);
  }

  /** @param {Workload} workload */
  #workload({ name, state, health, detail, commands: { log, shell, view, explain }, pages }) {
    const link = (label, line, click) =>
      line &&
      button("lkp-link", label, click, { title: line, "aria-label": `${label} of ${name}`, "data-key": name + line });
    const show = (title, line, options) => this.act("show", title, line, { ...options, isForRow: true });
    const links = [
      ...pages.map((page) => link(pages[1] ? `Page ${page.port}` : "Page", page.open, this.act("page", name, page))),
      link("Log", log, show(`Log of ${name}`, log, { showsEnd: true })),
      link("Shell", shell, this.act("terminal", shell)),
      link("View", view, show(`View of ${name}`, view, { isLarge: true })),
      link("Explain", explain, show(`Diagnosis of ${name}`, explain, { isLarge: true })),
    ];
    return text(
      "div.lkp-workload",
      text(
        "div.lkp-line",
        text(`span.lkp-dot.lkp-${health}`),
        text("span.lkp-name", name),
        text("span.lkp-muted", state),
      ),
      text("div.lkp-links", links, element("span.lkp-muted.lkp-detail", { title: detail }, detail)),
    );
  }

  #practice() {
    const { practice, project, exam } = this.course.outline;
    const { topics, due_questions: questions, due_drills: drills } = practice;
    const options = topics.map(({ name, result }) =>
      element("option", { value: name }, name[0].toUpperCase() + name.slice(1), result && `: ${result}`),
    );
    options.unshift(element("option", { value: "" }, "What you have learned"));
    const change = ({ target }) => {
      this.#topic = target.value;
    };
    const topic = element("select", { "aria-label": "Topic of the drill", "data-key": "topic", change }, options);
    topic.value = this.#topic;
    const start = button("lkp-button", "New drill", () => this.act("newDrill", topic.value)(), {
      title: "Break an application for you to repair: %lab drill",
    });
    const listed = this.course.lesson?.kind === "project" ? (project?.milestones ?? []) : [];
    const milestones = listed
      .filter(({ is_listed }) => is_listed)
      .map((step) => this.#milestone(step, `${step.number}. ${step.subject}`, ""));
    if (listed.length) milestones.push(row("overview", this.act("project", project), null, "Overview"));
    const due = (count) => (count ? text("span.lkp-badge", `${count} due`) : "nothing due");
    return [
      text("div.lkp-choice", topic, start),
      practice.has_drill && row("drill", this.act("currentDrill"), null, "Current drill"),
      drills && row("repeat", this.act("newDrill", "--review"), null, "Repeat a drill", due(drills)),
      row("review", this.act("review"), null, "Review", due(questions)),
      exam &&
        row("exam", exam.attempt ? this.act("open", exam) : this.act("startExam"), null, exam.title, examStatus(exam)),
      project &&
        row("project", this.act("project"), null, project.title, `${project.done} of ${project.total} milestones`),
      text("div.lkp-parts", milestones),
    ];
  }

  #route() {
    const { routes, route, sections, pages } = this.course.outline;
    const numbers = routes.find(({ name }) => name === route)?.chapters;
    const taken = this.course.chapters.filter(({ number }) => numbers?.includes(number) ?? true);
    const parts = taken.flatMap((chapter) => counted(chapter.parts));
    const onRoute = sectionsOnRoute(this.course);
    const toggle = () => {
      this.#showsOffRoute = !this.#showsOffRoute;
      this.draw();
    };
    const label = `${this.#showsOffRoute ? "Hide" : "Show"} what is off your route`;
    const offRoute =
      countRows(onRoute) < countRows(sections) && text("p", button("lkp-link", label, toggle, { "data-key": "off" }));
    const choices = routes.map(({ name, title, about }) =>
      button("lkp-button", title, this.act("chooseRoute", name), {
        title: about,
        "aria-pressed": String(name === route),
      }),
    );
    const bar = element("progress", { max: parts.length, value: countDone(parts), "aria-label": "Parts done" });
    return [
      text("div.lkp-choice", bar, text("span.lkp-muted", `${countDone(parts)} of ${parts.length} parts done`)),
      ...(this.#showsOffRoute ? sections : onRoute).flatMap((section, index) => {
        // A section that has no lessons at all is a week that is still to come.
        const isOffRoute = countRows([sections[index]]) > 0 && countRows([section]) === 0;
        const isDue = hasDeadline(sections[index]);
        return isOffRoute && !isDue ? [] : this.#section(section, isDue);
      }),
      offRoute,
      choices.length > 1 && text("div.lkp-choice.lkp-routes", choices),
      text("div.lkp-pages", ...pages.map((page) => button("lkp-link", page.title, this.act("open", page)))),
    ];
  }

  /** @param {Section} section */
  #section(section, isDue) {
    return [
      text("div.lkp-group", text("h3", section.title), text("span.lkp-muted", section.release)),
      isDue && text("p.lkp-muted", dueText(section)),
      ...section.chapters.map((chapter) => this.#chapter(chapter, isDue)),
      ...section.exercises.map((exercise) => this.#exercise(exercise, titleWithin(section, exercise))),
    ];
  }

  // An exercise that has a deadline is shown also below a folded chapter.
  /** @param {Chapter} chapter */
  #chapter(chapter, isDue) {
    const { path, title, parts, exercise } = chapter;
    const current = this.course.lesson ?? this.course.lastVisited;
    const isCurrent = Boolean(current) && [path, exercise?.path].includes((current?.listed ?? current)?.path);
    const isOpen = this.#folds.get(path) ?? isCurrent;
    const toggle = () => {
      this.#folds.set(path, !isOpen);
      this.draw();
    };
    const fold = button("lkp-fold", "", toggle, { "aria-label": `Parts of ${title}`, "aria-expanded": String(isOpen) });
    const mark = exercise && markOf(exercise, this.course.outline);
    const icon = ring(counted(parts).reduce((sum, part) => sum + shareDone(part), 0) / counted(parts).length);
    const link = row(path, this.act("open", chapter), icon, title, !isOpen && !isDue && mark && shortMarkText(mark));
    const rows = parts.map((part) => {
      const progress = ring(shareDone(part));
      const remark = part.is_skipped ? "off route" : `${part.minutes} min`;
      return row(path + part.cell, this.act("open", chapter, part), progress, part.title, remark);
    });
    const milestones = this.course.milestones.filter((step) => step.chapter === chapter.number);
    return text(
      "div",
      element("div.lkp-chapter", { "aria-current": isCurrent }, link, fold),
      isOpen && text("div.lkp-parts", rows),
      exercise && (isOpen || isDue) && text("div.lkp-parts", this.#exercise(exercise, "Exercise")),
      text(
        "div.lkp-parts",
        milestones.map((step) => this.#milestone(step, milestoneTitle(step), `${step.minutes} min`)),
      ),
    );
  }

  /** @param {Milestone} step */
  #milestone(step, title, remark) {
    const icon = ring(Number(step.is_done));
    return row(title, this.act("project", step), icon, title, step.is_exempt ? "does not apply" : remark);
  }

  /** @param {Lesson} exercise */
  #exercise(exercise, title) {
    const mark = markOf(exercise, this.course.outline);
    const icon = ring(ifCurrent(mark)?.max ? mark.score / mark.max : 0);
    return row(exercise.path, this.act("open", exercise), icon, title, mark && shortMarkText(mark));
  }
}
