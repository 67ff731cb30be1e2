"""The `labkit lab`, `labkit view` and `labkit course` commands."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, cast

from labkit.base.errors import CommandError
from labkit.base.paths import LabPaths
from labkit.base.sanitize import for_terminal
from labkit.commands.grammar.dispatch import CommandLineError, dispatch
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.output_file import write_output
from labkit.commands.terminal import TerminalSurface

if TYPE_CHECKING:
    from labkit.client import LabClient

__all__ = ["TABLE", "course", "lab", "main", "view"]

TABLE = Tree(
    program="labkit",
    description="The course and its views",
    commands=(
        Command(
            "view",
            "[OPTIONS] VIEW [WORD...]",
            "Render a view of the lab's current state as SVG, text or HTML\n\nSome views take "
            "the name of an object: labkit view layers busybox",
            "terminal:view",
            operands=(1, None),
            flags="""
-n, --namespace string | The namespace of the objects in a Kubernetes view
-o, --output string    | Write a .svg, .txt or .html file instead of printing text
""",
        ),
        Command(
            "course",
            "[copy DIR]",
            "List the chapters and your progress, or copy the course\n\ncopy updates an existing "
            "copy and keeps what you wrote in it.",
            "terminal:course",
            operands=(0, 2),
        ),
    ),
    groups=(),
)


def main(words: Sequence[str]) -> int:
    """Run `labkit WORDS`. Raises LabkitError."""
    from labkit.client import LabClient, ensure_daemon

    client = LabClient()
    client.wake = ensure_daemon
    package = "labkit.notebook"
    return dispatch(TABLE, words, client, TerminalSurface(), package=package, misuse=2)


def lab(argv: Sequence[str]) -> int:
    """Run `labkit lab`. All arguments except --help are passed to JupyterLab."""
    if {"-h", "--help"} & set(argv):
        print(
            "Usage:  labkit lab [OPTIONS]\n\n"
            "Open JupyterLab on your copy of the course, and start the lab's daemon.\n\n"
            "Options are JupyterLab's own, such as --no-browser and --port 8890:\n"
            "`jupyter lab --help` lists them."
        )
        return 0
    from labkit.notebook.course.launcher import open_lab

    return open_lab(LabPaths.from_environment(), argv)


def view(call: Call) -> None:
    """Run `labkit view`: print a view or write it to a file."""
    from labkit.notebook.widgets import VIEWS, render_page, render_static
    from labkit.targets.views import view_source

    name, *view_args = call.args
    if call.flags["namespace"]:
        view_args += ["-n", call.flags["namespace"]]
    if name not in VIEWS:
        raise CommandError(f"no view named '{name}'", hint=f"one of: {', '.join(VIEWS)}")
    lab, view_args, note = view_source(name, view_args, lambda: cast("LabClient", call.client))
    if note:
        call.surface.out(f"{note}\n")
    output = call.flags["output"]
    if output.endswith(".html"):
        rendered = render_page(name, lab, view_args)
    else:
        svg, text = render_static(name, lab, view_args)
        rendered = svg if output and not output.endswith(".txt") else text
    if output:
        write_output(Path(output), rendered, mode=0o644)
    else:
        call.surface.out(f"{rendered}\n")


def course(call: Call) -> int:
    """Run `labkit course`: list the chapters, or copy the course."""
    if call.args:
        if call.args[0] != "copy" or len(call.args) == 1:
            raise CommandLineError(
                f"cannot read '{' '.join(call.args)}'", hint="labkit course copy DIR", code=2
            )
        return _copy(Path(call.args[1]), call)
    from labkit.notebook.course.launcher import course_folder
    from labkit.notebook.course.start_page import entries

    lines, last = [], ""
    for entry in entries(course_folder()):
        mark = "✓" if entry.done else ">" if entry.next else " "
        if entry.chapter.number != last:
            last = entry.chapter.number
            head = " " if entry.part else mark
            lines += [f"{head} {entry.chapter.title}", f"      {entry.chapter.question}"]
        if entry.part:
            lines.append(f"    {mark} part {entry.part}: {entry.title} ({entry.minutes} minutes)")
    lines += [
        "",
        "✓ done   > next   (`labkit lab` opens the course, `labkit course copy DIR` copies it)",
    ]
    call.surface.out("".join(f"{for_terminal(line)}\n" for line in lines))
    return 0


def _copy(folder: Path, call: Call) -> int:
    """Copy the course to `folder`. Return 1 if a notebook there is unreadable, otherwise 0."""
    from labkit.notebook.course.learner_copy import copy_course

    summary = copy_course(folder)
    counts = f"{len(summary.new)} notebooks new, {len(summary.updated)} brought up to date"
    call.surface.out(f"{folder}: {counts}; your own work was kept.\n")
    for notice in summary.kept_notices():
        call.surface.out(f"{notice}.\n")
    for broken in summary.unreadable:
        call.surface.err(f"{folder / broken} is not a valid notebook; it was left unchanged.\n")
    return 1 if summary.unreadable else 0
