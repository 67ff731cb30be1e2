"""Whether a run has reached a working page at all.

A run whose every response is 404 loses no request, and would pass without having tested anything.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from labkit.load.record import LoadRecord
from labkit.load.request import Request


class Untested(NamedTuple):
    """Why a run has not reached a working page so far."""

    reason: str
    hint: str
    may_be_starting: bool
    """True if a server that is still starting would behave in the same way."""


def _counted(counts: Mapping[str, int]) -> str:
    """Return counts as in `90 × 200, 10 × 404`, the largest first."""
    return ", ".join(f"{count} × {name}" for name, count in Counter(counts).most_common())


def why_untested(
    statuses: Mapping[str, int], record: LoadRecord, request: Request
) -> Untested | None:
    """Return what is wrong if requests have ended, and none with a status below 400."""
    if any(int(status) < 400 for status in statuses) or not (statuses or record.losses):
        return None
    if statuses:
        reason = f"every response has an error status ({_counted(statuses)})"
        if any(int(status) >= 500 for status in statuses):
            return Untested(reason, "read the application's log, and check --path", True)
        hint = "give --path a page that needs no login, and --host the name that the server expects"
        if request.changes_data:
            hint = "check -X, --path and -d; JSON needs -H 'Content-Type: application/json'"
        if statuses.keys() & {"401", "403"}:
            hint = "send the credentials with -H, or give --path a page that needs no login"
        return Untested(reason, hint, False)
    failures = _counted(Counter(loss.reason for loss in record.losses))
    reason = f"no request has got a complete HTTP response ({failures})"
    stages = {loss.stage for loss in record.losses}
    if record.is_switched_off:
        return Untested(reason, "scale the workload up", False)
    if stages <= {"not-http", "interrupted"}:
        hint = "choose a web server's port with --port: load speaks only plain HTTP"
        return Untested(reason, hint, False)
    if "timeout" in stages:
        return Untested(reason, "check --timeout, and that the port is for plain HTTP", True)
    return Untested(reason, "check --port, or ask `labkit explain`", True)
