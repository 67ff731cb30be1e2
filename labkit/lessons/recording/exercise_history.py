"""The history of an exercise: what each cell and each typed command did, in order.

A saved notebook shows only the latest text of each cell. To find work that it lacks, labkit needs
to know what really ran. The history is a file in the exercise's lab, kept by
`client.ownership.record`. Each entry has a `kind`, and a `step`, which is the ID of the cell's run
or of the typed command that it belongs to:

    run       a cell started: its source, its ID and the time
    command   a typed command started; its arguments are in the store (`typed_history`)
    end       that command ended: its exit status, and the files that it wrote
    request   an API request changed the lab (`client.ownership.history`)
    effect    the objects, files and answers that changed in a run, or between two runs
    restart   an incident was started again (`incident_restarts`)
    offer     Hand in proposed cells to the student

`ExerciseHistory` writes the `run` and `effect` entries around each cell. Check and Hand in also
call it to compare the history with the notebook, which `unsaved_work` and `terminal_cells` do.
"""

from __future__ import annotations

import hashlib
import math
import os
import time
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import history, record
from labkit.lessons.cells.kernel_selection import publish
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.cells.statuses import collect_statuses, running_magic
from labkit.lessons.checks.state.inventory import Inventory, Item, selected_inventory
from labkit.lessons.recording.exported_manifests import portable_file, portable_text
from labkit.lessons.recording.folder import read_file, stamps
from labkit.lessons.recording.incident_restarts import last_restarts
from labkit.lessons.recording.recorded_ids import describe_pasted, without_replaced
from labkit.records.course.answers import answers_for
from labkit.records.course.course_panel import PANEL_CELL
from labkit.records.course.editions import edition_folder
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import Attachment, parse_document, serialize
from labkit.records.course.upgrade_imports import fingerprinted
from labkit.records.exam_journal import running_exam
from labkit.views.common.output import VS_CODE_FILE

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.lessons.checks.report import Unsaved
    from labkit.lessons.recording.terminal_cells import TerminalWork
    from labkit.lessons.recording.typed_command import History, TypedCommand
    from labkit.lessons.recording.unsaved_work import SavedNotebook


_MAX_ENTRIES = 4000


def notebook_file(exercise: str, shell: InteractiveShell | None = None) -> str:
    """Return this kernel's notebook if VS Code or Jupyter names it, else the exercise's."""
    path = str(shell.user_ns.get(VS_CODE_FILE, "")) if shell else ""
    if path.endswith(".ipynb"):
        return path
    name = Path(os.getenv("JPY_SESSION_NAME", "")).name
    return name if name.endswith(".ipynb") and Path(name).is_file() else f"{exercise}.ipynb"


def _digest(source: str) -> str:
    """Return a digest that tells a notebook's cells apart, and is too short to confirm a secret."""
    return hashlib.sha256(fingerprinted(source).strip().encode(errors="replace")).hexdigest()[:5]


def _code_cell(source: str, cell_id: str) -> dict[str, Any]:
    cell: dict[str, Any] = {"id": cell_id} if cell_id else {}  # notebooks before 4.5 have no IDs
    cell |= {"cell_type": "code", "execution_count": None, "metadata": {}, "outputs": []}
    return cell | {"source": source}


class ExerciseHistory(Stage):
    """The pipeline stage that records an exercise's cells, and the reader of that history.

    `labkit handin` runs outside a kernel, so it passes no `shell`, and only reads.
    """

    slot = Slot.HISTORY

    def __init__(
        self,
        shell: InteractiveShell | None,
        exercise: str,
        path: Path | None = None,
        *,
        lab: LabPaths,
    ) -> None:
        self.exercise = exercise
        self.lab = lab
        """The lab that has the history."""
        self._optional_shell = shell
        self._owner = history.owner_of(exercise)
        self.path = path or Path(notebook_file(exercise, shell)).absolute()
        self._inventory = Inventory({}, is_complete=False)
        self._known: dict[str, Item] = {}
        """Every object that this kernel has seen: a cell may name one that it has removed."""
        self._answers: dict[str, Any] = {}
        self._stamps = stamps(self.path.parent)
        self._run = ""
        self._cell = ExitStack()
        self._statuses: list[tuple[str, int]] = []
        self._edition: Path | None = None
        self._cleans_exports = False
        self.has_lower_mark = False
        """Whether the last hand-in earned less than Check. `offer` then proposes more code."""

    @property
    def _shell(self) -> InteractiveShell:
        assert self._optional_shell is not None  # `labkit handin` has none, and only compares
        return self._optional_shell

    def edition(self, folder: Path) -> Path:
        """Return the directory of the notebook's edition of the exercise in `folder`."""
        if self.path.exists():  # a kernel is not told when its notebook is renamed
            self._edition = edition_folder(folder, self.path)
        return self._edition or folder

    def install(self) -> None:
        """Add the stage to the pipeline, and record the running cell, which loads labkit."""
        entries = record.entries(self._owner, self.lab)
        # Old entries are dropped, unless there is a typed command: placing it needs them all.
        if not any(entry.kind == "command" for entry in entries):
            record.forget(self._owner, entries[:-_MAX_ENTRIES], self.lab)
        history.set_command(self._command)
        pipeline_of(self._shell).add(self)
        self._begin(CellRun.of(self._shell))

    def begin_in(self, lab: LabPaths, directory: Path) -> None:
        """Continue in a newly selected lab, with the notebook in `directory`."""
        self.lab, self.path = lab, directory / self.path.name
        self._inventory = Inventory({}, is_complete=False)
        self._stamps = stamps(directory)

    def make_exports_portable(self) -> None:
        """Clean exported manifests as the grader does, in the copy that plain papermill runs."""
        for name in stamps(self.path.parent):
            file = Attachment(name, read_file(self.path.parent / name) or b"")
            if (portable := portable_file(file)) != file:
                replace_file(self.path.parent / name, portable.data)
        self._cleans_exports = True

    def transform(self, lines: list[str]) -> list[str]:
        if not self._cleans_exports:
            return lines
        return portable_text("".join(lines)).splitlines(keepends=True)

    def uninstall(self) -> None:
        """Remove the stage."""
        pipeline_of(self._shell).remove(self.slot)
        self.finish_cell(CellRun.of(self._shell))

    def _saved(self) -> SavedNotebook:
        from labkit.lessons.recording.unsaved_work import SavedNotebook

        saved = SavedNotebook(self.path.name)
        with suppress(OSError, InvalidParameter, LookupError, AttributeError):
            stored = parse_document(self.path.read_bytes())["cells"]
            cells = {
                str(cell.get("id", number)): source_of(cell)
                for number, cell in enumerate(stored)
                if cell["cell_type"] == "code"
                or cell["metadata"].get("nbgrader", {}).get("solution")  # it is graded as code
            }
            saved = SavedNotebook(self.path.name, self.path.stat().st_mtime, cells)
        return saved

    def has_run_since_saved(self) -> bool:
        """Return whether code has run that the notebook's file does not have yet."""
        from labkit.lessons.recording.unsaved_work import current_cells

        saved = self._saved()
        cells = current_cells(record.entries(self._owner, self.lab), saved)
        sources = [source for cell_id, source in cells.items() if cell_id != PANEL_CELL]
        return not {*saved.cells.values(), "%check", "%handin"}.issuperset(sources)

    def compare(self) -> tuple[list[Unsaved], list[dict[str, Any]]]:
        """Return the work that the notebook lacks, and the records of all pasted IDs.

        `recorded_ids` explains those records.
        """
        from labkit.lessons.recording.unsaved_work import current_cells, find_unsaved

        recorded, saved, live = self._state()
        entries, typed = recorded.entries, self._terminal_work(recorded, saved, live)
        unsaved = [*find_unsaved(entries, saved, live, typed.edited_files), *typed.unsaved]
        sources = [*current_cells(entries, saved).values(), *(work.code for work in unsaved)]
        sources += [code for _, code in typed.offered]
        code, pasted = "\n".join(sources), {}
        for entry in entries:
            for item in entry.detail.get("pasted", ()):
                if entry.kind != "run" or item["text"] in code:
                    pasted[item["text"]] = item
        return unsaved, [*pasted.values(), *self._pasted(code)]

    def terminal_work(self) -> TerminalWork:
        """Return the cells that repeat the work in a terminal and an editor."""
        return self._terminal_work(*self._state())

    def offer(self) -> TerminalWork:
        """Return the cells that Hand in proposes to add, and record that they were proposed.

        After a lower mark, they include the code of cells that were edited or deleted.
        """
        from labkit.lessons.recording.terminal_cells import TerminalWork

        recorded, saved, live = self._state()
        work = TerminalWork(
            recorded, saved, live, self.path.parent, with_overwritten=self.has_lower_mark
        )
        if work.offered:  # the cells may hold secrets, and the history is not encrypted
            offered = [_digest(source) for _, source in work.offered]
            self._add("offer", "offer", "", "", {"offered": offered, "cells": list(saved.cells)})
        return work

    def typed_commands(self) -> list[TypedCommand]:
        """Return the commands that were typed in this exercise's terminals."""
        return list(self._read(self._saved()).commands.values())

    def added_cells(self) -> list[str]:
        """Return the IDs of the saved cells that came from an offer, and were not edited since."""
        offers = [
            entry.detail for entry in record.entries(self._owner, self.lab) if entry.kind == "offer"
        ]
        added = []
        for cell_id, source in self._saved().cells.items():
            digest = _digest(source)
            if any(
                digest in offer["offered"] and cell_id not in offer["cells"] for offer in offers
            ):
                added.append(cell_id)
        return added

    def with_restarts(self, notebook: bytes) -> bytes:
        """Return the saved notebook with the cells that repeat each incident's last restart."""
        from labkit.lessons.recording.terminal_cells import TerminalWork

        if not last_restarts(record.entries(self._owner, self.lab)):
            return notebook
        saved = replace(self._saved(), saved_at=math.inf)  # only the file's cells are packed
        work = TerminalWork(self._read(saved), saved, (), self.path.parent, only_restarts=True)
        if not work.offered:
            return notebook
        document, cells = parse_document(notebook), []
        for number, cell in enumerate(document["cells"]):
            cells.append(cell)
            for index, (above, source) in enumerate(work.offered):
                if above == str(cell.get("id", number)):
                    cells.append(_code_cell(source, f"restart-{index}" if "id" in cell else ""))
        return serialize({**document, "cells": cells}).encode()

    def _read(self, saved: SavedNotebook) -> History:
        from labkit.lessons.recording.typed_history import read_history

        return read_history(self._owner, self.lab, "\n".join(saved.cells.values()))

    def _state(self) -> tuple[History, SavedNotebook, dict[str, Item]]:
        saved, inventory = self._saved(), self._take_inventory()
        return self._read(saved), saved, inventory.items if inventory.is_complete else self._known

    def _terminal_work(
        self, recorded: History, saved: SavedNotebook, live: dict[str, Item]
    ) -> TerminalWork:
        from labkit.lessons.recording.terminal_cells import TerminalWork

        return TerminalWork(recorded, saved, live, self.path.parent)

    def _command(self) -> str | None:
        """Return the running magic's line, under which the clients record their requests.

        Between cells it is None, so that the requests of background threads are not recorded.
        """
        if not self._run:
            return None
        return f"%{line}" if (line := running_magic()) else ""

    def start_cell(self, cell: CellRun) -> None:
        if cell.is_in_history and not self._run:  # `install` may have begun it
            self._begin(cell)

    def _begin(self, cell: CellRun) -> None:
        self.lab = cell.selection.paths
        self._record_effect(os.urandom(6).hex())
        self._run = os.urandom(6).hex()
        deleted = cell.metadata.get("deletedCells") or []
        pasted = self._pasted(cell.source)
        detail = {"source": cell.source, "at": time.time(), "deleted": deleted, "pasted": pasted}
        self._add(self._run, "run", cell.id or "", self.path.name, detail)
        publish(replace(cell.selection, cell_run=f"{self._owner}/{self._run}"))
        if not running_exam(self.lab):  # an exam collects the statuses for its own journal
            self._statuses = self._cell.enter_context(collect_statuses())
        if pasted:
            metadata = {"labkit": {"pasted": pasted}}
            self._shell.display_pub.publish({"text/plain": ""}, metadata=metadata)

    def finish_cell(self, cell: CellRun) -> None:
        run, self._run = self._run, ""
        self.lab = publish(replace(cell.selection, cell_run="")).paths
        if run:
            self._cell.close()
            self._record_effect(run, has_failed=any(status for _, status in self._statuses))
            history.open_exercise(self.exercise, self.path.parent, paths=self.lab)

    def _pasted(self, source: str) -> list[dict[str, Any]]:
        items = without_replaced(self._known.values(), self._inventory.items.values())
        if not describe_pasted(source, items):
            return []
        chosen = {entry.detail.get("name", "") for entry in record.entries(self._owner, self.lab)}
        return describe_pasted(source, items, chosen)

    def _take_inventory(self) -> Inventory:
        inventory = selected_inventory(self.lab)
        self._known.update(inventory.items)
        return inventory

    def _record_effect(self, step: str, *, has_failed: bool = False) -> None:
        """Record how the lab and the answers have changed since the last call."""
        earlier, self._inventory = self._inventory, self._take_inventory()
        answers, self._answers = self._answers, answers_for(self.exercise)
        before, after = earlier.items, self._inventory.items
        earlier_stamps, self._stamps = self._stamps, stamps(self.path.parent)
        written = dict(sorted(self._stamps.items() - earlier_stamps.items()))
        detail: dict[str, Any] = {
            "has_failed": has_failed,
            "files": list(written),
            "stamps": written,
            "answers": [key for key, value in self._answers.items() if answers.get(key) != value],
            "names": {
                id_: [item.name, *item.volumes]
                for id_, item in (before | after).items()
                if item.kind not in ("token", "task", "digest")
            },
        }
        if earlier.is_complete and self._inventory.is_complete:
            titles = {
                id_: "" if item.is_managed else f"{item.kind.partition(' ')[0]} {item.name}"
                for id_, item in after.items()
                if id_ in detail["names"]
                and (id_ not in before or before[id_].version != item.version)
            }
            detail["created"] = {id_: title for id_, title in titles.items() if id_ not in before}
            detail["changed"] = {id_: title for id_, title in titles.items() if id_ in before}
        self._add(step, "effect", "", "", detail)

    def _add(self, step: str, kind: str, id_: str, name: str, detail: dict[str, Any]) -> None:
        with suppress(LabkitError):  # a full disk must not fail the student's cell
            record.add(
                record.OwnershipEntry(self._owner, step, kind, "", id_, name, detail),
                paths=self.lab,
            )
