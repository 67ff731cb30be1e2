"""Injected faults on the links between nodes: partitions, loss and delay."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from labkit.base.environment.interfaces import Rng


@dataclass(slots=True)
class Wire:
    """The faults of one direction between two nodes. `loss` is a fraction from 0 to 1."""

    cut: bool = False
    loss: float = 0.0
    delay_ms: float = 0.0

    @property
    def is_clear(self) -> bool:
        return not (self.cut or self.loss or self.delay_ms)


class LinkFaults:
    """The faults of all links. Senders call `fate` before each message."""

    def __init__(self, rng: Rng) -> None:
        self._rng = rng
        self._wires: dict[tuple[str, str], Wire] = {}

    def wire(self, source: str, target: str) -> Wire:
        """Return the mutable fault settings of the link from one node to another."""
        return self._wires.setdefault((source, target), Wire())

    def fate(self, source: str, target: str) -> float | None:
        """Return a message's extra delay in seconds, or None if it is dropped."""
        wire = self._wires.get((source, target)) if self._wires else None
        if wire is None:
            return 0.0
        if wire.cut or (wire.loss and self._rng.random() < wire.loss):
            return None
        return wire.delay_ms / 1000

    def cut(self, one: Iterable[str], other: Iterable[str], *, both: bool = True) -> None:
        """Partition two sets of nodes, in both directions unless `both` is false."""
        far = list(other)
        for source in one:
            for target in far:
                if source != target:
                    self.wire(source, target).cut = True
                    if both:
                        self.wire(target, source).cut = True

    def heal(self) -> None:
        """Remove all link faults."""
        self._wires.clear()

    def mend(self, links: Iterable[tuple[str, str]]) -> None:
        """Remove the faults of some links, each given as its source and its target."""
        for link in links:
            self._wires.pop(link, None)

    def forget(self, node: str) -> None:
        """Remove the link faults of a deleted node."""
        self._wires = {pair: wire for pair, wire in self._wires.items() if node not in pair}

    def replace(self, wires: Iterable[Mapping[str, Any]]) -> None:
        """Replace all link faults with these, in the format that `bad` returns."""
        self._wires = {
            (str(wire["from"]), str(wire["to"])): Wire(
                bool(wire["cut"]), float(wire["loss"]), float(wire["delay_ms"])
            )
            for wire in wires
        }

    def bad(self) -> list[dict[str, Any]]:
        """Return the faulty links as JSON values."""
        return [
            {
                "from": source,
                "to": target,
                "cut": wire.cut,
                "loss": wire.loss,
                "delay_ms": wire.delay_ms,
            }
            for (source, target), wire in sorted(self._wires.items())
            if not wire.is_clear
        ]
