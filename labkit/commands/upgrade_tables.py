"""The tables that the text and the checks of a course published by an earlier release expect.

A published course cannot be rewritten, and its checks read these tables by position. The version is
the one in the course's published.json.
"""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.types import JsonDict
from labkit.records.course.upgrade_published import is_published_before


def raft_columns_for_course(columns: tuple[str, ...]) -> tuple[str, ...]:
    """Return the columns of `raft` in the order that the current course describes."""
    if not is_published_before("0.8"):
        return columns
    return (*columns[:5], "COMMIT", "APPLIED", "LOG", "LAST TERM")


def raft_role_for_course(role: str) -> str:
    """Return a role of `raft` by the name that the current course's checks wait for."""
    return "pre-candidate" if role == "pre-vote" and is_published_before("0.11") else role


def packets_for_course(rows: Sequence[JsonDict]) -> Sequence[JsonDict]:
    """Return captured rows, without a tunnel's headers if the course expects the inner packet."""
    if not is_published_before("0.8"):
        return rows
    inner_rows = []
    for row in rows:
        names = [layer["name"] for layer in row["layers"]]
        start = names.index("VXLAN") + 1 if "VXLAN" in names else 0
        inner_rows.append({**row, "layers": row["layers"][start:]})
    return inner_rows
