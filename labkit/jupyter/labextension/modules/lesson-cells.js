// The cells of a lesson in a learner's copy: text stays rendered, questions need no run, and deleted cells return.

import { DeletedCells } from "./deleted.js";
import { isVerdict, loadStyles } from "./elements.js";
import { MARKS_ARRIVED, marksOf } from "./place.js";
import { trustPreview } from "./previews.js";
import { connect } from "./requests.js";
import { chooseByNumber, foldQuestion, isPlainKey, nearestQuestion, showQuestion } from "./question.js";
import { foldStep } from "./view_steps.js";

const BLANK = "____";
const QUESTION = /^%%(ask|why)/;
const SIGNPOST = "labkit-skip-"; // as in lessons/outline/navigation.py
const RESTORE = "labkit:restore-cell";

const isQuestion = ({ model }) => model.type === "code" && QUESTION.test(model.sharedModel.source);

function protectText(cell) {
  cell.syncEditable = false; // the file is not changed
  cell.readOnly = true;
  cell.addClass("lk-text");
  cell.showEditorForReadOnly = false;
  cell.node.onkeydown = (event) => {
    if (event.key === "Enter" && isPlainKey(event)) event.stopPropagation(); // there is no editor to enter
  };
}

function selectBlank(editor, offset) {
  editor?.setSelection({ start: editor.getPositionAt(offset), end: editor.getPositionAt(offset + BLANK.length) });
}

// Handles a key on a selected cell whose editor does not have the focus.
function onCommandKey(notebook, { given }, event) {
  const { activeCell } = notebook;
  if (event.target !== activeCell?.node || activeCell.hasClass("lk-asks")) return;
  const question = nearestQuestion(notebook);
  const isCode = activeCell.model.type === "code";
  const isProtected = isCode ? question || given.some(({ id }) => id === activeCell.model.id) : activeCell.readOnly;
  if (isProtected) chooseByNumber(question, event); // JupyterLab would turn the cell into a heading
  if (!isCode) return;
  const { editor, model } = activeCell;
  const offset = model.sharedModel.source.indexOf(BLANK);
  if (event.key === "Enter" && isPlainKey(event) && offset >= 0) selectBlank(editor, offset);
}

// A click on the blank selects it, so that typing replaces it.
function onEditorClick({ activeCell }, { target }) {
  const editor = activeCell?.editor;
  if (!editor?.host.contains(target) || activeCell.model.type !== "code") return;
  const { start, end } = editor.getSelection();
  const cursor = editor.getOffsetAt(start);
  const offset = activeCell.model.sharedModel.source.indexOf(BLANK);
  const isOnBlank = offset >= 0 && cursor >= offset && cursor <= offset + BLANK.length;
  if (isOnBlank && cursor === editor.getOffsetAt(end)) selectBlank(editor, offset);
}

// A gap that is unfilled or wrong has shown no evidence yet, and neither has a cell that was held back.
function hasRun({ executionCount, outputs }) {
  const isRefusal = (output) => output.metadata?.labkit?.held || isVerdict(output, "unmet");
  return Boolean(executionCount) && !outputs.toJSON().some(isRefusal);
}

// The repair would give a diagnosis away, so the rest of its section is blurred until the learner has tested a guess.
function blurRepair(deciding, { widgets }) {
  if (hasRun(deciding.model)) return;
  for (const cell of widgets.slice(widgets.indexOf(deciding) + 1)) {
    if (cell.model.type === "markdown" && cell.model.sharedModel.source.startsWith("#")) break;
    if (hasRun(cell.model)) continue;
    cell.addClass("lk-spoiler");
    const reveal = () => cell.removeClass("lk-spoiler");
    // Not on selection: Shift+Enter selects the next cell after a wrong answer too.
    cell.node.addEventListener("pointerdown", reveal);
    cell.node.addEventListener("keydown", (event) => event.key === "Enter" && reveal());
    for (const { model } of [deciding, cell]) model.stateChanged.connect(() => hasRun(model) && reveal(), cell);
  }
}

// A why question tells the result of the experiment above it, so it opens when that has run.
function foldUntilEvidence(cell, { widgets }) {
  const above = widgets.slice(0, widgets.indexOf(cell)).reverse();
  const experiment = above.find(({ model }) => model.type === "code")?.model;
  if (!experiment || hasRun(experiment) || hasRun(cell.model)) return;
  const unfold = foldQuestion(cell, "Why? A question opens here when the cell above has run.");
  for (const model of [experiment, cell.model]) model.stateChanged.connect(() => hasRun(model) && unfold(), cell);
}

// A prediction's wording may give away the one before it, so it opens when that one's experiment is run or passed.
function foldUntilReached(cell, notebook) {
  const above = notebook.widgets.slice(0, notebook.widgets.indexOf(cell)).map(({ model }) => model);
  const isHeading = ({ type, sharedModel }) => type === "markdown" && sharedModel.source.startsWith("## ");
  const index = above.findLastIndex((model) => isHeading(model) || model.sharedModel.source.startsWith("%%ask"));
  const experiment = above.slice(index + 1).find(({ type }) => type === "code");
  const followsQuestion = QUESTION.test(above[index]?.sharedModel.source ?? "");
  const isPassed = () => notebook.activeCellIndex > notebook.widgets.findIndex(({ model }) => model === experiment);
  if (!followsQuestion || !experiment || hasRun(experiment) || isPassed()) return;
  const unfold = foldQuestion(cell, "This question opens when you have settled the one before it.");
  experiment.stateChanged.connect(() => hasRun(experiment) && unfold(), cell);
  notebook.activeCellChanged.connect(() => isPassed() && unfold(), cell);
}

function presentCells(panel, lesson, request) {
  const notebook = panel.content;
  const chapterTexts = new Map(lesson?.is_chapter ? lesson.given.map(({ id, source }) => [id, source]) : []);
  function present(cell) {
    if (!cell || cell.isDisposed) return;
    const { id, type, sharedModel } = cell.model;
    const question = lesson?.questions.find((candidate) => candidate.id === id);
    if (type === "markdown") {
      const isLocked = cell.model.getMetadata("nbgrader")?.locked && cell.model.getMetadata("editable") === false;
      // A text that the learner has changed holds their notes.
      if (isLocked || chapterTexts.get(id) === sharedModel.source) protectText(cell);
      if (id.startsWith(SIGNPOST)) cell.addClass("lk-signpost");
    } else if (lesson?.view_steps.includes(id) && chapterTexts.get(id) === sharedModel.source) {
      foldStep(cell);
    } else if (question && isQuestion(cell) && !cell.hasClass("lk-asks")) {
      showQuestion(cell, question, (choice) => request("cells/prediction", panel.context.path, { id, choice }));
      if (!question.chosen) (question.verdicts ? foldUntilEvidence : foldUntilReached)(cell, notebook);
    }
  }
  function presentAll() {
    for (const cell of notebook.widgets) cell.ready.then(() => present(cell));
  }
  notebook.model.cells.changed.connect(presentAll);
  // A change of any notebook setting resets `showEditorForReadOnly`.
  notebook.activeCellChanged.connect((_, cell) => cell?.ready.then(() => present(cell)));
  presentAll();
  for (const cell of notebook.widgets) if (lesson?.deciding_cells.includes(cell.model.id)) blurRepair(cell, notebook);
}

async function chooseAndRestore({ Dialog, InputDialog, showDialog }, deletedCells) {
  const title = "Restore a deleted cell";
  const cells = deletedCells.list();
  if (!cells.length)
    return showDialog({ title, body: "No cell of this notebook is missing.", buttons: [Dialog.okButton()] });
  const items = cells.map(({ source }, index) => `${index + 1}. ${source.replace(/\s+/g, " ").slice(0, 80).trim()}`);
  const label = "It returns to its place, with the text that it had.";
  const { value } = await InputDialog.getItem({ title, label, items, okLabel: "Restore" });
  if (value) await deletedCells.restore(cells[items.indexOf(value)]);
}

export async function makePlugin(loadShared) {
  await loadStyles("cards", "buttons", "question", "lesson");
  const { INotebookTracker } = await loadShared("@jupyterlab/notebook");
  const utilities = await loadShared("@jupyterlab/apputils");
  const { ICommandPalette, Notification, ToolbarButton } = utilities;
  const request = await connect(loadShared);
  const deletedCells = new WeakMap();

  async function prepare(panel) {
    await panel.context.ready;
    // Without the server's answer, the notebook works as in any other front end.
    const lesson = await request("cells", panel.context.path).catch(console.warn);
    if (panel.isDisposed) return;
    presentCells(panel, lesson, request);
    if (!lesson) return;
    marksOf.set(panel, lesson);
    panel.context.saveState.connect((_, state) => {
      if (state === "started") panel.content.widgets.filter(isQuestion).forEach(trustPreview);
    });
    panel.content.node.dispatchEvent(new Event(MARKS_ARRIVED));
    panel.content.node.addEventListener("keydown", (event) => onCommandKey(panel.content, lesson, event), true);
    panel.content.node.addEventListener("click", (event) => onEditorClick(panel.content, event));
    const warn = (error) =>
      Notification.warning(`The deleted cell can be restored only until you close this tab: ${error.message}.`, {
        autoClose: 8000,
      });
    const keep = (cell) => request("cells/deleted", panel.context.path, cell).catch(warn);
    deletedCells.set(panel, new DeletedCells(panel.content, lesson, keep));
    const onClick = () => chooseAndRestore(utilities, deletedCells.get(panel));
    const button = new ToolbarButton({
      label: "Restore cell",
      tooltip: "Restore cell: bring back a deleted cell",
      onClick,
    });
    panel.toolbar.insertAfter("cellType", RESTORE, button);
  }

  return {
    id: "labkit:lesson-cells",
    autoStart: true,
    requires: [INotebookTracker],
    optional: [ICommandPalette],
    activate(app, tracker, palette) {
      tracker.widgetAdded.connect((_, panel) => prepare(panel));
      app.commands.addCommand(RESTORE, {
        label: "Restore a Deleted Cell…",
        isVisible: () => deletedCells.has(tracker.currentWidget),
        execute: () => chooseAndRestore(utilities, deletedCells.get(tracker.currentWidget)),
      });
      app.contextMenu.addItem({ command: RESTORE, selector: ".jp-Notebook .jp-Cell", rank: 6 });
      palette?.addItem({ command: RESTORE, category: "Course" });
    },
  };
}
