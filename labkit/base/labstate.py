"""Which files in a home are what the lab has made, and which kernel it was made in.

In the machine's kernel they lie in the home itself. In the lab's own they lie on its disk, a file
there. All else in a home (settings, logs, answers, the image server's files) is the same for both.
"""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

__all__ = ["ASKED", "AS_OWNER", "COPIED", "COPYING", "DISK", "MOVED", "has_state", "is_state"]

DISK = "disk"
"""The file in the home that holds what the lab makes in a kernel of its own."""
ASKED = "disk.asked"
"""There from `labkit up --kernel own` until `labkit down`: a lab that died comes back as it was."""
MOVED = "disk.moved"
"""There after `labkit move own`: the lab stays in that kernel."""
COPIED = "disk.copied"
"""There while the home holds nothing that the disk was not filled with."""
COPYING = "copying"
"""A file in the run folder, locked while a new disk is filled, and left until the next start."""
AS_OWNER = (sys.executable, "-P", "-m", "labkit.daemon.guest.homestream")
"""The program that sends, receives and removes such files: some belong to users of containers."""

_STATE = re.compile(
    r"hosts|catalog|kube|managers|swarm(-\d+)?|nodes\.json|swarm-up\.json|chaos\.jsonl"
)
_MADE = (
    "hosts/*/docker/blobs/sha256/*",
    "hosts/*/docker/containers/*",
    "hosts/*/docker/volumes/*",
    "*/control.json",
    "nodes.json",
)


def is_state(home: Path, name: str) -> bool:
    """Whether this name in a home is part of what the lab has made. A cluster may have any."""
    return _STATE.fullmatch(name) is not None or os.path.exists(home / name / "control.json")


def has_state(home: Path) -> bool:
    """Whether there is an image, a container, a volume or a cluster; a disk is not looked into."""
    return any(any(home.glob(pattern)) for pattern in _MADE)
