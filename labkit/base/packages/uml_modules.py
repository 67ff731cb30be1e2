"""The modules that complete nftables in Debian's User-Mode Linux, and the state of their build.

The state is kept in files rather than locks, because the lab's own kernel must see it too.
"""

from __future__ import annotations

import contextlib
import sys
import time
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.packages.unpacked_packages import UNPACKED

BUILDS = Path(sys.prefix, "lib", "labkit", "modules")
"""The directory with one module tree for each version of the package."""
PROGRESS = BUILDS / "progress"
"""The file in which a running build stores its percentage, every second."""
FAILURE = BUILDS / "failure"
"""The file with the reason why the last build failed."""
PROGRAM = "usr/bin/linux.uml"
MODULE_DIRECTORY = "usr/lib/uml/modules"
_PROGRESS_MAX_AGE_S = 30
"""A build that was killed leaves its progress file behind."""


def package_root() -> Path:
    """Return the directory that stands for / in the paths of Debian's `user-mode-linux`.

    An unpacked kernel comes first: it is there because the machine's is missing or of no use.
    """
    return UNPACKED if (UNPACKED / PROGRAM).exists() else Path("/")


def packaged_kernel() -> Path | None:
    """Return the program of Debian's `user-mode-linux`, if it is installed or unpacked."""
    program = package_root() / PROGRAM
    return program if program.exists() else None


def packaged_modules() -> Path:
    """Return the directory with the package's own modules, below the kernel's release."""
    return package_root() / MODULE_DIRECTORY


def module_tree() -> Path | None:
    """Return the place of the installed package's modules for `modprobe -d`, built or not."""
    try:
        kernel = (package_root() / PROGRAM).stat()
    except OSError:
        return None
    # dpkg gives each file the time of the package's build, and the kernel checks no versions.
    return BUILDS / f"{int(kernel.st_mtime)}-{kernel.st_size}"


def are_missing() -> bool:
    """Return whether the package is installed, and neither it nor a build has the modules."""
    tree = module_tree()
    if tree is None or tree.is_dir():
        return False
    return not any(packaged_modules().glob("*/kernel/net/netfilter/nft_fib_inet.ko*"))


def report_progress(percent: int) -> None:
    """Record that a build runs. Raises OSError."""
    BUILDS.mkdir(parents=True, exist_ok=True)
    replace_file(PROGRESS, str(percent))


def build_percent() -> int | None:
    """Return the progress of the running build, or None if none runs."""
    with contextlib.suppress(OSError, ValueError):
        if time.time() - PROGRESS.stat().st_mtime < _PROGRESS_MAX_AGE_S:
            return int(PROGRESS.read_text())
    return None


def build_failure() -> str:
    """Return why the last build failed, or ""."""
    try:
        return FAILURE.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""
