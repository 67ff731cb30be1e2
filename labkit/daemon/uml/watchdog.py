"""A watchdog that kills an unresponsive kernel, on which clients and `labkit down` would hang."""

from __future__ import annotations

from collections.abc import Callable

from labkit.daemon.uml.memory_reclaim import Console

_INTERVAL_S = 10.0
_TIMEOUTS_MAX = 8
"""The limit of consecutive timeouts, about two minutes. Counting probes tolerates a host
suspend.
"""


class Watchdog:
    """A watchdog that probes the UML kernel's console and calls `end` once if it stops responding.

    `after(delay, callback)` schedules the probes.
    """

    def __init__(
        self,
        console: Console,
        end: Callable[[], None],
        after: Callable[[float, Callable[[], None]], None],
    ) -> None:
        self._console = console
        self._end = end
        self._after = after
        self._timeouts = 0
        after(_INTERVAL_S, self._probe)

    def _probe(self) -> None:
        try:
            # Answered by an interrupt, however busy its processes are.
            self._console.request("version")
        # Only timeouts count: a removed socket does not mean a hung kernel.
        except OSError as error:
            self._timeouts += isinstance(error, TimeoutError)
        else:
            self._timeouts = 0
        if self._timeouts < _TIMEOUTS_MAX:
            self._after(_INTERVAL_S, self._probe)
        else:
            self._end()
