import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { serializeSaves, waitForSaves } from "../../../labkit/jupyter/labextension/modules/save_queue.js";

test("a save waits for the previous one, and runs even if that failed", async () => {
  const saves = [];
  const context = { save: () => new Promise((resolve, reject) => saves.push({ resolve, reject })) };
  serializeSaves(context);
  const first = context.save();
  context.save();
  await setImmediate();
  assert.equal(saves.length, 1);
  saves[0].reject(new Error("disk full"));
  await assert.rejects(first, /disk full/);
  await setImmediate();
  assert.equal(saves.length, 2);
});

test("waiting includes a save that is queued in the meantime", async () => {
  let count = 0;
  const context = { save: () => setImmediate().then(() => count++) };
  serializeSaves(context);
  serializeSaves(context); // a second queue would wait for itself
  context.save();
  const waiting = waitForSaves(context);
  context.save();
  await waiting;
  assert.equal(count, 2);
  await waitForSaves(undefined); // a terminal has no document
});

test("a queued save is dropped if the document has been closed", async () => {
  const context = { save: assert.fail };
  serializeSaves(context);
  const saving = context.save();
  context.isDisposed = true;
  await saving;
});
