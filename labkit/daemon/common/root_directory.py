"""The root directory of a process, and how it relates to its host's."""

from __future__ import annotations

import os
from itertools import islice

from labkit.base.types import JsonDict

_READ_MAX, _LISTED_MAX = 200, 24


def describe_root(pid: int, host_pid: int) -> JsonDict | None:
    """Return the first `names` in a process's root directory and its `place`, if it can be read.

    The place is `host` for the host's own root, `below` for a directory that the host has too, as
    after chroot, and `apart` for the top of other mounts than the host's, as after pivot_root.
    """
    root, host_root = f"/proc/{pid}/root", f"/proc/{host_pid}/root"
    try:
        with os.scandir(root) as entries:
            names = [entry.name for entry in islice(entries, _READ_MAX)]
        if os.path.samefile(root, host_root):
            place = "host"
        else:
            place = "below" if _is_same(root, host_root + os.readlink(root)) else "apart"
    except OSError:
        return None
    visible = sorted(name for name in names if not name.startswith("."))[:_LISTED_MAX]
    return {
        "place": place,
        "names": [os.fsencode(name).decode(errors="replace") for name in visible],
    }


def _is_same(first: str, second: str) -> bool:
    return os.path.exists(second) and os.path.samefile(first, second)
