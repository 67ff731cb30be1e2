"""`make test-all` leaves out no file, and repeats a part only when its result no longer counts."""

import shlex
from pathlib import Path

import pytest

from tests import run_parts
from tests.parts import PARTS, Part
from tests.run_parts import ROOT, Result, journal_of


@pytest.fixture(autouse=True)
def results(tmp_path, monkeypatch):
    monkeypatch.setattr(run_parts, "RESULTS", tmp_path)


def test_every_test_file_is_in_a_part():
    remaining = {path.relative_to(ROOT) for path in ROOT.glob("tests/**/test_*.py")}
    assert remaining
    for part in PARTS:
        words = shlex.split(part.command) if part.is_pytest else []
        named = {Path(word) for word in words if word.startswith("tests/")}
        ignored = {Path(word.partition("=")[2]) for word in words if word.startswith("--ignore=")}
        for file in list(remaining):
            places = {file, *file.parents}
            if places & named and not places & ignored:
                remaining.remove(file)
    assert remaining == set()


@pytest.mark.parametrize(("status", "state", "runs"), [(0, "passed", 2), (1, "FAILED", 3)])
def test_a_part_runs_again_after_a_failure_or_a_change(tmp_path, status, state, runs):
    part = Part("sample", f"sh -c 'echo >>{tmp_path}/runs; exit {status}'", programs=())
    for revision in ("first", "first", "second"):
        run_parts.run(part, revision)
    assert (tmp_path / "runs").read_text() == "\n" * runs
    assert run_parts.describe(part).split()[:3] == ["sample", state, "second"]


@pytest.mark.parametrize(
    ("revision", "outcome", "is_resumed"),
    [("same", "passed", True), ("same", "failed", False), ("other", "passed", False)],
)
def test_only_an_unchanged_part_without_a_failure_is_resumed(revision, outcome, is_resumed):
    part = Part("sample", "true", programs=())
    Result("same", "unfinished").write(part)
    journal_of(part).write_text(f"{outcome} tests/test_a.py::test_a\n")
    run_parts.run(part, revision)
    assert journal_of(part).exists() == is_resumed


def test_a_name_selects_its_shards_and_no_other_part():
    names = [part.name for part in run_parts.select(["rootless", "wire-2"])]
    assert {"rootless-1", "rootless-2", "wire-2"} <= set(names)
    assert {"rootless-network", "wire-1"}.isdisjoint(names)
    with pytest.raises(SystemExit, match="no part 'wir'"):
        run_parts.select(["wir"])
