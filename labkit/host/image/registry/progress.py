"""Concurrent layer transfers, merged into one stream of progress lines."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Coroutine, Sequence
from typing import Any

ProgressLine = dict[str, Any]
ProgressQueue = asyncio.Queue[ProgressLine | None]


async def run_with_progress(
    work: Sequence[Coroutine[Any, Any, None]], lines: ProgressQueue
) -> AsyncIterator[ProgressLine]:
    """Run the coroutines concurrently, and yield the progress that they put into `lines`.

    The first failure stops the others and is raised.
    """
    tasks = [asyncio.create_task(coroutine) for coroutine in work]
    gathered = asyncio.gather(*tasks)
    gathered.add_done_callback(lambda _: lines.put_nowait(None))
    try:
        while (line := await lines.get()) is not None:
            yield line
        await gathered
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, gathered, return_exceptions=True)
