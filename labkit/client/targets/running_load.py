"""A client's side of a load run: it reports its actions, and waits for their effects to end."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import cast

from labkit.base.errors import Conflict
from labkit.base.polling import wait_until
from labkit.client import LabClient
from labkit.load.names import parse_name
from labkit.load.record import Replica
from labkit.load.results import LoadProgress, LoadTimeline, Untested

_POLL_S = 0.1
_FRESH_S = 0.75
_SAMPLE_S = 1.5
"""How long the first responses are collected, so that they come from several replicas."""
_SILENT_S = 12.0
BASELINE_S = 40.0
"""How long an application may take to answer before anything is done to it."""
_TIMEOUTS_MAX = 6
"""A workload that keeps changing, as in a crash loop, gets this many timeouts in all."""


def subject_name(operands: Sequence[str]) -> str:
    """Return `deployment/web` for that or for `deployment web`. Raises InvalidParameter."""
    text = "/".join(operands)
    parse_name(text)
    return text


class RunningLoad:
    """A load run of the lab or of another target. `report` shows a line of progress."""

    def __init__(self, source: LabClient, identifier: str, report: Callable[[str], None]) -> None:
        self.source, self.report = source, report
        self.path = f"/v1/loads/{identifier}"
        self.on_poll: Callable[[], None] | None = None
        """It is called all the time while the client waits."""

    def mark(self, event: str, **fields: object) -> None:
        """Record an event, as `Load.mark` describes."""
        self.source.json("POST", f"{self.path}/marks", {"event": event, **fields})

    def summary(self) -> LoadTimeline:
        """Return `Load.timeline`."""
        return cast(LoadTimeline, self.source.json("GET", self.path))

    def progress(self) -> LoadProgress:
        """Return `Load.progress`."""
        if self.on_poll:
            self.on_poll()
        return cast(LoadProgress, self.source.json("GET", f"{self.path}/progress"))

    def replicas(self) -> dict[str, list[Replica]]:
        """Return the current replicas of each workload."""
        workloads = self.progress()["workloads"]
        return {name: [Replica(**fields) for fields in items] for name, items in workloads.items()}

    def ready_replicas(self) -> dict[str, list[Replica]]:
        """Return those that are ready."""
        workloads = self.replicas()
        return {
            name: [item for item in items if item.is_ready] for name, items in workloads.items()
        }

    def wait_for_responses(self) -> None:
        """Wait until the requests of a moment have ended, which are sent from now on."""
        self.mark("acted")
        wait_until(lambda: self.progress()["complete_s"] > _FRESH_S, BASELINE_S, every_s=_POLL_S)

    def wait_for_replicas(self, timeout_s: float) -> None:
        """Wait for the replicas to settle, also while the requests are paused."""
        self.mark("acted")
        wait_until(lambda: not self.progress()["is_changing"], timeout_s, every_s=_POLL_S)

    def wait_for_requests(self) -> None:
        """Wait until requests are being sent, so that the run covers what happens next."""
        deadline = time.monotonic() + _SILENT_S
        while not self.progress()["sending"] and time.monotonic() < deadline:
            time.sleep(_POLL_S / 2)

    def wait_for_success(self, timeout_s: float) -> Untested | None:
        """Wait for a response below 400. Return `Untested` as soon as none is to be expected."""
        started, has_warned = time.monotonic(), False
        while True:
            progress, waited_s = self.progress(), time.monotonic() - started
            untested = progress.get("untested")
            is_waiting = progress.get("is_waiting") and waited_s < timeout_s
            if not (untested or is_waiting) or not progress["running"]:
                return None
            if untested and waited_s > _SAMPLE_S:
                if not untested["may_be_starting"] or waited_s > timeout_s:
                    return untested
                if not has_warned:
                    self.report(f"  waiting up to {timeout_s:g} s: {untested['reason']}")
                    self.report(f"  unless it is still starting, {untested['hint']}")
                    has_warned = True
            time.sleep(_POLL_S)

    def require_success(self) -> None:
        """Raise Conflict unless the application answers with a status below 400."""
        if untested := self.wait_for_success(BASELINE_S):
            load = self.summary()
            raise Conflict(
                f"cannot test {load['service']}: even before any disturbance, for "
                f"{load['method']} {load['path']}, {untested['reason']}",
                hint=untested["hint"],
            )

    def read_back(self, *, after_replacement: bool = False, may_sample: bool = False) -> None:
        """Pause the requests until `resume`, and wait until all writes were read.

        Raises Conflict if not even one write can be read in the first read-back.
        """
        self.mark("read", after_replacement=after_replacement, may_sample=may_sample)
        has_reported = False
        while (progress := self.progress())["is_reading"]:
            if progress["waiting_for"] and not has_reported:
                self.report(f"  waiting: {progress['waiting_for']}")
                has_reported = True
            time.sleep(_POLL_S)
        load = self.summary()
        unreadable = load["writes"]["unreadable"]
        if unreadable and not (load.get("disturbances") or load["writes"]["present"]):
            raise Conflict(
                f"cannot test {load['service']}: no write can be read back: {unreadable['reason']}",
                hint=unreadable["hint"],
            )

    def resume(self) -> None:
        """Send requests again after a read-back."""
        self.mark("resume")

    def settle(self, timeout_s: float) -> str:
        """Wait for the workload to settle. Return what has not, after `timeout_s` of no change."""
        self.mark("acted")
        started, last_reported = time.monotonic(), ""
        while True:
            progress, now = self.progress(), time.monotonic()
            reason = progress["unsettled"]
            limit_s = progress["timeout_s"] or timeout_s
            is_stuck = progress["unchanged_s"] > limit_s
            is_endless = now - started > max(limit_s, timeout_s * _TIMEOUTS_MAX)
            if not reason or not progress["running"] or is_stuck or is_endless:
                return reason
            if progress["unchanged_s"] > _SILENT_S and reason != last_reported:
                self.report(f"  waiting: {reason}")
                last_reported = reason
            time.sleep(_POLL_S)
