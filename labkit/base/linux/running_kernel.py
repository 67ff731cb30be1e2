"""Whether this process runs in User-Mode Linux, whose one slow processor everything shares."""

from __future__ import annotations

import os
from functools import cache


@cache
def is_user_mode_linux() -> bool:
    """Ask the kernel itself, because a sandbox has none of the lab's variables."""
    return os.path.exists("/proc/exitcode")
