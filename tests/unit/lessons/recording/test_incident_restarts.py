"""Where a replay starts an incident again, and which earlier work it leaves out."""

import hashlib
import json
import os
import shlex
import time
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.actor import RUN_VARIABLE
from labkit.client.ownership import history, record
from labkit.client.selection import Selection
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.exercise_history import ExerciseHistory
from labkit.lessons.recording.incident_restarts import Restart, note_restart
from labkit.lessons.recording.terminal_cells import TerminalWork
from labkit.lessons.recording.typed_history import read_history, record_typed
from labkit.lessons.recording.unsaved_work import SavedNotebook, find_unsaved

from .test_terminal_cells import OWNER, directory  # noqa: F401  # a fixture

AGAIN = "%lab drill incident volumes --again"
REMOVE, REPAIR = "%docker rm -f shop7", "%docker exec shop7 mend"
ORIGINAL = b"services: {}\n"
RESTART = Restart(
    "volumes",
    "shop7",
    ["shop7"],
    "drill-shop7",
    {"compose.yaml": hashlib.sha256(ORIGINAL).hexdigest()},
)


class Work:
    """A notebook whose incident is built, and the history of its lab."""

    def __init__(self):
        self.cells = {"level-1": "", "incident": "", "evidence": "", "repair": "", "below": ""}
        LabPaths.from_environment().prepare()
        history.open_exercise("test", Path.cwd(), paths=LabPaths.from_environment())
        self.run("incident", "%lab drill incident volumes --seed {seed}")
        Path("drill-shop7").mkdir()
        Path("drill-shop7/compose.yaml").write_bytes(ORIGINAL)

    def run(self, cell_id, source, request="", target="shop7"):
        step = str(time.time_ns())
        if cell_id != "labkit-panel":
            self.cells[cell_id] = source
        run = {"source": source, "at": time.time(), "deleted": []}
        record.add(
            record.OwnershipEntry(OWNER, step, "run", "", cell_id, "", run),
            paths=LabPaths.from_environment(),
        )
        if request:
            self._request(step, source, request, target)
        if "--again" in source:
            os.environ[RUN_VARIABLE] = f"{OWNER}/{step}"
            note_restart(RESTART, Selection.from_environment())
            del os.environ[RUN_VARIABLE]
        record.add(
            record.OwnershipEntry.event(OWNER, step, "effect", {}),
            paths=LabPaths.from_environment(),
        )

    def _request(self, step, command, request, target):
        detail = {"command": command, "request": request}
        record.add(
            record.OwnershipEntry(OWNER, step, "request", "", "", target, detail),
            paths=LabPaths.from_environment(),
        )

    def type(self, line, request, target="shop7"):
        def run(selection):
            self._request(history.current_run(selection)[1], f"%{line}", request, target)
            return 0

        record_typed(
            OWNER,
            Path.cwd(),
            CommandLine(shlex.split(line)),
            run,
            Selection.from_environment(),
            is_installed=False,
        )

    def remove(self, cell_id="repair"):
        self.run(cell_id, REMOVE, "DELETE /containers/shop7")

    def repair(self, cell_id="repair"):
        self.run(cell_id, REPAIR, "POST /containers/shop7/exec")

    @property
    def saved(self):
        return SavedNotebook("test.ipynb", time.time(), self.cells)

    def include(self, **options):
        """Add what Hand in offers to the notebook, and return it."""
        offered = TerminalWork(
            read_history(OWNER, LabPaths.from_environment()), self.saved, (), Path.cwd(), **options
        ).offered
        cells = {}
        for cell_id, source in self.cells.items():
            cells[cell_id] = source
            for above, code in offered:
                if above == cell_id:
                    cells[f"new-{len(self.cells)}-{len(cells)}"] = code
        self.cells = cells
        return offered

    def replayed(self):
        """Return the lines that the packed notebook runs after the incident's first build."""
        cells = [
            {"cell_type": "code", "id": cell_id, "metadata": {}, "source": source}
            for cell_id, source in self.cells.items()
        ]
        path = Path("test.ipynb").absolute()
        path.write_text(json.dumps({"cells": cells, "metadata": {}, "nbformat": 4}))
        packed = json.loads(
            ExerciseHistory(None, "test", path, lab=LabPaths.from_environment()).with_restarts(
                path.read_bytes()
            )
        )
        lines = "\n".join("".join(cell["source"]) for cell in packed["cells"]).splitlines()
        code = [line for line in lines if line and not line.startswith("#")]
        return code[code.index(self.cells["incident"]) + 1 :]


@pytest.fixture
def work():
    return Work()


def test_a_false_start_that_was_overwritten_needs_no_restart(work):
    work.run("evidence", "answer('evidence', 1)")
    work.remove()
    work.run("labkit-panel", AGAIN)
    work.repair()
    assert work.replayed() == ["answer('evidence', 1)", REPAIR]
    assert find_unsaved(record.entries(OWNER, LabPaths.from_environment()), work.saved, ()) == []


@pytest.mark.parametrize("origin", ["labkit-panel", "terminal", "deleted"])
def test_a_restart_that_is_in_no_cell_follows_the_false_start(work, origin):
    work.remove()
    if origin == "terminal":
        note_restart(RESTART, Selection.from_environment())
    else:
        work.run(origin, AGAIN)
        work.cells.pop(origin, None)
    work.repair("below")
    assert work.include() == []
    assert work.replayed() == [REMOVE, AGAIN, REPAIR]


def test_a_repair_above_the_restarts_cell_is_repeated_below_it(work):
    work.remove()
    work.run("below", AGAIN)
    work.repair()
    assert work.replayed() == [REPAIR, AGAIN, REPAIR]


def test_a_restart_above_the_false_start_is_repeated_below_it(work):
    work.remove("below")
    work.run("evidence", AGAIN)
    work.repair()
    assert work.replayed() == [AGAIN, REPAIR, REMOVE, AGAIN, REPAIR]


def test_a_notebook_in_the_order_of_its_runs_is_packed_as_it_is(work):
    for _ in range(2):
        work.remove("evidence")
        work.run("repair", AGAIN)
        work.repair("below")
    assert work.replayed() == [REMOVE, AGAIN, REPAIR]


def test_only_the_last_restart_is_repeated(work):
    for _ in range(10):
        work.remove()
        work.run("labkit-panel", AGAIN)
    work.repair("below")
    assert work.replayed() == [REMOVE, AGAIN, REPAIR]


def test_a_repair_before_the_restart_is_void_too(work):
    work.repair()
    work.run("labkit-panel", AGAIN)
    assert work.replayed() == [REPAIR, AGAIN]


def test_the_cells_of_other_levels_are_not_repeated(work):
    work.cells |= {"other": "", "other-repair": "", "last": ""}
    work.run("other", "%lab drill incident routine --seed {seed}")
    work.remove("last")
    work.run("labkit-panel", AGAIN)
    work.run("level-1", "%docker start a", "POST /containers/a/start", "a")
    work.run("other-repair", "%docker start b", "POST /containers/b/start", "b")
    work.repair()
    assert work.replayed()[-4:] == ["%docker start b", REMOVE, AGAIN, REPAIR]


@pytest.mark.parametrize(
    ("line", "request_line"),
    [
        ("docker rm -f shop7", "DELETE /containers/shop7"),
        ("kubectl -n shop7 delete pvc data", "DELETE /api/v1/namespaces/shop7/pvcs/data"),
    ],
)
def test_typed_commands_on_what_the_restart_removed_are_left_out(work, line, request_line):
    work.type(line, request_line)
    note_restart(RESTART, Selection.from_environment())
    work.type(REPAIR[1:], "POST /containers/shop7/exec")
    work.include()
    assert work.replayed() == [REPAIR]


def test_an_attempt_whose_effect_may_outlive_the_restart_is_repeated_whole(work):
    work.type(REPAIR[1:], "POST /containers/shop7/exec")
    work.type("docker commit shop7 saved", "POST /commit", "")
    note_restart(RESTART, Selection.from_environment())
    work.type("docker run saved", "POST /containers/c0ffee/start", "c0ffee")
    work.include()
    assert work.replayed() == [REPAIR, "%docker commit shop7 saved", AGAIN, "%docker run saved"]
    assert work.include() == []


def test_files_that_were_edited_after_the_restart_come_back_after_it(work):
    work.remove()
    work.run("labkit-panel", AGAIN)
    Path("drill-shop7/compose.yaml").unlink()
    Path("drill-shop7/.env").write_bytes(b"\xef\xbb\xbfPORT=80\n")
    work.repair("below")
    files = ["%%writefile drill-shop7/.env", "PORT=80", "!rm -f drill-shop7/compose.yaml"]
    assert work.replayed() == [REMOVE, AGAIN, *files, REPAIR]


def test_overwritten_code_is_offered_on_request_and_where_it_ran(work):
    work.remove()
    work.run("labkit-panel", AGAIN)
    work.repair()
    work.run("repair", "%docker restart shop7", "POST /containers/shop7/restart")
    assert work.include() == []
    work.include(with_overwritten=True)
    assert work.replayed() == [REPAIR, "%docker restart shop7"]
    assert work.include(with_overwritten=True) == []
