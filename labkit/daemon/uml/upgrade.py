"""The upgrade of the disk of a lab's own kernel, which runs when the disk is mounted."""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.linux.syscalls import MS_REMOUNT, mount


def upgrade_disk(home: Path) -> None:
    """Remove the file in which releases up to 0.6.0 reserved space. Raises OSError."""
    if (home / "kept-back").exists():
        mount("", str(home), "", MS_REMOUNT, "nodiscard")  # discarding it would take minutes
        (home / "kept-back").unlink()
        os.sync()
        mount("", str(home), "", MS_REMOUNT, "discard")
