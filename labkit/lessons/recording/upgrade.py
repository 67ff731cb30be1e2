"""Upgrading the records of typed commands that 0.6.0 and 0.7.0 stored.

A lesson that was begun then goes on in the same history. So each `command` entry has a version,
which is also that of the command's facts in the store.
"""

from __future__ import annotations

import json
import math
import shlex
from base64 import b64decode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership.record import OwnershipEntry
from labkit.lessons.recording.folder import MAX_FILES, FileVersion
from labkit.lessons.recording.typed_command import History, TypedCommand

COMMAND_VERSION = 1


def upgrade_history(stored: History, code: str, paths: LabPaths) -> History:
    """Return a history in today's format. `code` is that of the lesson's notebook."""
    entries = _with_command_entries(stored.entries, code)
    ends = {entry.step: entry.detail for entry in entries if entry.kind == "end"}
    commands = {}
    for entry in entries:
        if entry.kind != "command":
            continue
        if "version" not in entry.detail and "argv" in entry.detail:  # there was no store yet
            commands[entry.step] = _read_command(entry, ends.get(entry.step), paths)
        else:
            commands[entry.step] = stored.commands[entry.step]
    return History(entries, commands, _unstamped_files(entries))


def _read_command(
    start: OwnershipEntry, end: Mapping[str, Any] | None, paths: LabPaths
) -> TypedCommand:
    """Read a command that 0.7.0 stored in a file of its own.

    If that file is missing or cannot be decrypted, only the history's `start` and `end` are used.
    """
    detail = start.detail
    command = TypedCommand(start.step, detail["argv"], detail["at"], detail["root"], detail["cwd"])
    try:
        fields = json.loads((paths.home / "typed-commands" / f"{start.step}.json").read_bytes())
        if "sealed" in fields:  # with a key that a restart clears
            cipher = AesGcm((paths.run / "typed-commands.key").read_bytes())
            fields = json.loads(cipher.open(b64decode(fields["sealed"])))
    except (OSError, ValueError, InvalidParameter):
        if end:
            command.add(dict(end))
        if end and end.get("has_input"):
            command.omissions.append(
                "what it read may be secret, and was not kept across a restart"
            )
        return command
    command.argv, command.named = fields["argv"], fields["named"]
    command.environment, command.variables = fields["environment"], fields["variables"]
    command.stdin, command.stdout = fields["stdin"], fields["stdout"]
    for name, file in fields["files"].items():
        data = None if file["data"] is None else b64decode(file["data"])
        command.files[name] = FileVersion(file["stamp"], data, file["is_executable"])
    if len(command.files) < MAX_FILES:
        command.reads = [*command.named.values(), *command.files]
        if command.line.finds_files:
            command.reads.append(".")
    for fact in fields["facts"]:
        command.add(fact)
    return command


def _with_command_entries(entries: Sequence[OwnershipEntry], code: str) -> list[OwnershipEntry]:
    """Return a history with `command` and `end` entries added for the commands of 0.6.0.

    That release stored no such entries and no times, only a command's line with each of its
    requests. Commands that the notebook's `code` already contains are not converted.
    """
    converted, previous, step = [], "", ""
    for index, entry in enumerate(entries):
        line = entry.detail.get("command", "") if not entry.step else ""
        if line and line not in code and not entry.detail.get("is_interactive"):
            with suppress(ValueError):  # the mask could replace a closing quote
                argv = shlex.split(line[1:].removeprefix("labkit "))
                if line != previous:
                    step, cwd = f"0.{index}", entry.detail.get("directory", ".")
                    start = {"argv": argv, "root": "", "cwd": cwd, "is_installed": False}
                    end = {"kind": "end", "status": 0}
                    for kind, detail in (("command", start), ("end", end)):
                        detail["at"] = math.inf
                        converted.append(entry._replace(step=step, kind=kind, detail=detail))
                entry = entry._replace(step=step)
        converted.append(entry)
        previous = line
    return converted


def _unstamped_files(history: Sequence[OwnershipEntry]) -> set[str]:
    """Return the files that a cell changed last under 0.6.0, which recorded no version of them."""
    first_kinds: dict[str, str] = {}
    last_effects: dict[str, OwnershipEntry] = {}
    for entry in history:
        first_kinds.setdefault(entry.step, entry.kind)
        last_effects.update(dict.fromkeys(entry.detail.get("files", ()), entry))
    return {
        name
        for name, effect in last_effects.items()
        if "stamps" not in effect.detail and first_kinds[effect.step] == "run"
    }
