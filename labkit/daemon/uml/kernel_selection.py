"""The choice between the host's kernel and a User-Mode Linux (UML) kernel, and its reason."""

from __future__ import annotations

import json
import os
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.lab.lab_state import ASKED, COPIED, MOVED

INSIDE = "LABKIT_OWN_KERNEL"
"""The environment variable that gives labkitd the reason why it runs in a UML kernel."""
MACHINE_PID = "LABKIT_MACHINE_PID"
"""The environment variable with the PID of the host process that represents the daemon."""
MISSING = "LABKIT_MACHINE_LACKS"
"""The environment variable that holds `HostInfo.missing` as JSON."""
MACHINE = "machine"
"""The directory in the home and run directories where the host's counterpart is mounted."""
OWN_HOME = "own"
"""The directory in a lesson's home where the learner's home on the host is mounted."""

Missing = tuple[str, str, str, str]
"""A feature that the host lacks: its name, the finding, the consequence and the fix."""


@dataclass(frozen=True, slots=True)
class HostInfo:
    """The information that labkitd in a UML kernel has about the host."""

    reason: str
    machine_pid: int
    missing: tuple[Missing, ...] = ()


def requested_kernel() -> str:
    """Return LABKIT_KERNEL: own, machine or auto. Raises InvalidParameter for any other value."""
    value = os.getenv("LABKIT_KERNEL") or "auto"
    if value not in ("own", "machine", "auto"):
        raise InvalidParameter(
            f"invalid value LABKIT_KERNEL={value}", hint="use own, machine or auto"
        )
    return value


def manual_selection_reason(home: Path, mode: str) -> str:
    """Return the reason why the user selected a UML kernel, now or earlier, or "" if there is none.

    A crashed lab must not restart in the host's kernel: it would appear empty, and would run
    workloads there that were meant to be isolated from it.
    """
    requested = requested_kernel()
    if requested == "own":
        return "it was asked for"
    if requested == "machine" or mode != "auto" or inside() is not None:
        return ""
    if (home / MOVED).exists():
        return "the lab was moved there"
    return "it was asked for" if (home / ASKED).exists() else ""


def clear_uml_markers(home: Path) -> None:
    """Remove the UML kernel's marker files, because the lab is starting in the host's kernel."""
    for name in (ASKED, COPIED):
        (home / name).unlink(missing_ok=True)


def is_chosen(kernel: str, mode: str, found: str) -> bool:
    """Return whether to start a UML kernel.

    `kernel` is the result of `requested_kernel`, `mode` the requested isolation mode (auto, or a
    mode of the host's kernel), and `found` the mode that the host's kernel allows.
    """
    if kernel == "auto":
        return mode == "auto" and found == "hollow"
    return kernel == "own"


def inside() -> HostInfo | None:
    """Return the host's details when running in a UML kernel, or None in the host's kernel."""
    reason = os.getenv(INSIDE)
    if reason is None:
        return None
    missing = tuple(map(tuple, json.loads(os.getenv(MISSING, "[]"))))
    return HostInfo(reason, int(os.getenv(MACHINE_PID, "0")), missing)


def add_missing(environment: dict[str, str], missing: Missing) -> None:
    """Record a missing host feature in the environment with which labkitd will start."""
    environment[MISSING] = json.dumps([*json.loads(environment[MISSING]), missing])
