"""Ends a kernel that has stopped answering: clients, `labkit down` too, would wait for ever."""

from __future__ import annotations

from collections.abc import Callable

from labkit.daemon.guest.memory import Console

__all__ = ["Watchdog"]

_EVERY_S = 10.0
_SILENCES_MAX = 8
"""Questions are counted, not seconds, so that a machine may sleep: about two minutes."""


class Watchdog:
    """Asks `console` again and again, and calls `end` once; `after` calls back later."""

    def __init__(
        self,
        console: Console,
        end: Callable[[], None],
        after: Callable[[float, Callable[[], None]], None],
    ) -> None:
        self._console = console
        self._end = end
        self._after = after
        self._silences = 0
        after(_EVERY_S, self._ask)

    def _ask(self) -> None:
        try:
            self._console.ask("version")  # answered by an interrupt, however busy its processes are
        except OSError as error:  # a console whose socket was removed says nothing of the kernel
            self._silences += isinstance(error, TimeoutError)
        else:
            self._silences = 0
        if self._silences < _SILENCES_MAX:
            self._after(_EVERY_S, self._ask)
        else:
            self._end()
