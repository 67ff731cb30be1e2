import assert from "node:assert/strict";
import { test } from "node:test";

import { cellsInSight, fileInSight } from "../../labkit/notebook/jupyter/labextension/modules/place.js";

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
