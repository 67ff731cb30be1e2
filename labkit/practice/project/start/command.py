"""The steps of `project start` in a repository: read, run, watch, prove, and save."""

from __future__ import annotations

import os
import sys
import tomllib
from contextlib import suppress
from pathlib import Path
from textwrap import indent

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import SETTINGS_BYTES_MAX, read_text
from labkit.commands.grammar.tree import Call
from labkit.load.application import FILE, missing_keys, parse_application, read_application
from labkit.practice.project.start.description import STAND_INS, Description, save, unedited_text
from labkit.practice.project.start.layout import read_model
from labkit.practice.project.start.questions import User
from labkit.practice.project.start.survey import Survey


def describe(call: Call, directory: Path) -> None:
    """Give a repository its labkit.toml, or verify the one that it has. Raises LabkitError."""
    user, directory = User(call), directory.resolve()
    if os.path.lexists(directory / FILE) and not unedited_text(directory):
        _verify(user, directory)
        return
    description = Description()
    model = read_model(directory, user, description)
    survey = Survey(model, user, description)
    if sys.platform != "linux":
        model.obstacle = "a disposable lab needs Linux; use labkit's container image"
    if not model.obstacle:
        from labkit.practice.project.start.watching import watch  # it needs the C core

        watch(call.client.selection, directory, survey)
    if model.obstacle:
        user.say("", "The application could not be started:", indent(model.obstacle, "    "))
    survey.conclude()
    save(description, directory)
    _report(user, directory, description)


def _verify(user: User, directory: Path) -> None:
    """Read a user's file. One that we began may still lack keys, which is no mistake of theirs."""
    table = {}
    with suppress(LabkitError, OSError, ValueError, RecursionError):  # the next read explains it
        text = read_text(directory / FILE, FILE, SETTINGS_BYTES_MAX)
        table = tomllib.loads(text) if text.startswith("# Unfinished") else {}
    missing = ", ".join(f"`{key}`" for key in missing_keys(table))
    if table and missing:
        parse_application(STAND_INS | table, directory)
        user.say(f"{FILE} still lacks {missing}. Fill that in, or delete the file and start again.")
        return
    read_application(directory)
    user.say(f"{FILE} describes it. To describe it again, delete that file.")


def _report(user: User, directory: Path, description: Description) -> None:
    facts = [line for line in description.text.splitlines() if line and line[0] != "#"]
    user.say(
        "",
        f"Wrote {directory / FILE}" + (":" if facts else "."),
        *(f"    {line}" for line in facts),
    )
    if description.gaps:
        user.say("", "Not known:", *(f"- `{key}`: {reason}" for key, reason in description.gaps))
    if not missing_keys(description.facts):
        user.say("", f"Next: {user.program} project check")
    else:
        user.say("", f"Next: run `{user.program} project start` again, or complete the file.")
