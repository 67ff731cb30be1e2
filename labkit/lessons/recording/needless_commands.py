"""The typed commands that a replay does not need: they only looked, or were undone at once.

For example, of these four lines in a terminal, Hand in offers only the last:

    docker run -d --name web nginx:wrong
    docker exec web cat /etc/nginx/nginx.conf
    docker rm -f web
    docker run -d --name web nginx
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence

from labkit.client.ownership.record import OwnershipEntry
from labkit.lessons.recording.command_line import is_reader
from labkit.lessons.recording.typed_command import TypedCommand
from labkit.lessons.recording.unsaved_work import is_removal
from labkit.records.course.course_panel import PANEL_CELL
from labkit.records.course.markup import is_work

_CREATION = re.compile(
    r"POST (/\w+/create|/containers/[^/]+/start|/apis?/.*/namespaces/[^/]+/[^/]+)"
)
_RUNS_ONCE = ("/start", "/pods", "/jobs")


def needless_commands(
    history: Sequence[OwnershipEntry], commands: Sequence[TypedCommand]
) -> set[str]:
    """Return the IDs of those `commands` that a replay can leave out."""
    requests: dict[str, list[OwnershipEntry]] = defaultdict(list)
    last_creations = {}
    for entry in history:
        if entry.kind == "request":
            requests[entry.step].append(entry)
            if _CREATION.fullmatch(entry.detail["request"]):
                last_creations[entry.name] = entry.step
    by_id = {command.id: command for command in commands}
    needless = {command.id for command in commands if only_looks(command)}
    attempt: list[str] = []  # a command that created objects, and the waits after it
    for entry in history:
        if entry.kind == "run" and entry.id != PANEL_CELL and is_work(entry.detail["source"]):
            attempt = []  # the cell may have used the objects
        if entry.kind != "command" or entry.step not in by_id or entry.step in needless:
            continue
        command, own = by_id[entry.step], requests[entry.step]
        if attempt and command.line.is_wait:
            attempt.append(command.id)
        elif attempt and _removes(own, requests[attempt[0]]):
            needless.update(attempt, [command.id])
            attempt = []
        else:
            attempt = [command.id] if _only_creates(command, own, last_creations) else []
    return needless


def only_looks(command: TypedCommand) -> bool:
    """Return whether a command ran a program that only reads, and printed to the terminal."""
    is_redirected = command.stdout.startswith(("file", "append", "pipe"))
    return not is_redirected and is_reader(command.line.executed)


def _only_creates(
    command: TypedCommand, requests: Sequence[OwnershipEntry], last_creations: Mapping[str, str]
) -> bool:
    """Return whether removing a command's objects would undo all that it did."""
    has_mounts = any(map(command.line.flags.get, ("volume", "mount", "volumes-from")))
    if not requests or has_mounts or command.output_file:
        return False
    for request in requests:
        if not _CREATION.fullmatch(request.detail["request"]):
            return False
        # A container or a Job may have changed something over the network, which its removal does
        # not undo. It counts as a failed attempt only if the student later created it again.
        is_repeated = last_creations[request.name] != command.id
        if request.detail["request"].endswith(_RUNS_ONCE) and not is_repeated:
            return False
    return True


def _removes(requests: Sequence[OwnershipEntry], creations: Sequence[OwnershipEntry]) -> bool:
    """Return whether `requests` remove exactly the objects of `creations`."""
    if not requests or not all(map(is_removal, requests)):
        return False
    return set(map(_object_of, requests)) == set(map(_object_of, creations))


def _object_of(request: OwnershipEntry) -> tuple[str, str]:
    """Return the collection and the name, such as ("/containers", "web")."""
    path = request.detail["request"].partition(" ")[2]
    if is_removal(request):
        return path.rpartition("/")[0], request.name
    return re.sub(r"/create$|/[^/]+/start$", "", path), request.name
