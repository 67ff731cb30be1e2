"""The container statuses through which a crash loop passes."""

from __future__ import annotations

from labkit.base.types import Json

RESTART_REASONS = ("CrashLoopBackOff", "RunContainerError", "PostStartHookError")
"""The reasons of a waiting container that has ended and will restart; `lastState` has its exit."""


def is_crash_looping(container_status: Json) -> bool:
    """Return whether a container waits for a restart, given that its restart policy asks for one.

    The status shows its exit for a while, and only then CrashLoopBackOff.
    """
    state = container_status.get("state") or {}
    if "terminated" in state:
        return bool(container_status.get("restartCount"))
    return (state.get("waiting") or {}).get("reason") in RESTART_REASONS
