"""How much memory this process may take: what the machine, and each group above it, can spare."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

__all__ = ["available_bytes"]

_FILES = {
    "": ("memory.max", "memory.current", ""),
    "memory": ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_"),
}
"""For cgroup v2 and v1, by their folders: limit, use, and the prefix of sums in memory.stat."""


def available_bytes(proc: Path = Path("/proc"), groups: Path = Path("/sys/fs/cgroup")) -> int:
    """The least of all that can be read."""
    found = [1 << 40]
    with contextlib.suppress(OSError, ValueError):
        for line in (proc / "meminfo").read_text().splitlines():
            if line.startswith("MemAvailable:"):
                found.append(int(line.split()[1]) << 10)
                break
    for hierarchy, group in _own_groups(proc):
        with contextlib.suppress(OSError, ValueError):  # not shown here, or without a limit
            found.append(_spare(groups / hierarchy / group, *_FILES[hierarchy]))
    return max(0, min(found))


def _own_groups(proc: Path) -> Iterator[tuple[str, PurePosixPath]]:
    """A pod sees its own group as the top; under systemd the limit is somewhere on the way up."""
    with contextlib.suppress(OSError):
        for line in (proc / "self" / "cgroup").read_text().splitlines():
            _, hierarchy, name = line.split(":", 2)
            if hierarchy in _FILES:
                own = PurePosixPath(name.lstrip("/"))
                yield from ((hierarchy, group) for group in (own, *own.parents))


def _spare(folder: Path, limit: str, used: str, prefix: str) -> int:
    rest = int((folder / limit).read_text()) - int((folder / used).read_text())
    # Files that were read count as used, and make room for who needs it.
    cached = (f"{prefix}inactive_file", f"{prefix}active_file")
    lines = map(str.split, (folder / "memory.stat").read_text().splitlines())
    return rest + sum(int(line[1]) for line in lines if line[0] in cached)
