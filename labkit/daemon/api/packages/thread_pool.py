"""A separate thread pool for requests from containers.

Containers control how many requests arrive and how slow they are. The threads that serve the
daemon's own clients must not queue behind them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

_T = TypeVar("_T")
_POOL = ThreadPoolExecutor(8, "labkit-packages")


async def in_thread(work: Callable[[], _T]) -> _T:
    """Run `work` in the package index's thread pool and return its result."""
    return await asyncio.get_running_loop().run_in_executor(_POOL, work)
