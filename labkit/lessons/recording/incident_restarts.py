"""The restarts of an incident in an exercise's history, and the earlier work that they cancel.

An incident is a broken application that the student must repair (`practice.drills`). After a failed
attempt, the student can click Start again, which removes the application and builds it anew. The
replay must not be left with the damage of that attempt.

Say the application is `shop`, and the student ran `docker rm -f shop-db` before the restart. The
restart replaced every object whose name begins with `shop`, so that request is *void*: a replay can
leave it out. The effect of `docker volume create backup` outlives the restart. A replay then
repeats the attempt, followed by the restart (`terminal_cells`).
"""

from __future__ import annotations

import hashlib
import os
import re
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from shlex import quote

from labkit.base.errors import SystemFailure
from labkit.client.ownership import history, record
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection
from labkit.lessons.recording.folder import read_file, work_files

KIND = "restart"
INCIDENT_LINE = re.compile(r"(?m)^\s*(?:%lab|!labkit) drill incident\b(?P<arguments>.*)")
_ENGINE_OBJECT = re.compile(r"\w+ /(build$|(container|network|volume|service|secret|config)s/)")
_NAMESPACE = re.compile(r"\w+ /apis?/.*?/namespaces/([^/]+)")


@dataclass(frozen=True)
class Restart:
    """One restart of an incident. It removed the objects whose names begin with `app`."""

    incident: str
    app: str
    namespaces: Sequence[str]
    directory: str
    """Where the incident's files are, relative to the exercise's, or "" if it gives none."""
    digests: Mapping[str, str]
    """The SHA-256 digest of each of those files as it is given."""
    at: float = 0.0
    run: str = ""
    """The ID of the cell's run in which it happened, or "" if it was typed in a terminal."""

    def is_started_by(self, source: str) -> bool:
        """Return whether a cell has a line that builds this incident."""
        lines = INCIDENT_LINE.finditer(source)
        return any(self.incident in line["arguments"].split() for line in lines)

    def voids(self, request: OwnershipEntry, names: Mapping[str, str]) -> bool:
        """Return whether the restart removed the object that an earlier request changed.

        `names` maps IDs to names, for a request that addressed its object by ID.
        """
        sent = request.detail["request"]
        if namespace := _NAMESPACE.match(sent):
            return namespace[1] in self.namespaces
        if not request.name or not _ENGINE_OBJECT.match(sent):
            return False
        meant = [name for id_, name in names.items() if id_.startswith(request.name)]
        return all(is_named_after(self.app, name) for name in meant or [request.name])

    def changed_files(self, root: Path) -> dict[str, bytes | None]:
        """Return the content of each file that the student has changed, or None if it is gone."""
        if not self.directory:
            return {}
        given = {f"{self.directory}/{name}": digest for name, digest in self.digests.items()}
        changed: dict[str, bytes | None] = {}
        for name in sorted({*given, *work_files(root, self.directory)}):
            data = read_file(root / name)
            if not (root / name).exists():
                changed[name] = None
            elif data is not None and hashlib.sha256(data).hexdigest() != given.get(name):
                changed[name] = data
        return changed


def restart_line(incident: str, program: str = "%lab") -> str:
    """Return the command that starts an incident again."""
    return f"{program} drill incident {quote(incident)} --again"


def is_named_after(app: str, name: str) -> bool:
    """Return whether `name` is `app`, or begins with it and a separator, like `shop-db`."""
    return re.match(rf"{re.escape(app)}([-_:/.]|$)", name) is not None


def note_restart(restart: Restart, selection: Selection) -> None:
    """Add a restart to the history of the open exercise, if there is one."""
    if current := history.current_run(selection):
        owner, run = current
        detail = asdict(restart) | {"at": time.time(), "run": run}
        with suppress(SystemFailure):  # a full disk must not fail the student's command
            record.add(
                OwnershipEntry.event(owner, os.urandom(6).hex(), KIND, detail),
                paths=selection.paths,
            )


def last_restarts(entries: Sequence[OwnershipEntry]) -> dict[str, Restart]:
    """Return each incident's last restart by its entry's step. Earlier ones no longer matter."""
    last = {entry.detail["incident"]: entry for entry in entries if entry.kind == KIND}
    return {entry.step: Restart(**entry.detail) for entry in last.values()}


def starts_again(source: str) -> bool:
    """Return whether a cell starts an incident again."""
    return any("--again" in line["arguments"].split() for line in INCIDENT_LINE.finditer(source))


def without_voided_requests(entries: Sequence[OwnershipEntry]) -> list[OwnershipEntry]:
    """Return a history without the cells' requests that a restart has voided."""
    names, runs = _names(entries), {entry.step for entry in entries if entry.kind == "run"}
    voided = set()
    for restart, earlier in _attempts(entries):
        for entry in earlier:
            if entry.kind == "request" and entry.step in runs and restart.voids(entry, names):
                voided.add(id(entry))
    return [entry for entry in entries if id(entry) not in voided]


def voided_commands(entries: Sequence[OwnershipEntry], waits: Collection[str]) -> set[str]:
    """Return the IDs of the typed commands that a restart has made void.

    `waits` are the IDs of the commands that only wait, and so send no request. The commands of one
    attempt are void together or not at all, because one whose effect lasts, such as
    `docker commit`, depends on those before it.
    """
    names, voided = _names(entries), set[str]()
    for restart, earlier in _attempts(entries):
        commands = {entry.step for entry in earlier if entry.kind == "command"}
        requests = [e for e in entries if e.kind == "request" and e.step in commands]
        # An installed client reports no requests.
        are_known = commands <= {*waits, *(request.step for request in requests)}
        if are_known and all(restart.voids(request, names) for request in requests):
            voided |= commands
    return voided


def _attempts(entries: Sequence[OwnershipEntry]) -> Iterator[tuple[Restart, list[OwnershipEntry]]]:
    """Yield each incident's last restart, with the entries since the incident was first built."""
    for step, restart in last_restarts(entries).items():
        earlier: list[OwnershipEntry] = []
        for entry in entries:
            if entry.step == step:
                break
            if earlier or (entry.kind == "run" and restart.is_started_by(entry.detail["source"])):
                earlier.append(entry)
        yield restart, earlier


def _names(entries: Sequence[OwnershipEntry]) -> dict[str, str]:
    names = {}
    for entry in entries:
        for id_, (name, *_) in entry.detail.get("names", {}).items():
            names[id_] = name
    return names
