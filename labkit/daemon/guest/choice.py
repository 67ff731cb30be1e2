"""Whether the lab runs in the machine's kernel or in one of its own, and what is said about it."""

from __future__ import annotations

import json
import os
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.labstate import ASKED, COPIED, DISK, MOVED

__all__ = [
    "DISK",
    "INSIDE",
    "MACHINE",
    "MACHINE_PID",
    "MISSING",
    "Inside",
    "Missing",
    "add_missing",
    "by_hand",
    "inside",
    "is_chosen",
    "runs_on_machine",
    "wanted",
]

INSIDE = "LABKIT_OWN_KERNEL"
"""Set for labkitd inside: why there is a kernel of its own."""
MACHINE_PID = "LABKIT_MACHINE_PID"
"""Set beside it: the process that stands for the daemon outside."""
MISSING = "LABKIT_MACHINE_LACKS"
"""And `Inside.missing`, as JSON."""
MACHINE = "machine"
"""Inside, the folder in the home and in the run folder where the machine's own is seen."""

Missing = tuple[str, str, str, str]
"""What the machine could not give the kernel: a name, what was found, what that means, the fix."""


@dataclass(frozen=True, slots=True)
class Inside:
    """What labkitd in a kernel of its own knows of the outside."""

    reason: str
    machine_pid: int
    missing: tuple[Missing, ...] = ()


def wanted() -> str:
    """own, machine or auto, as LABKIT_KERNEL says. Raises InvalidParameter for another word."""
    named = os.environ.get("LABKIT_KERNEL") or "auto"
    if named not in ("own", "machine", "auto"):
        raise InvalidParameter(
            f"LABKIT_KERNEL={named} means nothing", hint="it may be own, machine or auto"
        )
    return named


def by_hand(home: Path, mode: str) -> str:
    """Why the user wants a kernel of the lab's own, now or from before; empty if he does not.

    A lab that died must not come back in the machine's: it would seem empty, and run there what
    was to be kept from it.
    """
    named = wanted()
    if named == "own":
        return "it was asked for"
    if named == "machine" or mode != "auto" or inside() is not None:
        return ""
    if (home / MOVED).exists():
        return "the lab was moved there"
    return "it was asked for" if (home / ASKED).exists() else ""


def runs_on_machine(home: Path) -> None:
    """The lab starts in the machine's kernel: what was noted for the other one holds no more."""
    for name in (ASKED, COPIED):
        (home / name).unlink(missing_ok=True)


def is_chosen(kernel: str, mode: str, found: str) -> bool:
    """Whether to start a kernel.

    `kernel` is what `wanted` says, `mode` what was asked for (auto, or a mode of the machine's own
    kernel), `found` the mode that this machine's kernel allows.
    """
    if kernel == "auto":
        return mode == "auto" and found == "hollow"
    return kernel == "own"


def inside() -> Inside | None:
    """None on the machine's own kernel."""
    reason = os.environ.get(INSIDE)
    if reason is None:
        return None
    missing = tuple(map(tuple, json.loads(os.environ.get(MISSING, "[]"))))
    return Inside(reason, int(os.environ.get(MACHINE_PID, "0")), missing)


def add_missing(missing: Missing) -> None:
    """Inside, before labkitd starts."""
    os.environ[MISSING] = json.dumps([*json.loads(os.environ[MISSING]), missing])
