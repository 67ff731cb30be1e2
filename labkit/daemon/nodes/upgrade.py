"""The upgrade of nodes.json, the record of a lab's simulated nodes.

A node's file system cannot be upgraded. One that was created before nodes had their own keeps its
data in the machine's directories, and nothing recorded which. It has no `root/`, so it goes on
using the machine's file system until it is removed, and `labkit nodes ls` says so.
"""

from __future__ import annotations

from pathlib import Path

from labkit.base.files.format_version import format_version
from labkit.base.types import JsonDict

NODES_VERSION = 1


def upgrade_nodes(stored: JsonDict, path: Path) -> JsonDict:
    """Return the content of the file `path` in today's format. Raises Conflict for a later one."""
    if format_version(stored, NODES_VERSION, path) == NODES_VERSION:
        return stored
    # Not a new ID: the lessons' ownership records know such a node by the empty one.
    return {"nodes": [{"id": "", **record} for record in stored["nodes"]]}
