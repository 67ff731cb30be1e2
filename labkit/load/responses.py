"""Whether a run has reached a working page at all.

A run whose every response is 404 loses no request, and would pass without having tested anything.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from labkit.load import refusals
from labkit.load.record import LoadRecord, Loss
from labkit.load.request import Request
from labkit.load.results import Untested
from labkit.load.session import SETUP


def _counted(counts: Mapping[str, int]) -> str:
    """Return counts as in `90 × 200, 10 × 404`, the largest first."""
    return ", ".join(f"{count} × {name}" for name, count in Counter(counts).most_common())


def _successes(statuses: Mapping[str, int], record: LoadRecord) -> int:
    refused = sum(0 < loss.status < 400 for loss in record.losses)
    return sum(count for status, count in statuses.items() if int(status) < 400) - refused


def _named_failure(loss: Loss) -> Untested | None:
    """Return a failure whose reason says more than its status does."""
    is_setup, hint = loss.reason.startswith(SETUP), refusals.hint_for(loss.reason)
    if is_setup and loss.status and loss.status != 429:
        hint = "send that request with curl, and compare it with `setup` in labkit.toml"
    elif 0 < loss.status < 300:
        hint = hint or "send one write with curl, and look at its response"
    if not hint:
        return None
    may_be_starting = loss.status >= 500 or (refusals.ERROR in loss.reason and not is_setup)
    reason = f"no request has succeeded ({loss.reason})"
    return Untested(reason=reason, hint=hint, may_be_starting=may_be_starting)


def why_mostly_failed(
    statuses: Mapping[str, int], record: LoadRecord, *, is_disturbed: bool
) -> Untested | None:
    """Return what most requests got, if that was no success.

    A disturbance has a verdict on the requests that it makes fail, so only refusals count then.
    """
    failures = Counter({f"status {key}": n for key, n in statuses.items() if int(key) >= 400})
    for loss in record.losses:
        if loss.status >= 400:
            failures[f"status {loss.status}"] -= 1
        is_refusal = 400 <= loss.status < 500
        failures[loss.reason] += is_refusal or not is_disturbed
    successes, failures = _successes(statuses, record), +failures
    if failures.total() <= successes:
        return None
    [(commonest, _)] = failures.most_common(1)
    total = failures.total() + successes
    return Untested(
        reason=f"{failures.total()} of {total} requests failed or were refused ({commonest})",
        hint=refusals.hint_for(commonest) or "find the cause, and run it again",
        may_be_starting=False,
    )


def why_untested(
    statuses: Mapping[str, int], record: LoadRecord, request: Request
) -> Untested | None:
    """Return what is wrong if requests have ended, and none has succeeded."""
    if _successes(statuses, record) or not (statuses or record.losses):
        return None
    if record.losses and (named := _named_failure(record.losses[-1])):
        return named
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
