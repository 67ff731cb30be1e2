"""Timelines of recent container starts: the kernel calls that the notebook's views draw."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Sized

from labkit.base.types import JsonDict
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.ports import ShimPort
from labkit.host.isolation.spec import Step

_EXTRA_TIMELINES = 100


class Timelines:
    """Start timelines by container or exec ID, including those of removed containers."""

    def __init__(self, containers: Sized) -> None:
        self._containers = containers
        self.by_id: OrderedDict[str, JsonDict] = OrderedDict()

    def add(self, identifier: str, found: JsonDict) -> None:
        """Store a timeline, keeping at most a hundred more than there are containers."""
        self.by_id[identifier] = found
        self.by_id.move_to_end(identifier)
        while len(self.by_id) > _EXTRA_TIMELINES + len(self._containers):
            self.by_id.popitem(last=False)


def timeline_of(container: Container, shim: ShimPort, started_ns: int) -> JsonDict:
    """Return a start's timeline for the lab API. Its `steps` is a function, evaluated on demand."""
    result = timeline(container, shim.lazy_steps(), started_ns)
    result["processes"] = [
        {"role": "shim", "pid": shim.pid},
        {"role": "container", "pid": shim.init_pid, "inside": 1},
    ]
    return result


def _steps_json(steps: tuple[Step, ...], started_ns: int) -> list[JsonDict]:
    entries: list[JsonDict] = [
        {
            "name": step.name,
            "call": step.call,
            "detail": step.detail,
            "start_ns": step.start_ns,
            "end_ns": step.end_ns,
            "by": step.by,
            "error": step.error,
        }
        for step in steps
    ]
    if steps and started_ns:
        first_ns = min(step.start_ns for step in steps)
        entries.insert(
            0,
            {
                "name": "prepare",
                "call": "",
                "detail": "the engine reads the image's users, builds the spec, starts the shim",
                "start_ns": started_ns,
                "end_ns": max(first_ns, started_ns),
                "by": "daemon",
                "error": 0,
            },
        )
    return entries


def timeline(
    container: Container, steps: Callable[[], tuple[Step, ...]], started_ns: int
) -> JsonDict:
    """Return the timeline of a start whose processes are not known yet."""
    definition = container.definition
    return {
        "container": {"id": container.id, "name": container.name},
        "image": definition.image,
        "argv": [definition.path, *definition.args],
        "clock": "monotonic",
        "processes": [],
        "steps": lambda: _steps_json(steps(), started_ns),
    }
