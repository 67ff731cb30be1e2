"""Crash-safe replacement of a lab's state after a migration, by a sequence of renames.

move.arriving   being filled; safe to delete
move.arrived    complete; the old state of both kernels is being moved away
move.settling   the old state has been moved away; the new state is being installed
move.replaced   the old state; safe to delete
"""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.dockerapi.ids import new_id
from labkit.base.lab.lab_state import AS_OWNER, ASKED, COPIED, DISK, MOVED, is_state

ARRIVING, _ARRIVED, _SETTLING, _REPLACED = (
    f"move.{step}" for step in ("arriving", "arrived", "settling", "replaced")
)


def commit(home: Path) -> None:
    """Commit the migration: the `ARRIVING` directory becomes the lab's state. `finish`
    installs it.
    """
    os.rename(home / ARRIVING, home / _ARRIVED)


def finish(home: Path) -> None:
    """Complete or roll back a migration, even an interrupted one. The caller holds the
    lab's lock.
    """
    if (home / _ARRIVED).is_dir():
        old = home / _REPLACED / new_id()
        old.mkdir(parents=True)
        for name in os.listdir(home):
            if is_state(home, name) or name in (DISK, ASKED, COPIED, MOVED):
                os.rename(home / name, old / name)
        os.rename(home / _ARRIVED, home / _SETTLING)
    if (home / _SETTLING).is_dir():
        for name in os.listdir(home / _SETTLING):
            os.rename(home / _SETTLING / name, home / name)
        os.rmdir(home / _SETTLING)
    for name in (ARRIVING, _REPLACED):
        if (home / name).exists():
            import subprocess

            # Files of containers' users can be removed only by the lab's root (state_stream.py).
            subprocess.run([*AS_OWNER, "remove", home / name], check=False)
