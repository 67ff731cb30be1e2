"""The work queue that schedules reconciles, like client-go's rate-limited workqueue.

The most likely bug in an orchestrator is acting twice: on a stale cache, or after a write whose
response was lost. A key is therefore blocked from when its writes are sent until they are
acknowledged *and* visible in the view. A change that arrives meanwhile requeues the key.

Call `start` once and `on_update` after each change to the view. Commit the writes of each Decision
from `decide`, then call `acknowledge` or `requeue_with_backoff`.
"""

from __future__ import annotations

import heapq
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple, cast

from labkit.cluster.control.controller import Controller, Event, Outcome, Write
from labkit.cluster.control.view import Update, View, kind_of

_BACKOFF_S = 0.05
_BACKOFF_MAX_S = 30.0


class Decision(NamedTuple):
    """The writes and events of one reconcile, computed at `revision`. It is acknowledged or
    requeued once.
    """

    controller: str
    key: str
    writes: tuple[Write, ...]
    events: tuple[Event, ...]
    revision: int


class Failure(NamedTuple):
    """An exception from `reconcile`, `keys` or an index, which must not stop the other keys."""

    controller: str
    key: str
    error: Exception


class WorkQueue:
    """The work queue of a set of controllers that share one view (informer cache)."""

    def __init__(
        self, view: View, controllers: Mapping[str, Controller], quiet: Collection[str] = ()
    ) -> None:
        """Create the queue. Objects of `quiet` kinds, up to half of all changes, enqueue keys only
        when deleted.
        """
        self.view = view
        self._quiet = frozenset(quiet)
        self.failures: list[Failure] = []
        """The errors since the caller last cleared this list."""
        self._controllers = dict(controllers)
        self._due: dict[tuple[str, str], None] = {}
        """The (controller, key) pairs that are ready to reconcile, in arrival order."""
        self._delayed: list[tuple[float, str, str]] = []
        self._requeue_times: dict[tuple[str, str], float] = {}
        self._in_flight: set[tuple[str, str]] = set()
        """Items whose writes were sent and are not acknowledged yet."""
        self._awaited_revisions: dict[tuple[str, str], int] = {}
        """Items whose writes were acknowledged at a revision that the view has not reached."""
        self._failure_counts: dict[tuple[str, str], int] = {}
        for controller in self._controllers.values():
            for kind, indexes in controller.indexes.items():
                for name, of in indexes.items():
                    view.index(kind, name, of)

    # -- inputs --------------------------------------------------

    def start(self, kinds: tuple[str, ...] = ()) -> None:
        """Enqueue every object of `kinds`: after a start, or on becoming the leader."""
        for kind in kinds:
            for obj in list(self.view.every(kind)):
                self.on_update(Update(obj.key, obj, None))
        for name in self._controllers:
            self.wake(name, "")

    def on_update(self, update: Update) -> None:
        """Enqueue the keys affected by an update that was just applied to the view."""
        if update.now is not None and kind_of(update.key) in self._quiet:
            return
        for name, controller in self._controllers.items():
            try:
                for key in controller.keys(self.view, update):
                    self._due[name, key] = None
            except Exception as error:  # noqa: BLE001  the other controllers still get the update
                self.failures.append(Failure(name, update.key, error))
        if (index_error := self.view.index_errors.get(update.key)) is not None:
            self.failures.append(Failure("indexer", update.key, index_error))

    def wake(self, controller: str, key: str) -> None:
        """Enqueue a key although the view has not changed, for example after a missed heartbeat."""
        self._due[controller, key] = None

    def acknowledge(self, decision: Decision, revision: int) -> None:
        """Record that all writes of a decision were committed, the last one at `revision`."""
        item = decision.controller, decision.key
        self._in_flight.discard(item)
        self._failure_counts.pop(item, None)
        if revision > self.view.revision:
            self._awaited_revisions[item] = revision

    def requeue_with_backoff(self, decision: Decision, now: float) -> None:
        """Requeue a key whose writes conflicted: at once the first time, then with exponential
        back-off.
        """
        item = decision.controller, decision.key
        self._in_flight.discard(item)
        failures = self._failure_counts[item] = self._failure_counts.get(item, 0) + 1
        # The usual cause is a stale cache, which has caught up by the first retry.
        delay_s = (
            0.0 if failures == 1 else min(_BACKOFF_S * 2.0 ** min(failures - 2, 12), _BACKOFF_MAX_S)
        )
        self._requeue_at(item, now + delay_s)

    # -- reconciling --------------------------------------------------

    def decide(self, now: float, most: int = 0) -> Iterator[Decision]:
        """Reconcile up to `most` due keys (0 for all) and yield their decisions.

        A reconcile without writes or events yields nothing and needs no acknowledgement.
        """
        while self._delayed and self._delayed[0][0] <= now:
            at, *entry = heapq.heappop(self._delayed)
            item = entry[0], entry[1]
            if self._requeue_times.get(item) == at:
                del self._requeue_times[item]
                self._due[item] = None
        count = 0
        for item in list(self._due):
            if most and count >= most:
                return
            if not self._can_reconcile(item):
                continue
            del self._due[item]
            count += 1
            decision = self._reconcile(item, now)
            if decision is not None:
                yield decision

    def next_at(self) -> float | None:
        """Return when the next key is due: 0 if one is ready now, None if none is scheduled."""
        if any(self._can_reconcile(name) for name in self._due):
            return 0.0
        while (
            self._delayed and self._requeue_times.get(self._delayed[0][1:]) != self._delayed[0][0]
        ):
            heapq.heappop(self._delayed)
        return self._delayed[0][0] if self._delayed else None

    def is_idle(self) -> bool:
        """Return whether no key is ready or in flight. Delayed requeues are ignored."""
        return not self._due and not self._in_flight and not self._awaited_revisions

    def _can_reconcile(self, item: tuple[str, str]) -> bool:
        if item in self._in_flight:
            return False
        awaited_revision = self._awaited_revisions.get(item)
        if awaited_revision is not None:
            if awaited_revision > self.view.revision:
                return False
            del self._awaited_revisions[item]
        return True

    def _reconcile(self, item: tuple[str, str], now: float) -> Decision | None:
        controller, key = item
        try:
            reconciled = self._controllers[controller].reconcile(self.view, key, now)
        except Exception as error:  # noqa: BLE001  a fault about one object must not stop the rest
            self.failures.append(Failure(controller, key, error))
            failures = self._failure_counts[item] = self._failure_counts.get(item, 0) + 1
            self._requeue_at(item, now + min(_BACKOFF_S * 2.0 ** min(failures, 12), _BACKOFF_MAX_S))
            return None
        outcome = (
            reconciled
            if isinstance(reconciled, Outcome)
            else Outcome(cast(Sequence[Write], reconciled))
        )
        self._requeue_times.pop(item, None)  # this reconcile replaces earlier requeue times
        if outcome.again_at is not None:
            self._requeue_at(item, outcome.again_at)
        if not outcome.writes and not outcome.events:
            self._failure_counts.pop(item, None)
            return None
        if outcome.writes:
            self._in_flight.add(item)
        return Decision(
            controller, key, tuple(outcome.writes), tuple(outcome.events), self.view.revision
        )

    def _requeue_at(self, item: tuple[str, str], at: float) -> None:
        scheduled_at = self._requeue_times.get(item)
        if scheduled_at is None or at < scheduled_at:
            self._requeue_times[item] = at
            heapq.heappush(self._delayed, (at, *item))
