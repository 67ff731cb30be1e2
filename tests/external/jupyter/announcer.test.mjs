import assert from "node:assert/strict";
import { test } from "node:test";

import { spokenResults } from "../../../labkit/jupyter/labextension/modules/announcer.js";

test("only marked Markdown is spoken, and without its markup", () => {
  const data = { "text/markdown": "> ### **Part 1** is finished.\n> - Next: [`init`](#cell-id=b), about 20 minutes" };
  const outputs = [{ text: "a log" }, { data }, { data, metadata: { labkit: { spoken: true } } }];
  assert.deepEqual(spokenResults(outputs), ["Part 1 is finished.\nNext: init, about 20 minutes"]);
});
