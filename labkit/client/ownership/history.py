"""The objects that each cell and each command changes while an exercise is open.

These requests act for the user, so nothing is guarded and no cleanup reads this record. It tells
`%check` whether the effect of a step is still in the lab. No code is ever made from a request.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership.upgrade import upgrade_marker
from labkit.client.selection import Selection

_OPEN_S = 6 * 3600
_HARMLESS = (
    r"/auth|/session|/exec/.+|/containers/.+/(wait|resize|attach)|/build/prune"
    r"|/v1/(?!boxes|nodes|swarm|chaos|host|load|raft|kube(/stop|/load)?$).*"
)
_command: list[Callable[[], str | None]] = []


def owner_of(exercise: str) -> str:
    """Return the name under which the ownership record keeps an exercise's history."""
    return f"history:{exercise}"


def _marker(paths: LabPaths) -> Path:
    return (paths.run if paths == paths.own else paths.home) / "open-exercise"


def open_exercise(exercise: str, directory: Path = Path(), *, paths: LabPaths) -> None:
    """Attribute commands outside any cell to `exercise`: in a shared lab, for the next hours."""
    with suppress(OSError):
        _marker(paths).write_bytes(os.fsencode(f"{owner_of(exercise)}\n{directory.resolve()}"))


def opened_exercise(paths: LabPaths) -> tuple[str, Path]:
    """Return the owner of the open exercise's history, or "", and the exercise's directory."""
    text = ""
    with suppress(OSError):
        if paths != paths.own or time.time() - _marker(paths).stat().st_mtime < _OPEN_S:
            text = os.fsdecode(_marker(paths).read_bytes())
    owner, _, directory = upgrade_marker(text, paths).partition("\n")
    return owner, Path(directory)


def set_command(command: Sequence[str] | Callable[[], str | None]) -> None:
    """Name what this process runs: a magic's arguments, or a function that returns its line.

    While the function returns None, requests are not recorded.
    """
    from shlex import join

    _command[:] = [command if callable(command) else lambda: f"%{join(command)}"]


def note_engine_request(
    address: str,
    method: str,
    path: str,
    query: Mapping[str, Any] | None,
    body: Any,
    selection: Selection,
) -> None:
    """Record a request that the lab's engine or the lab itself has accepted."""
    run = current_run(selection)
    if not run or not address.startswith(f"unix://{selection.paths.run}/"):
        return
    query, body = query or {}, body if isinstance(body, Mapping) else {}
    is_start = path == "/v1/kube" and method == "POST" and not body.get("nodes")
    is_base_image = not re.match(r"$|localhost|127\.", str(query.get("fromImage", "")))
    if re.fullmatch(_HARMLESS, path) or is_start or is_base_image:
        return
    is_typed = bool(body.get("Tty") and body.get("AttachStdin"))
    match = re.match(r"/(?:container|network|volume|service|secret|config|node)s/([^/]+)", path)
    name = query.get("name") or body.get("Name") or ""
    target = match[1] if match else ""
    if target == "create":
        if not (name or is_typed):
            return  # the request that starts it names it
        target = str(name)
    elif path == "/build" and query.get("t"):
        tag = query["t"] if isinstance(query["t"], str) else query["t"][0]
        target = tag if ":" in tag else f"{tag}:latest"
    _note(run, method, path, target, selection.paths, name=str(name), is_interactive=is_typed)


def note_kube_request(
    method: str, path: str, query: Mapping[str, Any] | None, body: Any, selection: Selection
) -> None:
    """Record a request that a Kubernetes cluster has accepted."""
    if not (run := current_run(selection)):
        return
    query = query or {}
    match = re.fullmatch(
        r"/(?:api|apis/[^/]+)/[^/]+(?:/namespaces/([^/]+))?/([^/]+)(?:/([^/]+)(/.+)?)?", path
    )
    if not match or query.get("dryRun") or match[2].endswith("reviews") or match[4] == "/token":
        return
    name = match[3]
    if not name and isinstance(body, Mapping):
        name = (body.get("metadata") or {}).get("name")
    _note(run, method, path, name or "", selection.paths, is_interactive=bool(query.get("tty")))


def current_run(selection: Selection) -> tuple[str, str] | None:
    """Return the owner and the cell's run, which is "" outside a cell, or None."""
    if selection.cell_run:
        owner, _, run = selection.cell_run.rpartition("/")
        return owner, run
    owner, _ = opened_exercise(selection.paths)
    return (owner, "") if owner else None


def _note(
    run: tuple[str, str], method: str, path: str, target: str, paths: LabPaths, **detail: Any
) -> None:
    from labkit.client.ownership import record

    command = _command[0]() if _command else ""
    if command is None:
        return
    detail |= {"command": command, "request": f"{method} {path}"}
    with suppress(SystemFailure):  # a full disk must not fail the student's command
        record.add(
            record.OwnershipEntry(
                *run, kind="request", place="", id="", name=target, detail=detail
            ),
            paths=paths,
        )
