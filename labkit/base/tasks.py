"""Supervision of the long-lived asyncio tasks of labkitd and the control processes.

A bare task that raises ends silently, and the process continues without it. A supervised task logs
the exception, is restarted with exponential back-off, and is listed by `failing_tasks` until it has
run for a while without failing again. `labkit status` and the API server's /readyz show that list.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import NamedTuple

_LOG = logging.getLogger("labkit.tasks")
_BACKOFF_S = 0.2
_BACKOFF_MAX_S = 10.0
_STABLE_S = 15.0
"""A restarted task that runs this long is healthy again, and its back-off is reset."""
_ERROR_CHARS_MAX = 200


class TaskFailure(NamedTuple):
    """The latest failure of a supervised task, and the number of its consecutive failures."""

    name: str
    error: str
    failures: int

    def __str__(self) -> str:
        times = "once" if self.failures == 1 else f"{self.failures} times"
        return f'task "{self.name}" failed {times}: {self.error}'


_failures: dict[object, TaskFailure] = {}
"""Keyed by a token for each supervised task, because names need not be unique."""


def failing_tasks() -> list[TaskFailure]:
    """Return the supervised tasks of this process that have failed and not yet recovered."""
    return sorted(_failures.values())


def describe_error(error: BaseException) -> str:
    """Return the type and message of an exception as one short line."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    message = str(error).partition("\n")[0][:_ERROR_CHARS_MAX]
    return f"{type(error).__name__}: {message}".removesuffix(": ")


def supervise(
    name: str, work: Callable[[], Awaitable[object]], *, restart: bool = True
) -> asyncio.Task[None]:
    """Start `run_supervised` as a task. The caller keeps the task and cancels it."""
    return asyncio.create_task(run_supervised(name, work, restart=restart), name=name)


async def run_supervised(
    name: str, work: Callable[[], Awaitable[object]], *, restart: bool = True
) -> None:
    """Await `work()` until it returns or is cancelled, and call it again whenever it raises.

    Work that is unsafe to repeat passes `restart=False`: its failure then stays listed until the
    task is cancelled.
    """
    token, loop = object(), asyncio.get_running_loop()
    try:
        while True:
            recovery = loop.call_later(_STABLE_S, _failures.pop, token, None)
            try:
                await work()
                return
            except Exception as error:
                failures = _failures[token].failures + 1 if token in _failures else 1
                _failures[token] = TaskFailure(name, describe_error(error), failures)
                _LOG.exception("%s", _failures[token])
                if (task := asyncio.current_task()) is not None and task.cancelling():
                    # The task's cleanup raised during cancellation; its owner is waiting for it.
                    raise asyncio.CancelledError from error
            finally:
                recovery.cancel()
            if not restart:
                await loop.create_future()
            await asyncio.sleep(min(_BACKOFF_S * 2.0 ** min(failures - 1, 16), _BACKOFF_MAX_S))
    finally:
        _failures.pop(token, None)
