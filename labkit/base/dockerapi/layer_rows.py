"""The rows that describe an image's layers and history, whichever engine holds the image."""

from __future__ import annotations

import re
import stat
from collections import defaultdict
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any

from labkit.base.types import JsonDict

MATCHES_MAX = 100

_NOP = re.compile(r"/bin/sh -c #\(nop\)\s+")
_BUILDKIT_SUFFIX = re.compile(r"\s*# buildkit\Z")
_KINDS = {
    stat.S_IFREG: "file",
    stat.S_IFDIR: "folder",
    stat.S_IFLNK: "link",
    stat.S_IFIFO: "pipe",
    stat.S_IFSOCK: "socket",
    stat.S_IFCHR: "device",
    stat.S_IFBLK: "device",
}


def kind_of(mode: int) -> str:
    """Return the file type of a mode: "file", "folder", "link", "pipe", "socket" or "device"."""
    return _KINDS.get(stat.S_IFMT(mode), "file")


def instruction(created_by: str) -> str:
    """Return the Dockerfile instruction for the `created_by` of a history entry."""
    text = _BUILDKIT_SUFFIX.sub("", created_by.strip())
    if _NOP.match(text):
        return _NOP.sub("", text)
    shell = "/bin/sh -c "
    if text.startswith(shell):
        return "RUN " + text[len(shell) :].strip()
    return text


def layer_row(
    number: int, kind: str, created_by: str, size: int, changes: Mapping[str, Any]
) -> JsonDict:
    """Return the view's row for a layer, without its digests."""
    return {
        "number": number,
        "kind": kind,
        "instruction": created_by,
        "bytes": size,
        "diff_id": "",
        "chain_id": "",
        "blobs": [],
        **changes,
    }


def history_steps(config: Mapping[str, Any], layer_count: int) -> list[JsonDict]:
    """Return the history steps, oldest first; `layer` is 0 for a step that created none."""
    steps: list[JsonDict] = []
    number = 0
    for step in config.get("history") or []:
        has_layer = not step.get("empty_layer") and number < layer_count
        number += bool(has_layer)
        text = instruction(str(step.get("created_by", "")))
        steps.append(
            {
                "instruction": text,
                "comment": str(step.get("comment", "")),
                "layer": number if has_layer else 0,
            }
        )
    return steps


def change_weight(change: Mapping[str, Any]) -> int:
    """Return the bytes that a change hides in the layers below."""
    return sum(hidden["bytes"] for hidden in change["hides"])


def directory_totals(own_bytes: Mapping[str, float]) -> dict[str, float]:
    """Return the bytes below each directory, given the bytes directly in each. The root is ""."""
    totals: dict[str, float] = defaultdict(float)
    for directory, size in own_bytes.items():
        ancestor = directory
        while ancestor:
            totals[ancestor] += size
            ancestor = ancestor.rpartition("/")[0]
    return totals


def path_matches(path: str, pattern: str) -> bool:
    """Return whether a path contains `pattern`, or ends as a pattern with `*` says, in any case."""
    if "*" in pattern:
        return fnmatchcase(path.lower(), f"*{pattern.lower()}")
    return pattern.lower() in path.lower()
