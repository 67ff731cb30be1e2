import assert from "node:assert/strict";
import { test } from "node:test";

import { readableOutput } from "../../../labkit/jupyter/labextension/modules/terminal.js";

test("an ended terminal keeps its colours, and loses titles and cursor movements", () => {
  assert.equal(readableOutput("\x1b]0;title\x07\x1b[2J\x1b[?25l\x1b[31mred\x1b[0m\r\n"), "\x1b[31mred\x1b[0m");
});

test("an ended terminal shows only the last version of a line", () => {
  assert.equal(readableOutput("10%\r100%\r\nlx\bs\x07"), "100%\nls");
});
