"""Files that earlier releases wrote still load, and a moved import is no correction."""

import json
import os
import subprocess
import sys
import sysconfig
from pkgutil import resolve_name

import pytest
from IPython import InteractiveShell

from labkit import SAMPLES
from labkit.lessons.cells.pipeline import pipeline_of
from labkit.lessons.checks.checks import load_checks, run_checks_file
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.cell_merge import hashes
from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.course_copy import MARK
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import parse_notebook
from labkit.records.course.upgrade_imports import earlier_spellings, fingerprinted, upgrade_imports
from tests.support.public_names import code_in, labkit_imports
from tests.support.releases import EVERY_RELEASE, extract

pytestmark = pytest.mark.long

# The commands with which a release generated exercises, and the first release that had each.
GENERATORS = {
    "drill assign networks drill": "0.2.0",
    "project assign 3 milestone": "0.3.0",
    "exam assign midterm kube-expose": "0.5.0",
    "exercise new 30-own --incident own": "0.9.0",
}
FINGERPRINTS = """
import json, pathlib
from labkit.judging.exercise import Exercise

exercises = [Exercise.load(path.parent) for path in pathlib.Path().rglob("exercise.toml")]
print(json.dumps({str(e.folder): [e.digest.hex(), e.judged_by.checks] for e in exercises}))
"""


def run_release(folder, *args):
    """Run a release's own code. Without site, the editable install cannot redirect its imports."""
    paths = {"PYTHONPATH": sysconfig.get_path("purelib"), "LABKIT_HOME": str(folder / "home")}
    command = [sys.executable, "-S", *args]
    return subprocess.check_output(command, cwd=folder, env=os.environ | paths)


def files_of(version, folder):
    """Write a release with its course, and let it generate what it can."""
    extract(EVERY_RELEASE[version], folder, ":!tests", ":!docs")
    versions = list(EVERY_RELEASE)
    for line, first in GENERATORS.items():
        if versions.index(version) >= versions.index(first):
            run_release(folder, "-m", "labkit.cli", *line.split())
    written = ("notebooks", "exercises", "drill", "milestone", "midterm", "30-own")
    return [path for name in written for path in (folder / name).rglob("*")]


@pytest.mark.parametrize("version", EVERY_RELEASE)
def test_everything_that_a_release_wrote_can_be_imported(version, tmp_path):
    paths = files_of(version, tmp_path)
    names = {name for _, code in code_in(paths) for name in labkit_imports(upgrade_imports(code))}
    assert "labkit.checks.check" in names
    for name in names:
        resolve_name(name)
    for path in paths:
        if path.name == "checks.py":
            assert load_checks(path.parent)
        elif path.name.endswith(".checks.py"):
            assert run_checks_file(path).chapter


@pytest.mark.release
def test_the_digests_that_are_stored_with_marks_do_not_depend_on_the_imports(tmp_path):
    paths = files_of("0.10.0", tmp_path)
    stored = json.loads(run_release(tmp_path, "-c", FINGERPRINTS))
    assert len(stored) > 30

    def assert_digests_are_as_stored():
        for folder, digests in stored.items():
            exercise = Exercise.load(tmp_path / folder)
            assert [exercise.digest.hex(), exercise.judged_by.checks] == digests, folder

    assert_digests_are_as_stored()
    for path, _ in code_in(paths):
        path.write_text(upgrade_imports(path.read_text()))
    assert "labkit.exercises" in (tmp_path / "drill/checks.py").read_text()
    assert_digests_are_as_stored()


@pytest.mark.parametrize("is_edited", [False, True])
@pytest.mark.release
def test_a_copy_is_not_told_of_a_moved_import(is_edited, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    folder = copy_course(tmp_path / "copy").folder
    manifest = json.loads((folder / MARK).read_text())
    name = "exercises/build-raft/build-raft.ipynb"
    document = json.loads((folder / name).read_text())
    [cell] = [cell for cell in document["cells"] if "import maybe_commit" in source_of(cell)]
    cell.update(source=fingerprinted(source_of(cell)), execution_count=1)
    manifest["notebooks"][name] |= hashes([cell])
    manifest["files"][name] = "another"
    cell["source"] += "\n# mine" * is_edited
    (folder / name).write_text(before := json.dumps(document))
    (folder / MARK).write_text(json.dumps({**manifest, "format": 1}))
    assert "labkit.cluster.raft.commit" in before

    for _ in range(2):
        result = copy_course(folder)
        assert (result.update_notices(), result.new) == ([], [])
    assert (folder / name).read_text() == before


def test_a_cell_runs_with_its_old_import():
    shell = InteractiveShell()
    pipeline_of(shell)
    shell.run_cell("from labkit.tutor.samples import SAMPLES").raise_error()
    assert shell.user_ns["SAMPLES"] == SAMPLES


def test_only_code_cells_are_translated():
    line = "from labkit.commands.recording import repeat"
    cells = [{"cell_type": kind, "source": [line]} for kind in ("code", "markdown")]
    notebook = parse_notebook(json.dumps({"cells": cells}).encode("utf-16"))
    assert [cell.source for cell in notebook.cells] == ["from labkit import repeat", line]


@pytest.mark.parametrize(
    "line",
    [
        "from labkit.practice.drills import incident_file",
        "from labkit.notebook.drills_of_mine import x",
        "from mylabkit.tutor.samples import SAMPLES",
    ],
)
def test_a_name_that_only_begins_alike_stays(line):
    assert upgrade_imports(line) == line


def test_a_name_that_moved_twice_is_recognized_in_both_spellings():
    spellings = list(earlier_spellings("from labkit.exercises import examine"))
    assert "from labkit.practice.project.assignment import examine" in spellings
    assert "from labkit.notebook.project.assignment import examine" in spellings


def test_the_solution_of_a_drill_that_0_10_assigned_repairs_that_drill(monkeypatch):
    calls = []
    monkeypatch.setattr("labkit.solutions.repair_assignment", lambda *args: calls.append(args))
    line = "Runner(choose_drill(seed, 'volumes', 2, assigned=True), Path.cwd()).repair()"
    exec(upgrade_imports(f"seed = 7\n{line}"), {})
    assert calls == [(7, "volumes", 2)]
