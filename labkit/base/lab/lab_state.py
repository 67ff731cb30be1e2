"""The files in a lab's home that hold its state, and the markers of which kernel it uses.

On the host kernel, the state is in the home itself. With the lab's own kernel, it is in a disk
image in the home. The other files (settings, logs, answers, the image server's files) are shared by
both.
"""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

DISK = "disk"
"""The disk image in the home that holds the state when the lab runs its own kernel."""
ASKED = "disk.asked"
"""A marker from `labkit up --kernel own` to `labkit down`; a crashed lab restarts in that mode."""
MOVED = "disk.moved"
"""A marker written by `labkit move own`: the lab stays in its own kernel."""
COPIED = "disk.copied"
"""A marker that exists while all state in the home has been copied to the disk image."""
COPYING = "copying"
"""A file in the run directory, locked while a new disk is filled and kept until the next start."""
REFUSAL = "refusal.json"
"""A file in the run directory with the error of a daemon that found the lab's files damaged."""
REPAIR_LOG = "repair.log"
"""The file in the home that says what each repair did."""
LEARNERS_FILES = ("answers", "course-copy", "trash")
"""What a reset keeps: progress that no course copy holds yet, the path of the copy that was used
last, and the trashed files of notebooks outside a copy."""
AS_OWNER = (sys.executable, "-P", "-m", "labkit.daemon.uml.state_stream")
"""The command that sends, receives and removes state files, which container users may own."""

_STATE = re.compile(
    r"hosts|catalog|kube|managers|swarm(-\d+)?|nodes\.json|swarm-up\.json|chaos\.jsonl"
)
_STATE_GLOBS = (
    "hosts/*/docker/blobs/sha256/*",
    "hosts/*/docker/containers/*",
    "hosts/*/docker/volumes/*",
    "*/control.json",
    "nodes.json",
)


def is_state(home: Path, name: str) -> bool:
    """Return whether the entry `name` of a home is lab state. A cluster directory can have any
    name.
    """
    return _STATE.fullmatch(name) is not None or os.path.exists(home / name / "control.json")


def has_state(home: Path) -> bool:
    """Return whether a home has an image, container, volume or cluster outside its disk image."""
    return any(any(home.glob(pattern)) for pattern in _STATE_GLOBS)
