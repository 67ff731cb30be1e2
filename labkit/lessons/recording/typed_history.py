"""Writing a lesson's typed commands to its store and its history, and reading them back.

The history (`exercise_history`) is not encrypted. So it has only a command's position among the
cells, its exit status and the stamps of the files that it wrote. The store (`store`) has the rest,
under the same ID.
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure
from labkit.base.files.format_version import format_version
from labkit.base.lab.paths import LabPaths
from labkit.client.lesson_variables import recorded_variables
from labkit.client.ownership import record
from labkit.client.selection import Selection
from labkit.lessons.checks.state.inventory import Item
from labkit.lessons.recording.capture import INTERRUPTED, record_run, stream, used_variables
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.folder import MAX_FILES, snapshot, stamps
from labkit.lessons.recording.recorded_ids import describe_pasted
from labkit.lessons.recording.store import Fact, Store
from labkit.lessons.recording.typed_command import History, TypedCommand, read_commands
from labkit.lessons.recording.upgrade import COMMAND_VERSION, upgrade_history


def read_history(owner: str, paths: LabPaths, code: str = "") -> History:
    """Return a lesson's history, given the `code` of its notebook.

    A command whose record cannot be read has an omission. Raises Conflict if a later labkit has
    recorded one.
    """
    entries = record.entries(owner, paths)
    return upgrade_history(History(entries, _stored_commands(owner, entries, paths)), code, paths)


def _stored_commands(
    owner: str, entries: Sequence[record.OwnershipEntry], paths: LabPaths
) -> dict[str, TypedCommand]:
    starts = [entry for entry in entries if entry.kind == "command"]
    if not starts:
        return {}
    for entry in starts:
        format_version(entry.detail, COMMAND_VERSION, "the record of a typed command")
    store, stored = Store.of_lesson(owner, paths), {}
    with suppress(OSError):
        stored = read_commands(store.facts(), cache(store.content))
    commands = {}
    for entry in starts:
        if entry.step in stored:
            commands[entry.step] = stored[entry.step]
        else:
            lost = TypedCommand(entry.step, [entry.name, "…"], entry.detail["at"])
            lost.omissions.append("its record, or the key of that record, is lost")
            commands[entry.step] = lost
    return commands


def effective_commands(recorded: History) -> list[TypedCommand]:
    """Return a history's commands, without those that failed before they had any effect."""
    may_have_acted = set()
    for entry in recorded.entries:
        # An installed client reports no requests.
        if entry.kind == "request" or (entry.kind == "command" and entry.detail["is_installed"]):
            may_have_acted.add(entry.step)
    commands = []
    for command in recorded.commands.values():
        line = command.line
        if command.status and (line.is_wait or not line.is_valid):
            continue
        if command.status and command.id not in may_have_acted:
            continue
        if command.status is None and line.reads_input and not command.inputs:
            omissions = [*command.omissions, "it has not ended, or was killed"]
            commands.append(replace(command, omissions=omissions))
        else:
            commands.append(command)
    return commands


def record_typed(
    owner: str,
    root: Path,
    line: CommandLine,
    run: Callable[[Selection], int],
    selection: Selection,
    *,
    is_installed: bool,
    objects: Collection[Item] | None = (),
) -> int:
    """Call `run`, record it as the command `line`, and return its exit status.

    `owner` names the lesson's history, and `root` is its directory. `is_installed` marks a client
    other than labkit's, whose API requests cannot be recorded. `objects` are those in the lab. They
    are None in a chapter, which is never replayed, so no files or variables are stored.
    """
    paths = selection.paths
    store, command_id = Store.of_lesson(owner, paths), os.urandom(8).hex()
    try:
        paths.prepare()
        fields = {"cwd": os.path.relpath(Path.cwd(), root), "environment": {}}
        if objects is not None:
            fields |= _surroundings(line, root, objects, store, paths)
        start = store.add("command", id=command_id, line=shlex.join(line.argv), **fields)
        pasted = describe_pasted(" ".join(line.argv), objects or ())
        detail = {"at": start["at"], "is_installed": is_installed, "pasted": pasted}
        detail["version"] = COMMAND_VERSION
        entry = record.OwnershipEntry.event(owner, command_id, "command", detail)
        record.add(entry._replace(name=line.program), paths=paths)
    except (OSError, SystemFailure) as error:  # the command may be the one that frees the disk
        _warn(error)
        return run(selection)

    def add(kind: str, **fields: Any) -> None:
        try:
            if kind == "end":
                created, written = _results(start, line, root, fields["status"])
                end = store.add(kind, id=command_id, created=created, **fields)
                detail = {"at": end["at"], "status": end["status"], "stamps": written}
                record.add(
                    record.OwnershipEntry.event(owner, command_id, "end", detail), paths=paths
                )
            else:
                store.add(kind, id=command_id, **fields)
        except (OSError, SystemFailure) as error:
            _warn(error)

    recorded = replace(selection, cell_run=f"{owner}/{command_id}")
    return record_run(lambda: run(recorded), add)


def _warn(error: Exception) -> None:
    print(f"labkit: cannot record this; to hand it in, use a cell: {error}", file=sys.stderr)


def _surroundings(
    line: CommandLine, root: Path, objects: Collection[Item], store: Store, lab: LabPaths
) -> Fact:
    """Return the streams, variables and files that a command starts with, as fields of a fact.

    The contents of the files are added to the store.
    """
    stdin, stdout = stream(0, root), stream(1, root)
    named = {name: os.path.relpath(name, root) for name in line.paths() if name != "/dev/stdin"}
    reads = list(named.values())
    if stdin.startswith("file:") and line.reads_input:
        reads.append(stdin.removeprefix("file:"))
    if stdout.startswith("append:"):
        reads.append(stdout.removeprefix("append:"))
    if line.finds_files:
        reads.append(".")
    mounts = []
    if line.verb.endswith(("exec", "run", "start", "kill", "cp")):
        sources = {os.path.relpath(source, root) for item in objects for source in item.binds}
        mounts = sorted(source for source in sources if not source.startswith(".."))
    files = {}
    for name, version in snapshot(root, [*reads, *mounts]).items():
        digest = "" if version.data is None else store.keep(version.data)
        files[name] = [version.stamp, digest, version.is_executable]
    if len(files) == MAX_FILES:  # a file that is not listed may have existed
        reads, mounts = [name for name in reads if name in files], []
    lesson = recorded_variables(lab.home)
    variables = {name: value for name, value in lesson.items() if value}
    environment = {}
    for name, value in sorted(used_variables(line).items() - variables.items()):
        if name == "DOCKER_HOST" and Path(value).parent.parent.name == "nodes":
            environment["DOCKER_CONTEXT"] = Path(value).parent.name
        elif name not in ("DOCKER_HOST", "KUBECONFIG", "PWD"):  # the grader has its own
            environment[name] = value
    streams = {"stdin": stdin, "stdout": stdout}
    paths = {"root": str(root), "named": named, "reads": reads, "mounts": mounts, "files": files}
    return {"environment": environment, "variables": variables, **streams, **paths}


def _results(
    start: Fact, line: CommandLine, root: Path, status: int
) -> tuple[list[str], dict[str, str]]:
    """Return the paths that a command has created, and the stamps of the files that it wrote."""
    if "root" not in start:
        return [], {}
    created = [os.path.relpath(name, root) for name in line.paths() if name not in start["named"]]
    created = [name for name in created if not name.startswith("..")]
    outputs = list(created)
    if start["stdout"].startswith(("file:", "append:")):
        outputs.append(start["stdout"].partition(":")[2])
    # Only these commands write files. A change during any other one came from an editor.
    if line.verb.endswith(("exec", "run", "cp", "save", "export")) and status != INTERRUPTED:
        outputs += [*start["named"].values(), *start["mounts"]]
    before = {name: stamp for name, (stamp, *_) in start["files"].items()}
    return created, dict(stamps(root, outputs).items() - before.items())
