// Keeps the learner's place in each lesson, across reloads, days and browsers.

/** @import { Course } from "./course.js" */

import { parseWritefile } from "./languages.js";

const SAVE_DELAY_MS = 700;
const REFLOW_MS = 200;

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

// In an exercise with stages, the cells of stage N have the ID `stage-N` or `stage-N-…`.
export const stageOf = (cell) => cell?.model.id.match(/^stage-(\d+)(-|$)/)?.[1];

// Returns the stage of the cell on screen, if it has one. A cell that the learner added is in the stage above it.
export function stageInSight(panel) {
  const { widgets, activeCell } = panel.content;
  const cell = cellOnScreen(panel) === activeCell ? activeCell : cellsInSight(panel)[0];
  const above = widgets.slice(0, widgets.indexOf(cell) + 1);
  return stageOf(above.findLast((other) => stageOf(other) || other.model.getMetadata("nbgrader")));
}

const EDITS_FILE = /^# Task \S+: edit (\w[\w./-]*\w)/;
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
    const [, edited] = source.match(EDITS_FILE) ?? [];
    const { name = edited, appends = false, body = "" } = (edited ? null : parseWritefile(source)) ?? {};
    if (!name || appends || !PLAIN_PATH.test(name)) continue;
    if (name.includes("/.") || sectionOf(cell) !== sectionOf(cells[0])) continue;
    const content = body.replace(/^# Task .*\n/, "").trimEnd();
    return { name, content: ["", "____"].includes(content) ? "" : `${content}\n` };
  }
  return null;
}

// Returns a function that brings the present cell back after the notebook has changed its width.
export function keepInSight(panel) {
  const cell = panel && cellOnScreen(panel);
  if (!cell) return null;
  const block = cell === panel.content.activeCell && cell.model.type === "code" ? "center" : "start";
  return async () => {
    await new Promise((resolve) => setTimeout(resolve, REFLOW_MS));
    if (cell.isDisposed) return;
    await panel.content.scrollToCell(cell, block).catch(() => {});
    cell.node.scrollIntoView({ block });
  };
}

export const milestoneHeadings = (page) =>
  [...page.content.node.querySelectorAll("h2")].filter(({ textContent }) => /^\d+\. /.test(textContent));

// Returns the number of the project's milestone that fills most of the page, or 0 above the first.
export function milestoneInSight(page) {
  const frame = page.content.node.getBoundingClientRect();
  const middle = frame.top + frame.height / 2;
  return milestoneHeadings(page).filter((heading) => heading.getBoundingClientRect().top < middle).length;
}

// A verdict above a long log is off screen, because JupyterLab keeps the next cell in view while the log grows.
export function revealVerdict(panel, cell) {
  const card = cell.node.querySelector(".lk-above-log");
  if (!card || cell.isDisposed) return;
  const { content } = panel;
  const index = content.widgets.indexOf(cell);
  const hasMovedOn = !content.widgets.slice(index, index + 2).includes(cellOnScreen(panel));
  if (hasMovedOn || content.mode === "edit") return;
  cell.node.scrollIntoView({ block: "start" });
  card.scrollIntoView({ block: "nearest" });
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
    course.request("/place", panel.context.path, { cell }).catch(console.warn);
  }
  function saveSoon() {
    clearTimeout(timer);
    timer = setTimeout(save, SAVE_DELAY_MS);
  }
  const flush = () => timer && save();

  if (panel.content.activeCellIndex <= 0) goToCell(panel, indexOfCell(panel, course.outline.places[lessonPath()]));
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
