import assert from "node:assert/strict";
import { test } from "node:test";
import { distanceToResult } from "../../../labkit/jupyter/labextension/modules/result_in_sight.js";
import { PressFilter } from "../../../labkit/views/common/presses.js";

const box = (top, bottom) => ({ top, bottom });
const FRAME = box(0, 500);

test("a result that fits is scrolled no further than it needs", () => {
  assert.equal(distanceToResult(FRAME, box(100, 300)), 0);
  assert.equal(distanceToResult(FRAME, box(-94, 300)), -100);
  assert.equal(distanceToResult(FRAME, box(400, 594)), 100);
});

test("the cursor below a result is shown, but never in place of the result's beginning", () => {
  assert.equal(distanceToResult(FRAME, box(400, 594), undefined, 40), 140);
  assert.equal(distanceToResult(FRAME, box(16, 494), undefined, 40), 10);
});

test("a long result shows its beginning, unless that would hide the verdict", () => {
  assert.equal(distanceToResult(FRAME, box(-194, 900), box(100, 140)), -200);
  assert.equal(distanceToResult(FRAME, box(6, 1200), box(754, 794)), 300);
  assert.equal(distanceToResult(FRAME, box(6, 1200), box(106, 1100)), 100);
});

function afterAssign(first) {
  const presses = new PressFilter();
  presses.note(first);
  assert.ok(presses.admits("assign", 1000));
  presses.noteEnd(1200);
  return presses;
}

for (const press of [
  { type: "pointerdown", clientX: 50, clientY: 50 },
  { type: "keydown", key: "Enter" },
])
  test(`a second ${press.type} does not reach the button that has taken the first one's place`, () => {
    const presses = afterAssign(press);
    presses.note(press);
    assert.equal(presses.admits("delete", 1300), false);
    assert.equal(presses.admits("delete", 2500), true);
  });

test("a quick learner may aim at another button, or repeat the same", () => {
  const presses = afterAssign({ type: "pointerdown", clientX: 50, clientY: 50 });
  assert.ok(presses.admits("assign", 1250));
  presses.note({ type: "pointermove", clientX: 120, clientY: 50 });
  assert.ok(presses.admits("delete", 1300));
});
