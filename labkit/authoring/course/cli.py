"""The `labkit course` command."""

from __future__ import annotations

import datetime
import os
from collections.abc import Sequence
from pathlib import Path
from shlex import quote

from labkit.authoring.course import scaffold
from labkit.authoring.course.check import Problem, check_course
from labkit.authoring.course.publish import last_release, released_until, write_preview
from labkit.authoring.course.publish import publish as publish_course
from labkit.base.course_directory import COURSE_FILE
from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.sanitize import for_terminal
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.surface import Surface
from labkit.coursefiles.course_config import Course, load_course
from labkit.coursefiles.links import notebooks_of
from labkit.grading.command_line import run_subcommand
from labkit.tutor.launcher import course_folder
from labkit.tutor.learner_copy import CopyResult, choose_route
from labkit.tutor.origin import take_course, update_copy
from labkit.tutor.start_page import entries

__all__ = [
    "TABLE",
    "add",
    "check",
    "copy",
    "edit",
    "ls",
    "main",
    "new",
    "preview",
    "publish",
    "route",
]

TABLE = Tree(
    program="labkit course",
    description="Take a course, or write and publish your own",
    commands=(
        Command("ls", "", "List the chapters and your progress", "cli:ls", operands=(0, 0)),
        Command(
            "route",
            "NAME",
            "Choose the route that your copy's links follow",
            "cli:route",
            operands=(1, 1),
        ),
        Command(
            "copy",
            "[OPTIONS] DIR",
            "Copy a course, or update a copy and keep what you wrote in it",
            "cli:copy",
            operands=(1, 1),
            flags="""
--from string | The path or git URL of a published course, instead of labkit's own
--trust       | Do not ask before taking a course, whose code will run
""",
        ),
        Command("new", "DIR", "Start a course from labkit's chapters", "cli:new", operands=(1, 1)),
        Command(
            "add",
            "chapter|exercise NAME",
            "Add a chapter or an exercise from a working template",
            "cli:add",
            operands=(2, 2),
        ),
        Command(
            "edit",
            "chapter|exercise NAME",
            "Copy one of labkit's chapters or exercises into your course",
            "cli:edit",
            operands=(2, 2),
        ),
        Command(
            "preview",
            "",
            "Write the students' edition of all weeks to preview/",
            "cli:preview",
            operands=(0, 0),
        ),
        Command(
            "check",
            "[OPTIONS] [NAME...]",
            "Check links, prerequisites, images, checks and released IDs",
            "cli:check",
            operands=(0, None),
            flags="""
--run | Also run the named chapters and exercises, or all, with right and wrong answers
""",
        ),
        Command(
            "publish",
            "[OPTIONS] DIR",
            "Write the students' edition of the weeks released so far",
            "cli:publish",
            operands=(1, 1),
            flags="""
--until string | Release the weeks up to this date (YYYY-MM-DD) instead of today, or "all"
""",
        ),
    ),
    groups=(),
)


def main(argv: Sequence[str], surface: Surface | None = None) -> int:
    """Run `labkit course`. Raises LabkitError."""
    return run_subcommand(TABLE, argv or ["ls"], "labkit.authoring.course", surface)


def _say(call: Call, *lines: str) -> None:
    call.surface.out("".join(f"{for_terminal(line)}\n" for line in lines))


def ls(call: Call) -> None:
    """Run `labkit course ls`."""
    last = ""
    for entry in entries(course_folder()):
        mark = "✓" if entry.done else ">" if entry.next else " "
        if entry.chapter.number != last:
            last = entry.chapter.number
            head = " " if entry.part else mark
            _say(call, f"{head} {entry.chapter.title}", f"      {entry.chapter.question}")
        if entry.part:
            _say(call, f"    {mark} part {entry.part}: {entry.title} ({entry.minutes} minutes)")
    legend = "✓ done   > next   (`labkit lab` opens the course, `labkit course copy DIR` copies it)"
    _say(call, "", legend)


def route(call: Call) -> None:
    """Run `labkit course route`."""
    call.surface.out(choose_route(call.args[0]))


def copy(call: Call) -> int:
    """Run `labkit course copy`."""
    folder, trust = Path(call.args[0]), call.flags["trust"]
    if call.flags["from"]:
        return _report(call, take_course(call.flags["from"], folder, call.surface, trust=trust))
    return _report(call, update_copy(folder, call.surface, trust=trust))


def _report(call: Call, result: CopyResult) -> int:
    """Say what changed in a copy. Return 1 if a notebook there is unreadable, otherwise 0."""
    counts = f"{len(result.new)} notebooks new, {len(result.updated)} brought up to date"
    _say(call, f"{result.folder}: {counts}; your own work was kept.")
    _say(call, *(f"{notice}." for notice in result.update_notices()))
    for name in result.unreadable:
        call.surface.err(
            f"{result.folder / name} is not a valid notebook; it was left unchanged.\n"
        )
    return 1 if result.unreadable else 0


def _own_course() -> Course:
    for directory in (Path.cwd(), *Path.cwd().parents):
        if (directory / COURSE_FILE).is_file():
            return load_course(directory)
    raise CommandError(
        f"there is no {COURSE_FILE} in this directory or above it",
        hint="change to your course's directory, or start one: labkit course new DIR",
    )


def _today() -> datetime.date:
    return datetime.datetime.now().astimezone().date()


def new(call: Call) -> None:
    """Run `labkit course new`."""
    scaffold.create_course(Path(call.args[0]), _today())
    _say(call, f"next: cd {quote(call.args[0])}, and choose chapters and dates in {COURSE_FILE}")


def _kind(call: Call) -> str:
    if call.args[0] not in ("chapter", "exercise"):
        raise InvalidParameter(f"expected `chapter` or `exercise`, not {call.args[0]!r}")
    return call.args[0]


def add(call: Call) -> None:
    """Run `labkit course add`."""
    create = scaffold.add_chapter if _kind(call) == "chapter" else scaffold.add_exercise
    course = _own_course()
    _say(call, *map(os.path.relpath, create(course, call.args[1])))
    if len(load_course(course.root).sections) > len(course.sections):
        _say(call, f"It is in a new week at the end of {COURSE_FILE}: move it where it belongs.")
    else:
        _say(call, "It comes with the chapter of the same name.")


def edit(call: Call) -> None:
    """Run `labkit course edit`."""
    _say(call, *map(os.path.relpath, scaffold.take_over(_own_course(), _kind(call), call.args[1])))
    _say(call, "The course now uses this copy, which no longer gets labkit's corrections.")


def preview(call: Call) -> int:
    """Run `labkit course preview`."""
    course = _own_course()
    status = _report(call, write_preview(course, course.root / "preview"))
    _say(call, "Open preview/start.md in JupyterLab. To start afresh, delete preview/.")
    return status


def _count_errors(call: Call, problems: list[Problem]) -> int:
    """Print problems, and return the number of errors among them."""
    for problem in problems:
        _say(call, f"{'warning:' if problem.is_warning else '✘'} {problem.file}: {problem.text}")
    return sum(not problem.is_warning for problem in problems)


def check(call: Call) -> int:
    """Run `labkit course check`."""
    if call.args and not call.flags["run"]:
        hint = "add --run, or run `labkit course check` alone in the course's directory"
        raise InvalidParameter(f"{call.args[0]!r} would select what to run", hint=hint)
    course = _own_course()
    errors = _count_errors(call, check_course(course))
    if call.flags["run"] and not errors:
        from labkit.authoring.course.trial_run import run_course

        for finding in run_course(course, call.args, lambda text: _say(call, text)):
            errors += not finding.is_ok
            _say(call, f"{'✔' if finding.is_ok else '✘'} {finding.text}")
            _say(call, *(f"    {line}" for line in "\n".join(finding.details).splitlines()))
    counts = f"chapters: {len(course.chapters)}, exercises: {len(course.exercises)}"
    _say(call, f"{counts}, errors: {errors}")
    return 1 if errors else 0


def publish(call: Call) -> None:
    """Run `labkit course publish`."""
    # A correction must not take back a week that was released early.
    until = call.flags["until"] or str(max(_today(), last_release(Path(call.args[0]))))
    try:
        day = datetime.date.max if until == "all" else datetime.date.fromisoformat(until)
    except ValueError:
        raise InvalidParameter(f"--until cannot be {until!r}", hint="YYYY-MM-DD or all") from None
    whole = _own_course()
    course = released_until(whole, day)
    # A draft for a later week must not hold up a correction.
    withheld = notebooks_of(whole).keys() - notebooks_of(course).keys()
    withheld |= {f"exercises/{name}" for name in whole.exercises.keys() - course.exercises.keys()}
    if _count_errors(call, [p for p in check_course(whole) if p.file not in withheld]):
        raise CommandError("nothing was published", hint="correct the errors above")
    changed = publish_course(course, Path(call.args[0]))
    for section in course.sections:
        names = [path.stem for path in section.chapters]
        names += [f"exercise {path.name}" for path in section.exercises]
        if section.date and section.date > day:
            names = [f"withheld until {section.date}"]
        _say(call, f"{section.title}: {', '.join(names)}")
    _say(call, f"{call.args[0]}: {changed} files changed")
