"""The chapters that 0.1.0 to 0.3.0 really had, whose checks were in the cells' metadata."""

import json
import re
import subprocess
from importlib import import_module
from types import SimpleNamespace

import pytest
from IPython import InteractiveShell

from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.needs import describe_need
from labkit.lessons.tutor.upgrade import upgrade_lesson
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.upgrade_imports import upgrade_imports
from tests.support.releases import RELEASES


def git(*args):
    result = subprocess.run(["git", *args], cwd=builtin_course(), capture_output=True, check=False)
    if result.returncode:
        pytest.skip("needs the repository's history")
    return result.stdout.decode()


@pytest.mark.parametrize("version", ["0.1.0", "0.2.0", "0.3.0"])
def test_a_chapter_keeps_its_requirements_hints_waits_and_needs(version, tmp_path):
    names = git("ls-tree", "--name-only", f"{RELEASES[version]}:notebooks").split()
    gap_count = 0
    for name in (name for name in names if name.endswith(".ipynb")):
        path = tmp_path / name
        path.write_text(git("show", f"{RELEASES[version]}:notebooks/{name}"))
        document, lesson = json.loads(path.read_text()), load_lesson(name[:2], path)
        assert lesson == load_lesson(name[:2], path)
        assert lesson.retired == set(document["metadata"].get("labkit", {}).get("retired", ()))
        metadata = {cell["id"]: cell["metadata"].get("labkit", {}) for cell in document["cells"]}
        for step in lesson.steps:
            waits, gap = metadata[step.id].get("wait", []), metadata[step.id].get("gap")
            assert len(step.waits) == (len(waits) if isinstance(waits, list) else 1)
            assert all(map(describe_need, step.needs.split()))
            if gap is None:
                continue
            gap_count += 1
            assert len(step.gap.checks) == len(gap.get("requires", ["holds"]))
            assert len(step.gap.undo_actions) == bool(gap.get("undo"))
            assert (step.gap.nudge, step.gap.mistakes) == (gap["nudge"], gap.get("mistakes", {}))
            code = upgrade_imports("\n".join(gap.get(key, "") for key in ("setup", "undo")))
            for module, imported in re.findall(r"from (labkit\S*) import ([\w, ]+)", code):
                for item in imported.split(","):
                    assert hasattr(import_module(module), item.split()[0])
    assert gap_count > 100


@pytest.fixture
def world():
    shell = InteractiveShell.instance()
    yield SimpleNamespace(shell=shell, variables={"runs": []}, output="3")
    InteractiveShell.clear_instance()


def upgraded_gap(**gap):
    metadata = {"labkit": {"gap": {"text": "x", **gap}}}
    document = {"cells": [{"cell_type": "code", "id": "a", "source": "x", "metadata": metadata}]}
    return upgrade_lesson(read_lesson("99", document), document).steps[0].gap


def test_the_setup_runs_once_for_each_judgement_and_with_todays_imports(world):
    gap = upgraded_gap(
        setup="from labkit.notebook.grading.checks import expect\nruns.append(1)\nn = int(output)",
        requires=[{"title": "odd", "holds": "n % 2"}, {"title": "small", "holds": "n < 5"}],
    )
    assert [check.function(world).passed for check in gap.checks] == [True, True]
    world.output = "7"
    assert [check.function(world).passed for check in gap.checks] == [True, False]
    assert world.variables["runs"] == [1, 1]


def test_a_lone_condition_sees_the_notebooks_own_variable(world):
    world.variables["output"] = "mine"
    [check] = upgraded_gap(holds="output == 'mine'").checks
    assert check.function(world).passed


def test_an_undo_that_fails_has_done_what_it_could(world):
    [undo] = upgraded_gap(holds="True", undo="runs.append(1)\nmissing()").undo_actions
    assert (undo(world), world.variables["runs"]) == (None, [1])
