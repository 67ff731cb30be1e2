"""The template of `labkit exercise new`: a small exercise that validates as it is."""

from __future__ import annotations

import re
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.private_directory import make_private
from labkit.instructor.authoring.exercise.incident_template import (
    borrowed_incident_files,
    own_incident_files,
)
from labkit.records.course.course_directory import is_course
from labkit.records.course.notebook_file import notebook_cell, notebook_text

TEMPLATE_FLAGS = """
--borrow string   | Give the exercise the incident of this name from labkit's course
--incident string | Give the exercise a new incident of this name, with two variants
--platform string | The platform of the new incident: compose or kubernetes
"""

_SETTINGS = """\
title = "{name}"
minutes = 10
images = ["busybox"]  # present in the lab before a submission runs
files = []  # what students get with the notebook, such as ["Dockerfile", "app"]

[limits]
cell_s = 60
total_s = 300
"""

_CHECKS = '''\
"""What must be true of a student's lab. Each function with @check earns points."""

from labkit.checks import check, expect


@check(
    title="the worker runs with its ticket",
    points=3,
    out_of=2,  # its two verdicts share the points
    cell="level-1",
    level=1,
    hint=["docker run has flags for the name and for variables", "use -d, --name and -e"],
)
def worker_runs(world):
    worker = world.container("worker")
    yield expect(worker.running, expected="running", found=worker.state, look="docker ps -a")
    ticket, expected = worker.env.get("TICKET"), str(1000 + world.seed)
    yield expect(ticket == expected, expected=expected, found=ticket, look="docker inspect worker")


@check(title="the PID is right", points=1, cell="level-2", level=2, hint="run ps in it")
def pid_is_right(world):
    pid = world.answer("pid")
    return expect(pid == 1, expected="the PID in the container", found=pid)


# A hidden check counts in the grader. Students do not get it.
@check(title="the worker uses busybox", points=1, hidden=True)
def uses_busybox(world):
    image = world.container("worker").image
    return expect("busybox" in image, expected="busybox", found=image)
'''

_RUN = "#| task: level-1\n%docker run -d --name worker -e TICKET={ticket} busybox sleep 600"
_ANSWER = '#| task: level-2\nanswer("pid", 1)'


def create_exercise(
    folder: Path, *, incident: str = "", borrowed: str = "", platform: str = ""
) -> list[Path]:
    """Write a template into a new directory and return its files. Raises LabkitError.

    The exercise has a new `incident`, or labkit's incident `borrowed`, or else two plain levels.
    """
    name = folder.name
    if incident and borrowed:
        raise InvalidParameter("--incident and --borrow cannot be combined", hint="give one")
    if platform and not incident:
        raise InvalidParameter("--platform applies only to an incident", hint="add --incident NAME")
    if not re.fullmatch(r"\w[\w.-]*", name) or name == "solution":
        raise InvalidParameter(
            f"cannot create the exercise {name!r}: its notebook could not have that name",
            hint="use letters, digits and hyphens, such as 21-signals",
        )
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise Conflict(f"cannot create the exercise: {folder} exists", hint="choose another name")
    if incident:
        files = own_incident_files(name, incident, platform or "compose")
    else:
        files = borrowed_incident_files(name, borrowed) if borrowed else _plain_files(name)
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text, encoding="utf-8")
    if not any(map(is_course, folder.absolute().parents)):
        make_private(folder)
    return [folder / path for path in files]


def _plain_files(name: str) -> dict[str, str]:
    return {
        "solution.ipynb": _notebook(name),
        "checks.py": _CHECKS,
        "exercise.toml": _SETTINGS.format(name=name),
    }


def _notebook(name: str) -> str:
    intro = f"# {name}\n\n"
    intro += f"In {name}, `%check` shows your points, and `%hint` helps, except in an exam."
    first_task = (
        "## Level 1\n\nStart a busybox container named `worker` that keeps running. Set its "
        "variable `TICKET` to the value of `ticket`."
    )
    second_task = (
        "## Level 2\n\nWhich PID does the worker's main process have inside the container? "
        '`answer("pid", …)`'
    )
    setup = (
        f"%load_ext labkit\n%lab begin {name}\nfrom labkit import answer\n\nticket = 1000 + seed"
    )
    cells = [
        notebook_cell("markdown", "intro", intro),
        notebook_cell(
            "code", "parameters", "seed = 0  # Change this only if your instructor asks you to."
        ),
        notebook_cell("code", "setup", setup),
        notebook_cell("markdown", "level-1-text", first_task, tag="level-1"),
        notebook_cell("code", "level-1", _RUN, is_solution=True),
        notebook_cell("markdown", "level-2-text", second_task, tag="level-2"),
        notebook_cell("code", "level-2", _ANSWER, is_solution=True),
        notebook_cell("code", "check", "%check"),
        notebook_cell("code", "handin", "%handin"),
    ]
    return notebook_text(cells)
