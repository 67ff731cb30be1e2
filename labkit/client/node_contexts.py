"""The lab's nodes as Docker contexts.

They are derived from the run directory and never stored in Docker's configuration, where they would
outlive their nodes and redirect the user's own client.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.lab.paths import LabPaths

NODE_MARK = "lab-node"
"""The file that marks a node's context in the directory that `labkit env` prepares."""

# The mark is beside the node's socket, so that it is removed with the node.
_MARK = "current-context"


def _node_mark(name: str, paths: LabPaths) -> Path:
    """Return the file that makes a node the current context. Raises OSError."""
    directory = paths.run / "nodes" / name
    if paths.client_state == paths.run:
        return directory / _MARK
    # It outlasts the node here, and must not select a later one of the same name.
    return paths.client_state / f"{_MARK}-{directory.stat().st_ino}"


def _node_names(paths: LabPaths) -> list[str]:
    try:
        return sorted(set(os.listdir(paths.run / "nodes")) - {"default"})
    except OSError:
        return []


def node_address(name: str, paths: LabPaths) -> str:
    """Return the address of a node's engine."""
    return f"unix://{paths.run / 'nodes' / name / 'docker.sock'}"


def node_contexts(paths: LabPaths) -> dict[str, dict[str, Any]]:
    """Return the context metadata of each node that has an engine, by name."""
    contexts = {}
    for name in _node_names(paths):
        contexts[name] = {
            "Name": name,
            "Metadata": {"Description": "A node of the lab"},
            "Endpoints": {"docker": {"Host": node_address(name, paths), "SkipTLSVerify": False}},
        }
    return contexts


def selected_node(paths: LabPaths) -> str:
    """Return the node that `docker context use` selected, or ""."""
    for name in _node_names(paths):
        with suppress(OSError):  # the node was just removed
            if _node_mark(name, paths).exists():
                return name
    return ""


def select_node(name: str, paths: LabPaths) -> None:
    """Make a node the current context, or none for "". Raises CommandError."""
    try:
        while previous := selected_node(paths):
            _node_mark(previous, paths).unlink(missing_ok=True)
        if name:
            _node_mark(name, paths).touch()
    except OSError as error:
        raise CommandError(f"cannot write {error.filename}: {error.strerror}") from None


def lesson_context(paths: LabPaths) -> str:
    """Return the stored context that `docker context use` selected in a lesson, or ""."""
    try:
        return (paths.client_state / _MARK).read_text(errors="replace")
    except OSError:
        return ""


def select_lesson_context(name: str, paths: LabPaths) -> None:
    """Make a stored context the current one for this lab's lesson only. Raises CommandError."""
    try:
        paths.prepare()
        (paths.client_state / _MARK).write_text(name)
    except OSError as error:
        raise CommandError(f"cannot write {error.filename}: {error.strerror}") from None
