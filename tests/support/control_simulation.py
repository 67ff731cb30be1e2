"""Deterministic fault simulation for controllers.

Each actor has its own lagging view of one store. Writes may conflict or lose their response, actors
crash and restart from the store, and the clock jumps. `checks` inspect the store after every
revision and raise AssertionError. Start with `simulation.simulate`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias

from labkit.base.environment.interfaces import Rng
from labkit.cluster.control.controller import NEW, Controller, Write, merged
from labkit.cluster.control.view import Object, Update, View
from labkit.cluster.control.workqueue import Decision, WorkQueue

Make: TypeAlias = Callable[[], Mapping[str, Controller]]
Check: TypeAlias = Callable[[View], None]
Admit: TypeAlias = Callable[[Any, Object | None, int, float], Any]
"""An admission hook: given a new value, the current object, the revision and the time, return the
value to store, or None to delete. The Kubernetes API server assigns the uid here, for example.
"""
_START = 1_700_000_000.0


@dataclass(frozen=True)
class Faults:
    """Fault rates of a simulation. Probabilities are per write or per step."""

    lag_s: float = 0.2
    """The maximum staleness of a view."""
    lost_answer: float = 0.05
    crash: float = 0.02
    crash_before_write: float = 0.3
    """The fraction of crashes that happen before anything is written."""
    clock_jump: float = 0.002
    clock_jump_s: float = 120.0

    @staticmethod
    def none() -> Faults:
        """Return settings with all faults disabled."""
        return Faults(0.0, 0.0, 0.0, 0.0, 0.0, 0.0)


class Moment(NamedTuple):
    """One entry of a simulation history: the time, the actor, its action and the revision."""

    at: float
    actor: str
    what: str
    revision: int


History: TypeAlias = list[Moment]


@dataclass
class _Actor:
    name: str
    make: Make
    view: View = field(default_factory=View)
    driver: WorkQueue | None = None
    seen: int = 0
    """The number of store updates that its view has applied."""
    waits: list[tuple[float, Decision, int | None]] = field(default_factory=list)
    """Pending responses: delivery time, decision, and revision (None for a conflict)."""


class Simulation:
    """A simulated store with its actors and a virtual clock."""

    def __init__(
        self,
        actors: Mapping[str, Make],
        rng: Rng,
        faults: Faults | None = None,
        checks: Sequence[Check] = (),
        admit: Admit | None = None,
        silence: Mapping[str, float] | None = None,
    ) -> None:
        """Create the simulation. `silence` holds the heartbeat ages that actors see as
        `View.silence`.
        """
        self.truth = View()
        self._silence = silence if silence is not None else {}
        self._admit = admit
        self.history: History = []
        self.elapsed = 0.0
        self._clock = _START
        self._rng = rng
        self.faults = faults if faults is not None else Faults()
        self._checks = checks
        self._updates: list[tuple[float, int, Update]] = []
        self._actors = [_Actor(name, make) for name, make in actors.items()]
        for actor in self._actors:
            self._start_actor(actor)

    # -- the store --------------------------------------------------

    def write(self, who: str, writes: Sequence[Write]) -> int | None:
        """Commit writes, each at its own revision; return the last revision, or None on a conflict.

        Writes before the conflict stay committed: that is the harder case, and the only one in
        Kubernetes.
        """
        for write in writes:
            current = self.truth.get(write.key)
            current_revision = current.revision if current is not None else 0
            if write.based_on is not None and write.based_on != current_revision:
                self._record(
                    who, f"refused {write.key}: {current_revision} is newer than {write.based_on}"
                )
                return None
            if current is None and (write.value is None or write.based_on is None):
                continue  # already deleted; do not recreate it
            self._put(who, write, current)
        return self.truth.revision

    def _put(self, who: str, write: Write, current: Object | None) -> None:
        value = write.value
        if value is not None and write.based_on is None:
            assert current is not None
            value = merged(current.value, value)
            if value == current.value:
                return
        revision = self.truth.revision + 1
        if value is not None and self._admit is not None:
            value = self._admit(value, current, revision, self._clock)
        if value is None:
            update = self.truth.delete(write.key, revision)
        else:
            update = self.truth.put(write.key, value, revision)
        self._updates.append((self.elapsed, revision, update))
        verb = "deleted" if value is None else "created" if write.based_on == NEW else "wrote"
        self._record(who, f"{verb} {write.key}")
        for check in self._checks:
            check(self.truth)

    def _record(self, actor: str, action: str) -> None:
        self.history.append(Moment(round(self.elapsed, 3), actor, action, self.truth.revision))

    # -- time --------------------------------------------------

    def run(self, seconds: float, step_s: float = 0.05) -> None:
        """Advance the simulation by `seconds` of virtual time."""
        end = self.elapsed + seconds
        while self.elapsed < end:
            self.elapsed += step_s
            self._clock += step_s
            if self._rng.random() < self.faults.clock_jump:
                self._clock += self._rng.random() * self.faults.clock_jump_s
                self._record("clock", "jumped ahead")
            order = list(self._actors)
            self._rng.shuffle(order)
            for actor in order:
                self._step_actor(actor)

    def settle(self, seconds: float = 120.0) -> None:
        """Run without faults until no actor writes any more. Raises AssertionError if that takes
        too long.
        """
        faults, self.faults = self.faults, Faults.none()
        end = self.elapsed + seconds
        quiet = 0
        while quiet < 40:
            revision = self.truth.revision
            self.run(0.25)
            quiet = quiet + 1 if self.truth.revision == revision else 0
            if self.elapsed > end:
                raise AssertionError(
                    "the controllers keep writing and do not converge; last writes: "
                    f"{self.history[-5:]}"
                )
        self.faults = faults

    def _step_actor(self, actor: _Actor) -> None:
        self._catch_up(actor)
        queue = actor.driver
        assert queue is not None
        pending, actor.waits = actor.waits, []
        for at, decision, revision in pending:
            if at > self.elapsed:
                actor.waits.append((at, decision, revision))
            elif revision is None:
                queue.requeue_with_backoff(decision, self._clock)
            else:
                queue.acknowledge(decision, revision)
        for decision in queue.decide(self._clock):
            if decision.writes and not self._commit(actor, decision):
                return
        if queue.failures:
            failure = queue.failures[0]
            raise AssertionError(
                f"{failure.controller} failed to reconcile {failure.key!r}: {failure.error!r}"
            ) from failure.error

    def _commit(self, actor: _Actor, decision: Decision) -> bool:
        """Commit a decision's writes and schedule the response. Return False if the actor
        crashed.
        """
        rng, faults = self._rng, self.faults
        crashes = rng.random() < faults.crash
        if crashes and rng.random() < faults.crash_before_write:
            return self._crash(actor)
        writes = decision.writes
        if crashes:  # partway through the writes
            writes = writes[: rng.randrange(len(writes)) + 1]
        revision = self.write(actor.name, writes)
        if crashes:
            return self._crash(actor)
        delay = rng.random() * faults.lag_s
        if rng.random() < faults.lost_answer:
            # A retry with the same request number gets the original response.
            delay += 1.0
        actor.waits.append((self.elapsed + delay, decision, revision))
        return True

    def _crash(self, actor: _Actor) -> bool:
        self._record(actor.name, "crashed and restarted")
        self._start_actor(actor)
        return False

    def _start_actor(self, actor: _Actor) -> None:
        actor.view, actor.waits, actor.seen = View(), [], len(self._updates)
        kinds: dict[str, None] = {}
        for kind in self.truth.kinds():
            kinds[kind] = None
            for obj in self.truth.every(kind):
                actor.view.put(obj.key, obj.value, obj.revision, obj.created)
        actor.view.revision = self.truth.revision
        actor.view.silence = self._silence
        actor.driver = WorkQueue(actor.view, actor.make())
        actor.driver.start(tuple(kinds))

    def _catch_up(self, actor: _Actor) -> None:
        lag_s = self._rng.random() * self.faults.lag_s
        assert actor.driver is not None
        while actor.seen < len(self._updates):
            at, revision, update = self._updates[actor.seen]
            if at > self.elapsed - lag_s:
                return
            actor.seen += 1
            if update.now is None:
                applied = actor.view.delete(update.key, revision)
            else:
                applied = actor.view.put(update.key, update.now.value, revision, update.now.created)
            actor.driver.on_update(applied)
