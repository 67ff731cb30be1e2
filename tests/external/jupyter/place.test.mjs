import assert from "node:assert/strict";
import { test } from "node:test";

import {
  cellsInSight,
  fileInSight,
  levelInSight,
  marksOf,
} from "../../../labkit/jupyter/labextension/modules/place.js";

const box = (top, height) => ({ getBoundingClientRect: () => ({ top, height, bottom: top + height }) });

// Returns a notebook of alternating text and code, with `middle` in the middle of the five cells on screen.
function notebook(sources, middle, tasks = {}) {
  const widgets = sources.map((source, index) => ({
    model: { id: index, type: index % 2 ? "code" : "markdown", sharedModel: { source } },
    node: box((index - middle + 2) * 100, 100),
  }));
  const panel = { content: { widgets, node: box(0, 500) } };
  marksOf.set(panel, { tasks, levels: {} });
  return panel;
}

const LEVELS = [
  "## Level 1",
  "# YOUR CODE HERE",
  "## Level 2",
  "%%writefile market.yaml\nname: market\nservices:",
  "Write the file.",
  "%%writefile app/Dockerfile\n# Aufgabe 25.2\n____",
];

test("the task in the middle comes before one at the edge", () => {
  const ids = cellsInSight(notebook(LEVELS, 2)).map(({ model }) => model.id);
  assert.deepEqual(ids, [2, 3, 1, 0, 4, 5]);
});

test("the next level's file is not this task's", () => {
  assert.equal(fileInSight(notebook(LEVELS, 1)), null);
});

test("a file starts with what its cell gives", () => {
  const panel = notebook(LEVELS, 4, { 5: { caption: "# Aufgabe 25.2", edited_file: "" } });
  assert.deepEqual(fileInSight(notebook(LEVELS, 2)), { name: "market.yaml", content: "name: market\nservices:\n" });
  assert.deepEqual(fileInSight(panel), { name: "app/Dockerfile", content: "" });
});

test("a task names the file that it applies or edits", () => {
  const applying = notebook(["## 1", "%%writefile a.yaml && kubectl apply -f a.yaml\n____"], 1);
  const editing = notebook(["## 1", "# Aufgabe\n____"], 1, { 1: { caption: "# Aufgabe", edited_file: "a.yaml" } });
  for (const panel of [applying, editing]) assert.deepEqual(fileInSight(panel), { name: "a.yaml", content: "" });
});

test("a page without cells has no file", () => {
  assert.equal(fileInSight({ content: { node: box(0, 500) } }), null);
});

const EXERCISE = [
  "## Erste Stufe: Daten",
  "# YOUR CODE HERE",
  "## Zweite Stufe: ein Vorfall",
  "%lab drill incident volumes --seed {seed}",
  "Repair it.",
  "# YOUR CODE HERE",
  "## Check your work",
  "%check",
  "## Hand in",
  "%handin",
  "The end.",
];

function exercise(middle, active) {
  const panel = notebook(EXERCISE, middle);
  const { widgets } = panel.content;
  for (const { model } of widgets)
    model.getMetadata = () => ({ solution: model.sharedModel.source === "# YOUR CODE HERE" });
  marksOf.get(panel).levels = { 0: 1, 2: 2 };
  panel.content.activeCell = widgets[active];
  return panel;
}

test("the level is that of the selected cell, or of the screen's middle once that cell is out of sight", () => {
  assert.equal(levelInSight(exercise(3, 1))?.number, "1");
  assert.equal(levelInSight(exercise(5, 1))?.incident, "volumes");
  assert.equal(levelInSight(exercise(9, 9)), undefined);
});

test("Shift+Enter on a level's last cell does not leave the level", () => {
  const panel = exercise(2, 2);
  assert.equal(levelInSight(panel, panel.content.widgets[1])?.number, "1");
  assert.equal(levelInSight(panel, null)?.number, "2");
  assert.equal(levelInSight(exercise(6, 6))?.number, "2");
});
