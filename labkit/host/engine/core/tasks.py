"""The background tasks of a host's engine."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from labkit.base.tasks import run_supervised


class Tasks:
    """The background tasks of one host. A failure is reported to the event loop."""

    def __init__(self) -> None:
        self.closing = False
        self._running: set[asyncio.Task[None]] = set()

    def spawn(self, work: Coroutine[Any, Any, None], name: str) -> asyncio.Task[None]:
        """Run `work` in the background until it finishes or `close` is called."""
        task = asyncio.get_running_loop().create_task(work, name=name)
        self._running.add(task)
        task.add_done_callback(self._on_done)
        return task

    def supervise(self, name: str, work: Callable[[], Awaitable[None]]) -> asyncio.Task[None]:
        """Spawn a long-lived task that is restarted when it fails."""
        return self.spawn(run_supervised(name, work), name)

    def _on_done(self, task: asyncio.Task[None]) -> None:
        self._running.discard(task)
        if task.cancelled() or self.closing:
            return
        error = task.exception()
        if error is not None:
            asyncio.get_running_loop().call_exception_handler(
                {"message": f"{task.get_name()} failed", "exception": error, "task": task}
            )

    def cancel(self) -> None:
        """Cancel every task, and report no more failures."""
        self.closing = True
        for task in tuple(self._running):
            task.cancel()

    async def close(self) -> None:
        """Cancel every task and wait for all of them to finish."""
        self.cancel()
        await asyncio.gather(*self._running, return_exceptions=True)
