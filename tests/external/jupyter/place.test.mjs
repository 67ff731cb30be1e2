import assert from "node:assert/strict";
import { test } from "node:test";

import { cellsInSight, fileInSight, levelInSight } from "../../../labkit/jupyter/labextension/modules/place.js";

const box = (top, height) => ({ getBoundingClientRect: () => ({ top, height, bottom: top + height }) });

// Returns a notebook of alternating text and code, with `middle` in the middle of the five cells on screen.
function notebook(sources, middle) {
  const widgets = sources.map((source, index) => ({
    model: { id: index, type: index % 2 ? "code" : "markdown", sharedModel: { source } },
    node: box((index - middle + 2) * 100, 100),
  }));
  return { content: { widgets, node: box(0, 500) } };
}

const LEVELS = [
  "## Level 1",
  "# YOUR CODE HERE",
  "## Level 2",
  "%%writefile market.yaml\nname: market\nservices:",
  "Write the file.",
  "%%writefile app/Dockerfile\n# Task 25.2\n____",
];

test("the task in the middle comes before one at the edge", () => {
  const ids = cellsInSight(notebook(LEVELS, 2)).map(({ model }) => model.id);
  assert.deepEqual(ids, [2, 3, 1, 0, 4, 5]);
});

test("the next level's file is not this task's", () => {
  assert.equal(fileInSight(notebook(LEVELS, 1)), null);
});

test("a file starts with what its cell gives", () => {
  assert.deepEqual(fileInSight(notebook(LEVELS, 2)), { name: "market.yaml", content: "name: market\nservices:\n" });
  assert.deepEqual(fileInSight(notebook(LEVELS, 4)), { name: "app/Dockerfile", content: "" });
});

test("a task names the file that it applies or edits", () => {
  for (const source of ["%%writefile a.yaml && kubectl apply -f a.yaml\n____", "# Task 16.2a: edit a.yaml, and\n____"])
    assert.deepEqual(fileInSight(notebook(["## 1", source], 1)), { name: "a.yaml", content: "" });
});

test("a page without cells has no file", () => {
  assert.equal(fileInSight({ content: { node: box(0, 500) } }), null);
});

const EXERCISE = [
  "## Level 1: data",
  "# YOUR CODE HERE",
  "## Level 2: an incident",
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
