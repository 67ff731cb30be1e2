// Keeps the learner's place in each lesson, across reloads, days and browsers.

/** @import { Course } from "./course.js" */

import { parseWritefile } from "./languages.js";

const SAVE_DELAY_MS = 700;

// A learner's cells have no marks, so the server names each notebook's tasks and levels, by cell ID.
export const marksOf = new WeakMap();
export const MARKS_ARRIVED = "labkit-marks";
const taskAt = (panel, { model }) => marksOf.get(panel)?.tasks[model.id];

export async function goToCell({ content }, index, align = "start") {
  if (index < 0) return;
  content.activeCellIndex = index;
  content.deselectAll();
  // The promise is rejected if another scroll replaces this one.
  await content.scrollToItem(index, align).catch(() => {});
  // That scroll can end a screen or more from the cell.
  if (content.activeCellIndex === index) content.activeCell?.node.scrollIntoView({ block: align });
}

export const indexOfCell = (panel, id) => panel.content.widgets.findIndex((cell) => cell.model.id === id);

// A part's heading is in the cell above its first code.
export const indexOfHeading = (panel, part) => Math.max(0, indexOfCell(panel, part.cell) - 1);

// Returns the part of a chapter that has the cell at `index`.
export const partAt = (panel, parts, index) =>
  parts.findLast(({ cell }) => indexOfCell(panel, cell) <= index + 1) ?? parts[0];

function visibleCells({ content }) {
  const frame = content.node.getBoundingClientRect();
  return (content.widgets ?? []).filter((cell) => {
    const box = cell.node.getBoundingClientRect();
    return box.height && box.bottom > frame.top + 20 && box.top < frame.bottom;
  });
}

// Returns the active cell, or the first one on screen if the learner has scrolled away from it.
export function cellOnScreen(panel) {
  const cells = visibleCells(panel);
  return cells.includes(panel.content.activeCell) ? panel.content.activeCell : cells[0];
}

// Returns the cells on screen, from its middle outwards. A task is as near as its text, even if its cell is off screen.
export function cellsInSight(panel) {
  const { widgets, node } = panel.content;
  const frame = node.getBoundingClientRect();
  const middle = frame.top + frame.height / 2;
  const distance = (cell) => {
    const { top, bottom } = cell.node.getBoundingClientRect();
    return Math.max(top - middle, middle - bottom);
  };
  const cells = new Set();
  for (const cell of visibleCells(panel).sort((a, b) => distance(a) - distance(b))) {
    cells.add(cell);
    const next = widgets[widgets.indexOf(cell) + 1];
    if (next && cell.model.type === "markdown") cells.add(next);
  }
  return [...cells];
}

function isAnswer(panel, cell) {
  const { model, node } = cell;
  if (model.type !== "code") return false;
  return (
    taskAt(panel, cell) ||
    model.sharedModel.source.includes("____") ||
    model.getMetadata("nbgrader")?.solution ||
    node.querySelector(".lk-card")
  );
}

// Returns the cell of the task or the gap that the learner is looking at, if there is one.
export function answerInSight(panel) {
  const cells = cellsInSight(panel);
  if (!cells.length) return undefined;
  const { widgets, activeCellIndex: index } = panel.content;
  // Shift+Enter stops on the text above an answer, on the answer, and below it.
  const near = [widgets[index], widgets[index + 1], widgets[index - 1]].filter((cell) => cells.includes(cell));
  return [...near, ...cells].find((cell) => isAnswer(panel, cell));
}

// Shows an answer with the text that asks for it. If both do not fit, the end of the text has priority.
export function revealTask({ content }, answer) {
  const above = content.widgets[content.widgets.indexOf(answer) - 1];
  const text = above?.node.querySelector(".jp-MarkdownCell .jp-RenderedMarkdown");
  const blocks = [...(text?.children ?? [])];
  const heading = blocks.findLast((block) => block.matches("h2, h3, h4"));
  for (const node of [heading, answer.inputArea?.node, blocks.at(-1)]) node?.scrollIntoView({ block: "nearest" });
}

// In an exercise with stages, the cells of stage N have the ID `stage-N` or `stage-N-…`.
export const stageOf = (cell) => cell?.model.id.match(/^stage-(\d+)(-|$)/)?.[1];

// Returns the stage of the cell on screen, if it has one. A cell that the learner added is in the stage above it.
export function stageInSight(panel) {
  const { widgets, activeCell } = panel.content;
  const cell = cellOnScreen(panel) === activeCell ? activeCell : cellsInSight(panel)[0];
  const above = widgets.slice(0, widgets.indexOf(cell) + 1);
  return stageOf(above.findLast((other) => stageOf(other) || other.model.getMetadata("nbgrader")));
}

const sourceOf = (cell) => cell.model.sharedModel.source;

// Returns the levels of an exercise. Each has the cells from its own heading to the next given one.
function levelsOf(panel) {
  const levels = [];
  /** @type {{ number: string, incident: string, cells: object[] } | null} */
  let level = null;
  for (const cell of panel.content.widgets) {
    const number = marksOf.get(panel)?.levels[cell.model.id]?.toString();
    const isGiven = cell.model.getMetadata("nbgrader") && !cell.model.getMetadata("nbgrader").solution;
    if (number || (isGiven && cell.model.type === "markdown" && /^## /m.test(sourceOf(cell)))) {
      level = number ? { number, incident: "", cells: [] } : null;
      if (level) levels.push(level);
    }
    if (!level) continue;
    level.cells.push(cell);
    if (isGiven) level.incident ||= sourceOf(cell).match(/^%lab drill incident ([\w-]+)/m)?.[1] ?? "";
  }
  return levels;
}

// Returns the level on screen, if there is one. `lastRun` is the cell that has just run: Shift+Enter has then selected
// the next one, which may be the next level's heading.
export function levelInSight(panel, lastRun) {
  const { widgets, activeCell } = panel.content;
  const visible = visibleCells(panel);
  const hasJustRun = widgets[widgets.indexOf(activeCell) - 1] === lastRun;
  const selected = hasJustRun ? [lastRun, activeCell] : [activeCell];
  // Behind a terminal's tab, no cell is on screen.
  const cells = visible.length
    ? [...selected.filter((cell) => visible.includes(cell)), ...cellsInSight(panel)]
    : selected;
  const levels = levelsOf(panel);
  return cells.map((cell) => levels.find((level) => level.cells.includes(cell))).find(Boolean);
}

const PLAIN_PATH = /^\w[\w./-]*$/;

// Returns the file that the task in sight writes or edits, with the text that its cell gives to start from.
export function fileInSight(panel) {
  const { widgets, activeCell } = panel.content;
  const cells = cellsInSight(panel);
  if (cells.includes(activeCell) && activeCell.model.type === "code") cells.unshift(activeCell);
  const isHeading = ({ model }) => model.type === "markdown" && model.sharedModel.source.startsWith("## ");
  const sectionOf = (cell) => widgets.slice(0, widgets.indexOf(cell) + 1).findLast(isHeading);
  for (const cell of cells) {
    const { source } = cell.model.sharedModel;
    const { caption, edited_file: edited } = taskAt(panel, cell) ?? {};
    const { name = edited, appends = false, body = "" } = (edited ? null : parseWritefile(source)) ?? {};
    if (!name || appends || !PLAIN_PATH.test(name)) continue;
    if (name.includes("/.") || sectionOf(cell) !== sectionOf(cells[0])) continue;
    const content = (caption && body.startsWith(`${caption}\n`) ? body.slice(caption.length + 1) : body).trimEnd();
    return { name, content: ["", "____"].includes(content) ? "" : `${content}\n` };
  }
  return null;
}

// Text reflows when a notebook changes its width, which would move the learner's cell off screen.
function keepInSightOnResize(panel) {
  const { content } = panel;
  let width = content.node.offsetWidth;
  let cell, answer;

  function remember() {
    if (content.node.offsetWidth !== width) return; // this scroll is an effect of the resize
    cell = cellOnScreen(panel);
    answer = answerInSight(panel);
  }
  async function restore(index, task) {
    if (index < 0) return;
    const target = content.widgets[index];
    // JupyterLab may have taken a distant cell out of the page.
    if (!target.node.offsetHeight) await content.scrollToItem(index).catch(() => {});
    target.node.scrollIntoView({ block: "nearest" });
    const isNearTask = (other) => Math.abs(content.widgets.indexOf(task) - other) <= 1;
    if (task && [index, content.activeCellIndex].some(isNearTask)) revealTask(panel, task);
  }
  const observer = new ResizeObserver(() => {
    if ([0, width].includes(content.node.offsetWidth)) return;
    width = content.node.offsetWidth;
    // An empty cell, such as the one below a drill, shows nothing of the learner's place.
    const upToCell = content.widgets.slice(0, content.widgets.indexOf(cell) + 1);
    const index = upToCell.findLastIndex(({ model }) => model.sharedModel.source);
    restore(index, answer);
  });
  observer.observe(content.node);
  content.node.addEventListener("scroll", remember, true);
  content.activeCellChanged.connect(() => {
    cell = content.activeCell;
  });
  panel.disposed.connect(() => observer.disconnect());
}

export const milestoneHeadings = (page) =>
  [...page.content.node.querySelectorAll("h2")].filter(({ textContent }) => /^\d+\. /.test(textContent));

// Returns the number of the project's milestone that fills most of the page, or 0 above the first.
export function milestoneInSight(page) {
  const frame = page.content.node.getBoundingClientRect();
  const middle = frame.top + frame.height / 2;
  return milestoneHeadings(page).filter((heading) => heading.getBoundingClientRect().top < middle).length;
}

// Cells get their real heights only as they render, which moves the active one. Follow it until the learner acts.
function holdActiveCell({ content }, signal) {
  const observer = new ResizeObserver(() => content.activeCell?.node.scrollIntoView({ block: "start" }));
  observer.observe(content.viewportNode);
  signal.addEventListener("abort", () => observer.disconnect());
}

// Returns a function that releases the restored cell, as input does.
/** @param {Course} course */
export function keepPlace(panel, course) {
  const lessonPath = () => panel.context.path.slice(course.outline.root.length);
  const opening = new AbortController();
  let timer = 0;

  function save() {
    timer = 0;
    if (panel.isDisposed || course.path !== panel.context.path) return;
    const path = lessonPath();
    const { places } = course.outline;
    const cell = (opening.signal.aborted ? cellOnScreen(panel) : panel.content.activeCell)?.model.id;
    if (!cell || (places[path] === cell && Object.keys(places).at(-1) === path)) return;
    delete places[path];
    places[path] = cell;
    course.onChange();
    course.request("/place", panel.context.path, { cell }).catch(console.warn);
  }
  function saveSoon() {
    clearTimeout(timer);
    timer = setTimeout(save, SAVE_DELAY_MS);
  }
  const flush = () => timer && save();

  const parts = course.lessonAt(panel.context.path)?.parts ?? [];
  const routeStart = parts[0]?.is_skipped && parts.find((part) => !part.is_skipped);
  const place = course.outline.places[lessonPath()];
  const index = routeStart && !place ? indexOfHeading(panel, routeStart) : indexOfCell(panel, place);
  if (panel.content.activeCellIndex <= 0) goToCell(panel, index);
  keepInSightOnResize(panel);
  holdActiveCell(panel, opening.signal);
  for (const type of ["wheel", "pointerdown", "keydown"])
    panel.node.addEventListener(type, () => opening.abort(), { capture: true, passive: true, signal: opening.signal });
  panel.model.cells.changed.connect(() => opening.abort());
  panel.content.activeCellChanged.connect(saveSoon);
  for (const type of ["scroll", "focusin"]) panel.content.node.addEventListener(type, saveSoon, true);
  window.addEventListener("beforeunload", flush);
  panel.disposed.connect(() => {
    opening.abort();
    window.removeEventListener("beforeunload", flush);
  });
  saveSoon();
  return () => opening.abort();
}
