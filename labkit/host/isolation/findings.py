"""The results of probing the host, used by the lab and by `labkit doctor`."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

SETUP_FIX = "run `labkit setup`; without sudo, send `labkit setup --print` to an administrator"
OWN_KERNEL_FIX = "run the lab in a kernel of its own: `labkit down && labkit up --kernel own`"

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


def explain_hollow_mode(probe: Probe) -> str:
    """Return two sentences for a hollow lab: why it runs no containers, and the next step."""
    failures = [finding for finding in probe.reasons if not finding.ok]
    if not failures:
        return "It was started with --mode hollow. To fix it: run `labkit down && labkit up`."
    fix = next((finding.fix for finding in failures if finding.fix), "see `labkit doctor`")
    causes = []
    for finding in failures:
        causes.append(f"{finding.name}: {finding.found}")
        if finding.fix:
            break
    return f"Cause: {'; '.join(causes)}. To fix it: {fix}."
