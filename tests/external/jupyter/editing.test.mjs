import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { nextColumn } from "../../../labkit/jupyter/labextension/modules/editor.js";
import { parseWritefile, typeOf } from "../../../labkit/jupyter/labextension/modules/languages.js";

for (const [source, type] of [
  ["%%writefile web/Dockerfile\nFROM busybox", "text/x-dockerfile"],
  ["%%writefile compose.yaml\nservices:", "text/x-yaml"],
  ["%%writefile notes.txt\n", undefined],
  ["# Task 15.1\n%%kubectl apply -f -\nkind: Pod", "text/x-yaml"],
  ["%%docker build -t web -\nFROM busybox", "text/x-dockerfile"],
  ["%%docker compose -f - build\nservices:", "text/x-yaml"],
  ["%docker run -d \\\n    --name web nginx\n%kubectl get pods", "text/x-sh"],
  ["%docker ps\nprint(1)", undefined],
  ["# a comment", undefined],
])
  test(`the language of ${JSON.stringify(source)}`, () => assert.equal(typeOf(source), type));

for (const [line, column] of [
  ["", 0],
  ["spec:", 2],
  ["spec: # a comment", 2],
  ["  # note:", 2],
  ["  replicas: 3", 2],
  ["  - name: web", 4],
  ["  - env:", 6],
  ["  - 8080:80", 2],
  ['  - "a: b"', 2],
  ["  script: |-", 4],
  ["base: &base", 2],
])
  test(`Enter after ${JSON.stringify(line)} indents by ${column}`, () => assert.equal(nextColumn(line), column));

// Python's parser is tested with the same cells.
for (const [source, parts] of JSON.parse(readFileSync(new URL("writefile_cells.json", import.meta.url), "utf8")))
  test(`the file of ${JSON.stringify(source)}`, () => {
    const cell = parseWritefile(source);
    assert.deepEqual(cell && [cell.name, cell.appends, cell.body], parts);
  });
