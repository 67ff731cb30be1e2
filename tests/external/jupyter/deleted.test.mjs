import assert from "node:assert/strict";
import { test } from "node:test";

import { DeletedCells } from "../../../labkit/jupyter/labextension/modules/deleted.js";

function lesson() {
  const given = [..."abcd"].map((id) => ({ id, cell_type: "code", source: id }));
  const cells = structuredClone(given);
  const sharedModel = { cells, insertCell: (index, cell) => cells.splice(index, 0, cell) };
  const notebook = { model: { sharedModel, contentChanged: { connect() {} } }, activate() {}, scrollToItem() {} };
  const stored = [];
  return { cells, stored, deleted: new DeletedCells(notebook, { given, deleted: [] }, (cell) => stored.push(cell)) };
}

for (const order of ["bc", "cb"])
  test(`cells return to their places when restored in the order ${order}`, () => {
    const { cells, deleted } = lesson();
    for (const _ of order) {
      cells.splice(1, 1);
      deleted.compare();
    }
    assert.equal(deleted.list()[0].id, "c");
    for (const id of order) {
      deleted.restore(deleted.find(id));
      deleted.compare();
    }
    assert.equal(cells.map(({ id }) => id).join(""), "abcd");
    assert.deepEqual(deleted.list(), []);
  });

test("a deleted cell keeps the learner's text, and an emptied one gets the lesson's", () => {
  const { cells, stored, deleted } = lesson();
  cells[1].source = "my answer";
  cells[2].source = " ";
  deleted.compare();
  cells.splice(1, 2);
  deleted.compare();
  assert.deepEqual(stored, [{ id: "b", cell_type: "code", source: "my answer", after: "a" }]);
  assert.equal(deleted.find("b").source, "my answer");
  assert.equal(deleted.find("c").source, "c");
});
