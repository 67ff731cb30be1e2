"""A milestone as an exercise for `labkit grade`.

The exercise is `files_only`: the grader runs the given notebook, which checks the student's files
inside the sandbox and records the findings as an answer. checks.py turns them into points.
"""

from __future__ import annotations

from pathlib import Path

from labkit.base.errors import Conflict, SystemFailure
from labkit.notebook.common.answers import record
from labkit.notebook.grading.authoring.template import notebook_cell, notebook_text
from labkit.notebook.grading.checks import Verdict, expect
from labkit.notebook.grading.state.world import World
from labkit.notebook.project.check import check_milestone
from labkit.notebook.project.files import files_after, files_of
from labkit.notebook.project.milestones import MILESTONES, Milestone

__all__ = ["examine", "judge_milestone", "write_exercise"]

_ANSWER = "findings"
_INTRODUCTION = """\
# Project, milestone {number}: {title}

Copy the files of your project into the folder `project` beside this notebook, and run the cells:

    cp -r ~/labkit-course/project/. project/

Hand in this notebook together with that folder. Only your files are graded, not cells. The grader \
has no network, and of the base images only `python:slim` and `redis:7`."""
_CHECKS = '''\
"""The check of a milestone of the project."""

from labkit.notebook.grading.checks import check
from labkit.notebook.project.assignment import judge_milestone


@check(title={title!r}, points=10, hint="labkit project check {number}")
def milestone(world):
    return judge_milestone(world, {number})
'''
_SETTINGS = """\
title = "Project, milestone {number}: {title}"
minutes = 30
images = ["busybox", "python:slim", "redis:7"]
needs = ["user-ids"]
editable = ["project"]
files_only = true

[limits]
cell_s = 900
total_s = 1000
memory = "2g"
"""
_SOLUTION = """\
from pathlib import Path

for name, data in {files!r}.items():
    Path("project", name).parent.mkdir(exist_ok=True, parents=True)
    Path("project", name).write_bytes(data)"""


def examine(number: int) -> None:
    """Check the directory `project`, and record the findings. Raises LabkitError."""
    record(_ANSWER, None)  # earlier findings must not stand for a check that fails to run
    report = check_milestone(MILESTONES[number - 1], Path("project"), print)
    record(_ANSWER, {f.title: f.problem and f.problem[:500] for f in report.findings})


def judge_milestone(world: World, number: int) -> list[Verdict]:
    """Return a verdict for each goal of a milestone, from the findings that `examine` recorded."""
    findings = world.answer(_ANSWER, None)
    if not findings:
        raise world.not_gradable("the cell that checks the project did not run to its end")
    blocker = next((f"{title}: {problem}" for title, problem in findings.items() if problem), "")
    verdicts = []
    for goal in MILESTONES[number - 1].goals:
        if goal.title in findings:  # otherwise this lab cannot check it
            problem = findings[goal.title]
            found = f"not checked, because of: {blocker}" if problem is None else problem or "met"
            verdicts.append(expect(problem == "", expected=goal.title, found=found))
    return verdicts


def write_exercise(milestone: Milestone, directory: Path) -> None:
    """Write the exercise into a new directory. Raises LabkitError."""
    values = {"number": milestone.number, "title": milestone.title}
    intro = notebook_cell("markdown", "intro", _INTRODUCTION.format(**values))
    call = f"from labkit.notebook.project.assignment import examine\n\nexamine({milestone.number})"
    given = [
        notebook_cell("code", "examine", call),
        notebook_cell("code", "check", "%load_ext labkit\n%check"),
    ]
    reference = _SOLUTION.format(files=files_after(milestone.number))
    solution = notebook_cell("code", "reference", reference, is_solution=True)
    texts = {
        f"{directory.name}.ipynb": notebook_text([intro, *given]),
        "solution.ipynb": notebook_text([intro, solution, *given]),
        "checks.py": _CHECKS.format(**values),
        "exercise.toml": _SETTINGS.format(**values),
    }
    try:
        directory.mkdir(parents=True)
        for name, text in texts.items():
            (directory / name).write_text(text, encoding="utf-8")
        (directory / "project").mkdir()
        (directory / "project" / "README.md").write_bytes(files_of(0)["README.md"])
    except FileExistsError:
        raise Conflict(f"{directory} already exists", hint="name a new directory") from None
    except OSError as error:
        raise SystemFailure(f"cannot write to {directory}: {error.strerror}") from error
