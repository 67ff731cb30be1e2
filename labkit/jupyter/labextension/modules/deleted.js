// The cells that were deleted from a notebook. JupyterLab's undo forgets them when the notebook is closed.

// Gives each cell the ID of the one above it.
const withPlaces = (cells) => cells.map((cell, index) => ({ ...cell, after: cells[index - 1]?.id ?? "" }));

export class DeletedCells {
  // `given` are the course's cells, and `deleted` those that `keep` has stored, oldest first.
  constructor(notebook, { given, deleted }, keep) {
    this.notebook = notebook;
    this.given = new Map(withPlaces(given).map((cell) => [cell.id, cell]));
    this.deleted = new Map(deleted.map((cell) => [cell.id, cell]));
    this.keep = keep;
    this.present = new Map();
    this.compare();
    // Not at once, because moving a cell deletes it and then inserts it.
    notebook.model.contentChanged.connect(() => queueMicrotask(() => this.compare()));
  }

  compare() {
    if (!this.notebook.model) return;
    const previous = this.present;
    const cells = this.notebook.model.sharedModel.cells.map(({ id, cell_type, source }) => ({ id, cell_type, source }));
    this.present = new Map(withPlaces(cells).map((cell) => [cell.id, cell]));
    for (const [id, cell] of previous) {
      if (this.present.has(id) || !cell.source.trim()) continue;
      this.deleted.delete(id);
      this.deleted.set(id, cell);
      this.keep(cell);
    }
  }

  // Returns the cells that can be restored, the latest first.
  list() {
    const ids = new Set([...[...this.deleted.keys()].reverse(), ...this.given.keys()]);
    return [...ids].filter((id) => !this.present.has(id)).map((id) => this.find(id));
  }

  find(id) {
    return { metadata: {}, ...this.given.get(id), ...this.deleted.get(id) };
  }

  restore({ after, ...cell }) {
    const visited = new Set();
    let above = after;
    while (above && !this.present.has(above) && !visited.has(above)) {
      visited.add(above);
      above = this.find(above).after;
    }
    const ids = [...this.present.keys()];
    // A lesson's cell also follows those that were deleted before it and have since returned.
    const givenIds = [...this.given.keys()];
    const earlier = givenIds.slice(0, givenIds.indexOf(cell.id) + 1).findLast((id) => this.present.has(id));
    const index = Math.max(ids.indexOf(above), ids.indexOf(earlier)) + 1;
    this.notebook.model.sharedModel.insertCell(index, cell);
    this.notebook.activeCellIndex = index;
    this.notebook.activate();
    return this.notebook.scrollToItem(index);
  }
}
