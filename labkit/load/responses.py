"""Whether a run has reached a working page at all.

A run whose every response is 404 loses no request, and would pass without having tested anything.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from labkit.load.record import LoadRecord
from labkit.load.request import Request
from labkit.load.results import Untested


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
            hint = "read the application's log, and check --path"
            return Untested(reason=reason, hint=hint, may_be_starting=True)
        hint = "give --path a page that needs no login, and --host the name that the server expects"
        if request.changes_data:
            hint = "check -X, --path and -d; JSON needs -H 'Content-Type: application/json'"
        if statuses.keys() & {"401", "403"}:
            hint = "send the credentials with -H, or give --path a page that needs no login"
        return Untested(reason=reason, hint=hint, may_be_starting=False)
    failures = _counted(Counter(loss.reason for loss in record.losses))
    reason = f"no request has got a complete HTTP response ({failures})"
    stages = {loss.stage for loss in record.losses}
    if record.is_switched_off:
        return Untested(reason=reason, hint="scale the workload up", may_be_starting=False)
    if stages <= {"not-http", "interrupted"}:
        hint = "choose a web server's port with --port: load speaks only plain HTTP"
        return Untested(reason=reason, hint=hint, may_be_starting=False)
    hint = "check --port, or ask `labkit explain`"
    if "timeout" in stages:
        hint = "check --timeout, and that the port is for plain HTTP"
    return Untested(reason=reason, hint=hint, may_be_starting=True)
