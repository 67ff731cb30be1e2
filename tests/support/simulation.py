"""Running one seed of a control plane's simulation, and reading a simulation's trace."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from labkit.base.environment.sim.rng import seeded
from labkit.base.environment.sim.trace import Trace
from labkit.cluster.control.controller import Write
from labkit.cluster.control.view import View
from tests.support.control_simulation import Admit, Check, Faults, Make, Simulation


def simulate(
    actors: Mapping[str, Make],
    seed: int,
    *,
    events: Sequence[tuple[float, Callable[[View], Sequence[Write]]]] = (),
    faults: Faults | None = None,
    checks: Sequence[Check] = (),
    seconds: float = 30.0,
    admit: Admit | None = None,
) -> Simulation:
    """Simulate one seed: apply the timed user `events`, run `seconds` with faults, then converge.

    The returned Simulation holds the final store (`truth`) and the history.
    """
    world = Simulation(actors, seeded(seed), faults, checks, admit)
    for at, act in sorted(events, key=lambda event: event[0]):
        if at > world.elapsed:
            world.run(at - world.elapsed)
        if world.write("user", act(world.truth)) is None:
            raise AssertionError(
                f"the event at {at} s conflicts with the current state of the store"
            )
    world.run(seconds)
    world.settle()
    return world


def state_at(trace: Trace, step: int) -> dict[int, dict[str, Any]]:
    """Return the state after `step` of every node seen so far."""
    states: dict[int, dict[str, Any]] = {}
    for event in trace.events[: step + 1]:
        if event.changes:
            states.setdefault(event.node, {}).update(event.changes)
    return dict(sorted(states.items()))
