"""The `labkit lab` and `labkit view` commands."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, cast

from labkit.base.errors import CommandError
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import dispatch
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.output_file import write_output
from labkit.commands.terminal import TerminalSurface
from labkit.views import VIEWS, render_page, render_static, view_help

if TYPE_CHECKING:
    from labkit.client import LabClient


TABLE = Tree(
    program="labkit",
    description="The course and its views",
    commands=(
        Command(
            "view",
            "[OPTIONS] VIEW [WORD...]",
            "Render a view of the lab's current state as SVG, text or HTML\n\nEach view has "
            "its own help, with an example: labkit view layers --help\n\n"
            + textwrap.fill(f"Views: {', '.join(VIEWS)}"),
            "lab_and_view_commands:view",
            operands=(1, None),
            flags="""
-n, --namespace string | The namespace of the objects in a Kubernetes view
-o, --output string    | Write a .svg, .txt or .html file instead of printing text
""",
        ),
    ),
    groups=(),
)


def main(words: Sequence[str], selection: Selection) -> int:
    """Run `labkit WORDS`. Raises LabkitError."""
    from labkit.client import LabClient, ensure_daemon

    if {"-h", "--help"} & set(words) and not VIEWS.keys().isdisjoint(words):
        print(view_help(words, "labkit"), end="")
        return 0
    client = LabClient(selection)
    client.wake = partial(ensure_daemon, client.selection.paths)
    package = "labkit.jupyter"
    return dispatch(TABLE, words, client, TerminalSurface(), package=package, misuse=2)


def lab(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit lab`. Options other than --help and --trust are passed to JupyterLab."""
    if {"-h", "--help"} & set(argv):
        print(
            "Usage:  labkit lab [PATH|GIT-URL] [--trust] [OPTIONS]\n\n"
            "Open JupyterLab on your copy of the course, and start the lab's daemon.\n\n"
            "With the path or git URL of your instructor's course, it is copied to ~/labkit-ID,\n"
            "or updated there. Its code will run; --trust accepts that without asking.\n\n"
            "Options are JupyterLab's own, such as --no-browser and --port 8890:\n"
            "`jupyter lab --help` lists them."
        )
        return 0
    from labkit.lessons.copy.open_course import open_lab

    return open_lab(selection.paths, argv)


def view(call: Call) -> None:
    """Run `labkit view`: print a view or write it to a file."""
    from labkit.views.choice import choose_view

    name, *view_args = call.args
    if call.flags["namespace"]:
        view_args += ["-n", call.flags["namespace"]]
    if name not in VIEWS:
        raise CommandError(f"no view named '{name}'", hint=f"one of: {', '.join(VIEWS)}")
    name, lab, view_args, note = choose_view(
        name, view_args, lambda: cast("LabClient", call.client), call.client.selection
    )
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
