// Keeps the learner's place in each lesson, across reloads, days and browsers.

/** @import { Course } from "./course.js" */

import { isVerdict } from "./elements.js";
import { parseWritefile } from "./languages.js";
import { isRunKey } from "./question.js";

const SAVE_DELAY_MS = 700;
const MOVES = ["wheel", "pointerdown", "keydown"];
// Alt+Shift with a letter presses a button.
const isMove = ({ type, key, altKey }) => type !== "keydown" || !(altKey || key === "Shift");

// A learner's cells have no marks, so the server names each notebook's tasks and levels, by cell ID.
export const marksOf = new WeakMap();
export const MARKS_ARRIVED = "labkit-marks";
const taskAt = (panel, { model }) => marksOf.get(panel)?.tasks[model.id];

const landings = new WeakMap(); // a notebook's `{ abort, keptCell }`, while `landOn` keeps a cell in sight
const isLanding = (panel) => landings.has(panel);
export const endLanding = (panel) => landings.get(panel)?.abort();

export async function goToCell(panel, index, align = "start") {
  if (index < 0) return;
  const { content } = panel;
  endLanding(panel);
  heldSight.delete(panel);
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

// Buttons act on what is in sight. A reflow or a reload changes that behind the learner's back, so from then until they
// scroll or select a cell, this has the IDs of the cells that they saw before: `{ visible, inSight }`.
const heldSight = new WeakMap();
const cellsWith = (panel, ids) => ids.map((id) => panel.content.widgets[indexOfCell(panel, id)]).filter(Boolean);
const idsOf = (cells) => cells.map(({ model }) => model.id);

const visibleCells = (panel) =>
  heldSight.has(panel) ? cellsWith(panel, heldSight.get(panel).visible) : cellsInFrame(panel);

function cellsInFrame({ content }) {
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
  if (heldSight.has(panel)) return cellsWith(panel, heldSight.get(panel).inSight);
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

const sightOf = (panel) => ({ visible: idsOf(visibleCells(panel)), inSight: idsOf(cellsInSight(panel)) });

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

// Shows the learner's cell again, and the task that they were looking at.
async function scrollBack(panel) {
  const { widgets, activeCellIndex } = panel.content;
  // An empty cell, such as the one below a drill, shows nothing of the learner's place.
  const index = widgets.slice(0, widgets.indexOf(cellOnScreen(panel)) + 1).findLastIndex(sourceOf);
  const task = answerInSight(panel);
  if (index < 0) return;
  // JupyterLab may have taken a distant cell out of the page.
  if (!widgets[index].node.offsetHeight) await panel.content.scrollToItem(index).catch(() => {});
  widgets[index].node.scrollIntoView({ block: "nearest" });
  const isNearTask = (other) => Math.abs(widgets.indexOf(task) - other) <= 1;
  const isDone = task?.model.executionCount && !task.model.outputs.toJSON().some((out) => isVerdict(out, "unmet"));
  if (isDone && widgets.indexOf(task) < activeCellIndex) return; // its text would push the cursor out of sight
  if (task && [index, activeCellIndex].some(isNearTask)) revealTask(panel, task);
}

// Text reflows when a notebook changes its width, and a result's pane takes some of its height.
function holdSightOnResize(panel) {
  const { content } = panel;
  const size = () => [content.node.offsetWidth, content.node.offsetHeight];
  let [width, height] = size();
  let seen = sightOf(panel);

  function remember() {
    if (String(size()) !== String([width, height])) return; // this scroll is an effect of the resize
    // The table of contents or a search may have led elsewhere.
    const isElsewhere = () => !cellsInFrame(panel).some((cell) => visibleCells(panel).includes(cell));
    if (heldSight.has(panel) && !isLanding(panel) && isElsewhere()) heldSight.delete(panel);
    seen = sightOf(panel);
  }
  function release() {
    heldSight.delete(panel);
    remember();
  }
  const observer = new ResizeObserver(() => {
    const [newWidth, newHeight] = size();
    if (newWidth === width && newHeight === height) return remember();
    const isOpening =
      isLanding(panel) && (!panel.isRevealed || cellsInFrame(panel).some((cell) => cell.isPlaceholder()));
    if (seen.visible.length && !isOpening && !heldSight.has(panel)) heldSight.set(panel, seen);
    if (!newWidth) return; // behind another tab
    if (newWidth !== width && heldSight.has(panel) && !isLanding(panel)) scrollBack(panel);
    [width, height] = [newWidth, newHeight];
  });
  for (const node of [content.node, content.viewportNode]) observer.observe(node);
  content.node.addEventListener("scroll", remember, true);
  for (const type of MOVES)
    content.node.addEventListener(type, (event) => isMove(event) && release(), { capture: true, passive: true });
  content.activeCellChanged.connect(() => {
    release();
    // It is about to be scrolled into sight.
    const selected = idsOf(content.widgets.slice(content.activeCellIndex, content.activeCellIndex + 2));
    if (!seen.visible.includes(selected[0])) seen = { visible: selected.slice(0, 1), inSight: selected };
  });
  panel.disposed.connect(() => observer.disconnect());
}

// JupyterLab draws cells from the top, and only while the page is idle, so a busy machine can take minutes to reach
// `cell`. Each update draws some more. Returns when that cell is there, and goes on with the rest.
function drawCells(notebook, cell) {
  const drawMore = () => {
    if (notebook.isDisposed || !notebook.widgets.some((other) => other.isPlaceholder())) return;
    notebook.update();
    setTimeout(drawMore);
  };
  drawMore();
  return cell.ready;
}

// Selects a cell, and keeps it in sight until the learner moves on. One scroll would not do: the heights above it
// change as their text and pictures arrive.
export async function landOn(panel, index, align = "start", cursor = index) {
  if (index < 0) return;
  const { content } = panel;
  const [cell, selected] = [content.widgets[index], content.widgets[cursor]];
  const keptCell = () => (content.activeCell === selected ? cell : content.activeCell);
  function follow() {
    // One step on, as from a heading to its code, the learner still wants to see where they arrived.
    if ([cursor, cursor + 1].includes(content.activeCellIndex)) cell.node.scrollIntoView({ block: align });
    if (keptCell() !== cell) keptCell()?.node.scrollIntoView({ block: "nearest" });
  }
  const observer = new ResizeObserver(follow);
  const listeners = new AbortController();
  function abort() {
    landings.delete(panel);
    observer.disconnect();
    listeners.abort();
  }
  endLanding(panel);
  landings.set(panel, { abort, keptCell });
  for (const node of [content.node, content.viewportNode]) observer.observe(node);
  const options = { capture: true, passive: true, signal: listeners.signal };
  for (const type of MOVES)
    panel.node.addEventListener(type, (event) => isMove(event) && !isRunKey(event) && abort(), options);
  content.activeCellIndex = cursor;
  content.deselectAll();
  heldSight.delete(panel);
  await panel.revealed;
  if (content.viewModel.windowingActive) await content.scrollToItem(index, align).catch(() => {});
  else await drawCells(content, cell);
  if (!listeners.signal.aborted) follow();
}

// Goes to a part's heading. With `resumes`, a learner who has left off within that part stays there.
export function landOnPart(panel, parts, part, resumes) {
  const { activeCellIndex } = panel.content;
  const heading = part.cell === parts[0].cell ? 0 : indexOfHeading(panel, part);
  const isWithin = activeCellIndex >= heading && partAt(panel, parts, activeCellIndex).cell === part.cell;
  return landOn(panel, resumes && isWithin ? activeCellIndex : heading);
}

// Restores the learner's place in a notebook that has just opened, and saves it from then on. Returns the landing.
/** @param {Course} course */
export function keepPlace(panel, course) {
  const lessonPath = () => panel.context.path.slice(course.outline.root.length);
  const sightKey = () => `labkit-sight:${panel.context.path}`;
  const placeCell = () => (landings.get(panel)?.keptCell() ?? cellOnScreen(panel))?.model.id;
  let timer = 0;

  function save() {
    timer = 0;
    if (panel.isDisposed || course.path !== panel.context.path) return;
    const path = lessonPath();
    const { places } = course.outline;
    const cell = placeCell();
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
  function beforeReload() {
    if (timer) save();
    const cursor = panel.content.activeCell?.model.id;
    sessionStorage.setItem(sightKey(), JSON.stringify({ cell: placeCell(), cursor, ...sightOf(panel) }));
  }

  const parts = course.lessonAt(panel.context.path)?.parts ?? [];
  const routeStart = parts[0]?.is_skipped && parts.find((part) => !part.is_skipped);
  const sight = JSON.parse(sessionStorage.getItem(sightKey()) ?? "null");
  const place = sight?.cell ?? course.outline.places[lessonPath()];
  const index = routeStart && !place ? indexOfHeading(panel, routeStart) : indexOfCell(panel, place);
  sessionStorage.removeItem(sightKey());
  holdSightOnResize(panel);
  const cursor = indexOfCell(panel, sight?.cursor); // the learner may have scrolled away from it before a reload
  const { activeCellIndex } = panel.content; // a link to a heading may have selected one
  const landed =
    activeCellIndex > 0 ? landOn(panel, activeCellIndex) : landOn(panel, index, "start", cursor < 0 ? index : cursor);
  if (sight?.visible.length) heldSight.set(panel, sight);
  panel.model.cells.changed.connect(() => endLanding(panel));
  panel.content.activeCellChanged.connect(saveSoon);
  for (const type of ["scroll", "focusin"]) panel.content.node.addEventListener(type, saveSoon, true);
  window.addEventListener("beforeunload", beforeReload);
  panel.disposed.connect(() => {
    endLanding(panel);
    window.removeEventListener("beforeunload", beforeReload);
  });
  saveSoon();
  return landed;
}
