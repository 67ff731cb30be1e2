import assert from "node:assert/strict";
import { test } from "node:test";

import { RunningCell } from "../../../labkit/jupyter/labextension/modules/waits.js";

const message = (id, type, content) => ({ header: { msg_type: type }, parent_header: { msg_id: id }, content });
const input = (id, code) => message(id, "execute_input", { code });
const phase = (id, text) => message(id, "update_display_data", { metadata: { labkit: { phase: text } } });
const idle = (id) => message(id, "status", { execution_state: "idle" });

test("the seconds count from the key press, through the kernel's start and every phase", () => {
  const cell = new RunningCell();
  cell.schedule('labkit.learn("01.1")', 0);
  assert.equal(cell.line(1000), null);
  assert.deepEqual(cell.line(2000), { phase: "Waiting for the notebook's kernel", time: "2 s" });
  cell.receive(input("a", 'labkit.learn("01.1")'), 3000);
  cell.receive(phase("a", "Starting the lab"), 4000);
  cell.receive(idle("a widget's message"), 5000);
  assert.deepEqual(cell.line(65_000), { phase: "Starting the lab", time: "1 min 5 s" });
  cell.receive(phase("a", ""), 66_000);
  assert.equal(cell.line(66_000).phase, "The cell is running");
  cell.receive(idle("a"), 67_000);
  assert.equal(cell.isRunning, false);
});

test("a cell that does not use labkit gets no line, unless labkit reports a phase", () => {
  const cell = new RunningCell();
  cell.schedule("train()", 0);
  cell.receive(input("a", "train()"), 0);
  assert.equal(cell.line(9000), null);
  cell.receive(phase("a", "Starting the lab"), 9000);
  assert.deepEqual(cell.line(9000), { phase: "Starting the lab", time: "9 s" });
});

test("a cell that never reaches the kernel leaves no line, and ends no other cell's", () => {
  const cell = new RunningCell();
  cell.schedule("%docker ps", 0);
  cell.unschedule();
  assert.equal(cell.line(9000), null);
  cell.receive(input("a", "%docker ps"), 0);
  cell.unschedule();
  assert.equal(cell.line(9000).time, "9 s");
});
