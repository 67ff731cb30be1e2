"""The steps of `project start` in a repository."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Call
from labkit.load.application import FILE, read_application
from labkit.practice.drills.session import say
from labkit.practice.project import draft, files


def describe(call: Call, directory: Path) -> None:
    """Give a repository its labkit.toml, or verify the one that it has. Raises LabkitError."""
    if (directory / FILE).exists():
        read_application(directory)
        say(call, f"{FILE} describes it.")
        return
    fields = draft.observe(directory, partial(say, call))
    if call.surface.interactive:
        with suppress(CommandError):  # the input has ended
            draft.complete(fields, partial(call.surface.ask, flag=FILE), partial(say, call))
    files.add_file(directory, FILE, draft.text_of(fields).encode())
    missing = "".join(f" It lacks `{key}`." for key in draft.missing(fields))
    say(call, f"Wrote {directory / FILE}, and changed nothing else.{missing}")
