"""Chapters run from top to bottom; solutions earn all points, untouched exercises none."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
import warnings
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.grading.runner import Grader
from labkit.grading.sandbox.lab import LabFactory
from labkit.grading.sandbox.launcher import Zygote
from labkit.grading.self_check import run_self_check
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import MIME_TYPE
from tests.support.exercises import untouched
from tests.support.learners.shops import use_shops

from .conftest import ROOT, need_images, over_unix_sockets, remove_everything, with_tiers

CHAPTERS = sorted((ROOT / "notebooks").glob("*.ipynb"))
EXERCISES = sorted(path.parent for path in (ROOT / "exercises").glob("*/checks.py"))
SOLUTIONS = [folder / "solution.ipynb" for folder in EXERCISES]
# The grader runs every exercise and solution, and tests/tools/rootless every solution in a kernel.
SAMPLE = [folder for folder in EXERCISES if folder.name[:2] in ("02", "05", "09", "12", "16")]
ALL = [*CHAPTERS, *SOLUTIONS]

namespaces = pytest.mark.namespaces


def name(path: Path) -> str:
    return str(path.relative_to(ROOT))


def execute(path: Path, out: Path, *, engine: str | None, seed: int, cwd: Path) -> Any:
    """Run a notebook as `papermill PATH OUT -p seed N [--engine …]` does."""
    with warnings.catch_warnings(), over_unix_sockets() as config:
        warnings.simplefilter("ignore")
        import papermill

        from labkit.grading.papermill_engine import register

        register()
        return papermill.execute_notebook(
            str(path),
            str(out),
            parameters={"seed": seed},
            engine_name=engine,
            progress_bar=False,
            cwd=str(cwd),
            execution_timeout=90,
            config=config,
            **({"own_lab": False} if engine else {}),  # the tests' lab has the images
        )


@pytest.mark.parametrize("path", ALL, ids=name)
def test_a_notebook_is_stored_without_outputs(path: Path) -> None:
    for cell in json.loads(path.read_text())["cells"]:
        if cell["cell_type"] == "code":
            assert cell["outputs"] == []
            assert cell["execution_count"] is None


@pytest.mark.parametrize("path", ALL, ids=name)
def test_a_notebook_takes_a_seed(path: Path) -> None:
    tagged = [
        "".join(cell["source"])
        for cell in json.loads(path.read_text())["cells"]
        if "parameters" in cell["metadata"].get("tags", [])
    ]
    assert len(tagged) == 1
    assert "seed" in tagged[0]


@namespaces
@pytest.mark.slow
@pytest.mark.parametrize("path", CHAPTERS, ids=name)
def test_a_chapter_runs_from_top_to_bottom(path: Path, lab: LabPaths, tmp_path: Path) -> None:
    need_images(lab, path)
    result = execute(path, tmp_path / "out.ipynb", engine="labkit", seed=7, cwd=tmp_path)
    remove_everything(lab)  # a chapter does not clean up
    assert any(cell.get("outputs") for cell in result.cells)
    for cell in result.cells:  # a failed command raises nothing
        assert "did not go as planned" not in str(cell.get("outputs")), cell


@namespaces
@pytest.mark.slow
@pytest.mark.parametrize("folder", SAMPLE, ids=name)
def test_an_untouched_exercise_runs_and_reports_in_its_notebook(
    folder: Path, private_lab: LabPaths, tmp_path: Path
) -> None:
    copy = release_exercise(Exercise.load(folder), tmp_path)
    path = copy / f"{folder.name}.ipynb"
    need_images(private_lab, path)
    result = execute(path, tmp_path / "out.ipynb", engine="labkit", seed=7, cwd=copy)
    reports = [
        output["data"][MIME_TYPE]
        for cell in result.cells
        for output in cell.get("outputs", [])
        if MIME_TYPE in output.get("data", {})
    ]
    assert reports
    assert reports[-1]["score"] == 0
    remove_everything(private_lab)


@namespaces
@pytest.mark.slow
@pytest.mark.parametrize("path", [folder / "solution.ipynb" for folder in SAMPLE], ids=name)
def test_a_solution_runs_in_an_ordinary_kernel_too(
    path: Path, private_lab: LabPaths, tmp_path: Path
) -> None:
    need_images(private_lab, path.parent)
    copy = shutil.copytree(path.parent, tmp_path / path.parent.name)
    result = execute(path, tmp_path / "out.ipynb", engine=None, seed=7, cwd=copy)
    assert result.metadata.papermill.exception is None
    remove_everything(private_lab)


@namespaces
@pytest.mark.slow
@pytest.mark.usefixtures("private_lab")
def test_nbgrader_gets_points_that_no_other_notebook_earned(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    points = []
    handout = release_exercise(Exercise.load(EXERCISES[0]), tmp_path)
    for path in (SOLUTIONS[0], handout / f"{handout.name}.ipynb"):
        result = execute(path, tmp_path / "out.ipynb", engine=None, seed=7, cwd=path.parent)
        check_cell = next(cell for cell in reversed(result.cells) if cell.source == "%check")
        results = [
            output for output in check_cell.outputs if output.output_type == "execute_result"
        ]
        points += [float(result.data["text/plain"]) for result in results]
    assert points == [Exercise.load(EXERCISES[0]).max_score, 0]


@pytest.fixture(scope="module")
def factory() -> Iterator[LabFactory]:
    with (
        tempfile.TemporaryDirectory(prefix="labkit-test-images-") as images,
        Zygote() as zygote,
    ):
        os.chmod(images, 0o711)
        actual_factory = LabFactory(zygote, Selection.from_environment(), images=Path(images))
        yield actual_factory
        actual_factory.close()


@dataclass
class CustomerGrader(Grader):
    """A grader that uses the shops which a solution leaves, once it has full marks."""

    shops: dict[str, str] = field(default_factory=dict)

    def _in_lab(self, lab, notebook, evidence, result, receipt):
        super()._in_lab(lab, notebook, evidence, result, receipt)
        if self.exercise.lab and evidence.report and evidence.report.passed:
            self.shops |= use_shops(lab.world(), self.exercise.name)


@namespaces
@pytest.mark.online
@pytest.mark.timeout(1200)  # an unrepaired control plane uses up every wait of a replay
@pytest.mark.parametrize("folder", with_tiers(EXERCISES), ids=name)
def test_a_solution_earns_all_points_and_an_untouched_exercise_none(
    folder: Path, factory: LabFactory, private_lab: LabPaths
) -> None:
    need_images(private_lab, folder)
    exercise = Exercise.load(folder)
    grader = CustomerGrader(exercise, factory, exercise.limits)
    result = run_self_check(grader, jobs=1, count=1, say=lambda text: None)
    if result.unmet:
        pytest.skip(f"this machine cannot enforce {', '.join(result.unmet)}")
    if missing := [problem for problem in result.problems if "is not available" in problem]:
        pytest.skip(missing[0])  # a sandbox has no network to fetch a package from
    assert result.problems == []
    assert not any(grader.shops.values()), grader.shops


@pytest.mark.parametrize("folder", EXERCISES, ids=name)
def test_an_exercise_has_three_checks_or_more_with_hints_and_known_cells(folder: Path) -> None:
    exercise = Exercise.load(folder)
    assert len(exercise.checks) >= 3
    for check in exercise.checks:
        assert check.has_hints, check.title
        assert exercise.notebook.by_grade_id(check.cell) is not None, check.cell


@pytest.mark.parametrize("folder", EXERCISES, ids=name)
def test_an_exercise_locks_its_given_cells_and_ends_by_handing_in(folder: Path) -> None:
    cells = json.loads(untouched(folder))["cells"]
    assert "".join(cells[-1]["source"]) == "%handin"
    for metadata in (cell["metadata"] for cell in cells):
        is_open = metadata["nbgrader"]["solution"] or "parameters" in metadata.get("tags", ())
        assert metadata.get("editable", True) == is_open
