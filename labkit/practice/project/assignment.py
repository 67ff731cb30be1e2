"""A milestone as an exercise for `labkit grade`.

The exercise is `files_only`: the grader runs the given notebook, which checks the student's files
inside the sandbox and records the findings as an answer. checks.py turns them into points.
"""

from __future__ import annotations

import json
from pathlib import Path

from labkit.base.errors import Conflict, SystemFailure
from labkit.client.selection import Selection
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.world import World
from labkit.practice.project.check import check_behaviour
from labkit.practice.project.files import files_after, files_of
from labkit.practice.project.findings import Findings, judge_here
from labkit.practice.project.milestones import LIMITS, MILESTONES, Milestone
from labkit.practice.project.runner import is_lab_disposable
from labkit.practice.project.upgrade import describe_poll
from labkit.records.course.judged_by import is_added_since
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from labkit.records.course.private_content import INSTRUCTOR_TAG

_INTRODUCTION = """\
# Project, milestone {number}: {title}

Copy the files of your project into the folder `project` beside this notebook, and run the cells:

    cp -r ~/labkit-course/project/. project/

The last cell packs that folder into the file that you hand in. \
Only your files are graded, not cells. If the grader lacks an image or a package that you use, \
your instructor is told so; that cell shows that in advance."""
_CHECKS = '''\
"""The check of a milestone of the project."""

from labkit.checks import check
from labkit.exercises import judge_milestone, milestone_images


@check(title={title!r}, points=10, hint="labkit project check {number}")
def milestone(world):
    return judge_milestone(world, {number})


def used_images(directory):
    return milestone_images(directory, {number})
'''
_SETTINGS = """\
title = "Project, milestone {number}: {title}"
minutes = 30
# A project that needs another image is listed for review. Add the image, and grade again.
images = {images}
# Add "packages" to let builds install anything from this machine's pip, npm and apt sources.
needs = ["user-ids"]
files = ["project"]
editable = ["project"]
files_only = true

[limits]
cell_s = {limits.cell_s}
total_s = {limits.total_s}
memory = "{memory_mib}m"
disk = "{disk_mib}m"
"""
_SOLUTION = """\
from pathlib import Path

for name, data in {files!r}.items():
    Path("project", name).parent.mkdir(exist_ok=True, parents=True)
    Path("project", name).write_bytes(data)"""


def examine(number: int) -> None:
    """Check the directory `project`, and record the findings. Raises LabkitError."""
    Findings().record()  # earlier findings must not stand for a check that fails to run
    describe_poll(Path("project"))
    if is_lab_disposable():
        for entry in judge_here(number):
            print(entry)
    else:
        findings = check_behaviour(
            Selection.from_environment(),  # noqa: TID251 - an entrance
            MILESTONES[number - 1],
            Path("project"),
            print,
        )
        findings.record()
        if findings.undecided:
            print(f"Could not judge: {findings.undecided}")


def judge_milestone(world: World, number: int) -> list[Verdict]:
    """Return a verdict for each goal of a milestone, and for any other unmet requirement.

    So that marks stay as they were, a requirement that was added later earns no points, and does
    not apply to the work of a release that lacked it.
    """
    findings = Findings.from_answers(world.answers)
    if findings.undecided:
        raise world.not_gradable(findings.undecided)
    if findings.exemption:
        raise world.not_gradable(f"the milestone does not apply: {findings.exemption}")
    milestone = MILESTONES[number - 1]
    requirements = {item.name: item for item in (*milestone.preconditions, *milestone.goals)}
    verdicts = []
    for title, problem in findings.problems.items():
        requirement = requirements.get(findings.names.get(title, ""))
        added_after = milestone.release_without(requirement) if requirement else ""
        if is_added_since(world.release, added_after):
            continue
        if problem or (requirement in milestone.goals and not added_after):
            found = "not checked, because of an earlier requirement" if problem is None else problem
            verdicts.append(expect(problem == "", expected=title, found=found or "met"))
    return verdicts


def milestone_images(directory: Path, number: int) -> set[str]:
    """Return the images that a milestone needs for `project` in a copy of a student's files."""
    from labkit.practice.project.sandbox import images_to_check  # it needs the C core

    describe_poll(directory / "project")  # as `examine` will
    return images_to_check(MILESTONES[number - 1], directory / "project")


def write_exercise(milestone: Milestone, directory: Path) -> None:
    """Write the exercise into a new directory. Raises LabkitError."""
    values = {"number": milestone.number, "title": milestone.title}
    intro = notebook_cell("markdown", "intro", _INTRODUCTION.format(**values))
    call = f"from labkit.exercises import examine\n\nexamine({milestone.number})"
    given = [
        notebook_cell("code", "examine", call),
        notebook_cell("code", "check", "%load_ext labkit\n%check"),
        notebook_cell("code", "handin", "%handin"),
    ]
    reference = _SOLUTION.format(files=files_after(milestone.number))
    solution = notebook_cell("code", "reference", reference, is_solution=True, tag=INSTRUCTOR_TAG)
    texts = {
        "solution.ipynb": notebook_text([intro, solution, *given]),
        "checks.py": _CHECKS.format(**values),
        "exercise.toml": _SETTINGS.format(
            **values,
            images=json.dumps(
                [*milestone.tool_images, "python:3.15-slim", "python:slim", "redis:8", "redis:7"]
            ),
            limits=LIMITS,
            memory_mib=LIMITS.memory_bytes >> 20,
            disk_mib=LIMITS.disk_bytes >> 20,
        ),
    }
    try:
        directory.mkdir(mode=0o700, parents=True)
        for name, text in texts.items():
            (directory / name).write_text(text, encoding="utf-8")
        (directory / "project").mkdir()
        (directory / "project" / "README.md").write_bytes(files_of(0)["README.md"])
    except FileExistsError:
        raise Conflict(f"{directory} already exists", hint="name a new directory") from None
    except OSError as error:
        raise SystemFailure(f"cannot write to {directory}: {error.strerror}") from error
