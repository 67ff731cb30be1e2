"""Returning a long-lived process's freed memory to the kernel.

glibc keeps freed memory in the middle of its heap for later use. After one image build, that is a
fifth of a daemon's size, and on a shared server it is multiplied by the number of learners.
"""

from __future__ import annotations

import asyncio
import ctypes
import time

_EVERY_S = 2.0
_MIN_WORK_S = 0.05
"""A process that has used less CPU time than this has freed too little to look for."""


async def keep_heap_trimmed() -> None:
    """Call malloc_trim(3) after each period of work, until cancelled. musl needs and has none."""
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    trimmed_at_s = 0.0
    while trim is not None:
        await asyncio.sleep(_EVERY_S)
        if time.process_time() - trimmed_at_s > _MIN_WORK_S:
            trim(0)
            trimmed_at_s = time.process_time()
