"""The results of probing the host, used by the lab and by `labkit doctor`."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

__all__ = ["SETUP_FIX", "CgroupKind", "Finding", "Mode", "Probe"]

SETUP_FIX = "run `labkit setup`; without sudo, send `labkit setup --print` to an administrator"

CgroupKind = Literal["v1", "v2", "hybrid", "none"]

Mode = Literal["rootful", "rootless", "hollow"]


@dataclass(frozen=True, slots=True)
class Finding:
    """One line of `labkit doctor`: a check's name, status, result, effect and fix."""

    name: str
    ok: bool
    found: str
    meaning: str = ""
    fix: str = ""


@dataclass(frozen=True, slots=True)
class Probe:
    """The host features that labkit can use.

    `controllers` lists the usable cgroup controllers by their v2 names; `attempts` holds the errno
    of each attempted operation (0 is success).
    """

    mode: Mode
    cgroup: CgroupKind
    controllers: frozenset[str]
    overlay: bool
    userns: bool
    seccomp: bool
    reasons: tuple[Finding, ...] = ()
    initial_userns: bool = True
    mknod: bool = True
    attempts: dict[str, int] = field(default_factory=dict)
