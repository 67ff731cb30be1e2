"""The upgrade of a node's record in nodes.json, whose fields are its version.

A node's file system cannot be upgraded. One that was created before nodes had their own keeps its
data in the machine's directories, and nothing recorded which. It has no `root/`, so it goes on
using the machine's file system until it is removed, and `labkit nodes ls` says so.
"""

from __future__ import annotations

from labkit.base.types import JsonDict


def upgrade_node_record(record: JsonDict) -> JsonDict:
    """Return a record with all of today's fields."""
    # Not a new ID: the lessons' ownership records know such a node by the empty one.
    return {"id": "", **record}
