"""The ownership record survives bad days, and a work directory takes no existing one's place."""

from __future__ import annotations

import os
import resource
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import labkit
from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.client import ownership
from labkit.client.ownership import OwnershipEntry, record
from labkit.client.ownership.guard import interrupt_deferred
from labkit.client.selection import Selection
from tests.support.acting import acting_for

pytestmark = pytest.mark.long

OWNER = "chapter:07"
WRITER = """
import sys
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import record
paths = LabPaths.from_environment()
for number in range(100):
    kept, dropped = (record.OwnershipEntry("chapter:07", "", kind, "", f"{sys.argv[1]}{number}", "")
                     for kind in ("container", "volume"))
    record.add(kept, dropped, paths=paths)
    record.forget("chapter:07", [dropped], paths)
"""


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    (tmp_path / "course").mkdir()
    monkeypatch.chdir(tmp_path / "course")
    return tmp_path / "home"


def container(identifier: str) -> OwnershipEntry:
    return OwnershipEntry(OWNER, "a", "container", "default", identifier, "web")


def test_two_writers_lose_no_entry() -> None:
    writers = [subprocess.Popen([sys.executable, "-c", WRITER, name]) for name in "ab"]
    assert [writer.wait() for writer in writers] == [0, 0]
    assert len({entry.id for entry in ownership.entries(OWNER, LabPaths.from_environment())}) == 200
    assert {entry.kind for entry in ownership.entries(OWNER, LabPaths.from_environment())} == {
        "container"
    }


def test_a_write_that_is_cut_off_is_named_and_damages_no_other_entry(home: Path) -> None:
    record.add(container("first"), paths=LabPaths.from_environment())
    size = (home / "owners" / f"{OWNER}.jsonl").stat().st_size
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    handler = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size + 10, limits[1]))
    try:
        with pytest.raises(SystemFailure, match="cannot record container web"):
            record.add(container("second"), paths=LabPaths.from_environment())
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        signal.signal(signal.SIGXFSZ, handler)
    record.add(container("third"), paths=LabPaths.from_environment())
    assert [entry.id for entry in ownership.entries(OWNER, LabPaths.from_environment())] == [
        "first",
        "third",
    ]


def test_a_learners_cell_has_no_owner_even_within_a_chapter() -> None:
    os.environ["LABKIT_CHAPTER"] = "07"
    with acting_for(None):
        assert Selection.from_environment().actor is None
        with acting_for(OWNER, "a"):
            assert Selection.from_environment().actor == (OWNER, "a")
        with pytest.raises(InvalidParameter, match="belongs in a cell of a chapter"):
            labkit.workdir()
    assert Selection.from_environment().actor == (OWNER, "")


def test_a_work_directory_is_created_fresh_and_removed_with_its_files() -> None:
    course = Path.cwd()
    (course / "work-07").mkdir()
    with acting_for(OWNER, "a"):
        work = labkit.workdir()
        (work / "site").mkdir()
        os.chdir("site")
        Path("index.html").write_text("1")
    with acting_for(OWNER, "b"):
        assert labkit.workdir() == work == course / "work-07-2"
        Path("site/index.html").write_text("22")
        Path("Dockerfile").write_text("FROM busybox")
    ownership.remove(OWNER, "b", selection=Selection.from_environment())
    assert {path.name for path in work.rglob("[!.]*")} == {"site", "index.html", "Dockerfile"}
    assert ownership.remove(OWNER, selection=Selection.from_environment()).kept == []
    assert (Path.cwd(), os.listdir()) == (course, ["work-07"])


@pytest.mark.parametrize(("interrupts", "is_finished"), [(1, True), (2, False)])
def test_only_a_second_interrupt_separates_a_creation_from_its_record(
    interrupts: int, is_finished: bool
) -> None:
    finished = []

    def create() -> None:
        with interrupt_deferred():
            for _ in range(interrupts):
                signal.raise_signal(signal.SIGINT)
            finished.append(True)

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            create()
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, previous)
    assert bool(finished) == is_finished
