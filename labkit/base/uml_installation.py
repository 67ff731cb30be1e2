"""Where the User-Mode Linux (UML) kernels are installed, and how a user gets one.

Debian's package is there in seconds. labkit's kernel takes minutes to build, and adds nftables.
"""

from __future__ import annotations

import contextlib
import errno
import os
import shutil
import sys
import time
from pathlib import Path

from labkit.base.syscalls import unshare
from labkit.base.unpacked_packages import LAUNCHERS, UNPACKED

__all__ = [
    "BUILD_PROGRESS",
    "BUILT_KERNEL",
    "KERNEL_PACKAGES",
    "build_advice",
    "installation_advice",
    "installed_kernel",
    "is_confined",
]

BUILT_KERNEL = Path(sys.prefix, "lib", "labkit", "linux")
BUILD_PROGRESS = BUILT_KERNEL.with_suffix(".progress")
"""The file in which a running native/kernel/build stores its percentage."""
KERNEL_PACKAGES = ("user-mode-linux", "kmod", "e2fsprogs", "slirp4netns")
"""Debian's kernel, and the programs for its modules, its disk and its network."""
_PACKAGED_KERNELS = (Path("/usr/bin/linux.uml"), UNPACKED / LAUNCHERS / "linux.uml")
_CLONE = Path(__file__).resolve().parents[2]
_PROGRESS_MAX_AGE_S = 300
"""A build that was killed leaves its progress file behind."""


def is_confined() -> bool:
    """Return whether a seccomp filter forbids namespaces, as in an ordinary container."""
    try:
        unshare(0)  # this does nothing and needs no privilege, so only a filter refuses it
    except OSError as error:
        return error.errno in (errno.EPERM, errno.ENOSYS)
    return False


def installed_kernel() -> Path | None:
    """Return the kernel named by LABKIT_LINUX, or else labkit's, or Debian's, if it exists."""
    configured = os.environ.get("LABKIT_LINUX")
    for candidate in (Path(configured),) if configured else (BUILT_KERNEL, *_PACKAGED_KERNELS):
        if os.access(candidate, os.X_OK) and candidate.is_file():
            return candidate
    return None


def installation_advice() -> str:
    """Return the quickest step to a kernel that runs containers."""
    if shutil.which("apt-get") is None:
        return build_advice()
    if _is_clones_environment():
        return f"run `make lab` in {_CLONE}, which installs what is missing"
    action = "run" if os.geteuid() == 0 else "ask an administrator to run"
    return f"{action} `apt-get install {' '.join(KERNEL_PACKAGES)}`, then run `labkit up`"


def build_advice() -> str:
    """Return the next step towards labkit's kernel, for a lab that runs without it."""
    restart = "`labkit down && labkit up`"
    if installed_kernel() == BUILT_KERNEL:
        return f"labkit's kernel is built, so run {restart}"
    with contextlib.suppress(OSError, ValueError):
        if time.time() - BUILD_PROGRESS.stat().st_mtime < _PROGRESS_MAX_AGE_S:
            percent = int(BUILD_PROGRESS.read_text())
            state = f"{percent}% done" if percent else "about 15 minutes"
            return f"wait for the build of labkit's kernel ({state}), then run {restart}"
    if _is_clones_environment():
        return f"run `make kernel` in {_CLONE} (about 15 minutes), then {restart}"
    return f"install the wheel that `make kernel-wheel` builds in a clone, then run {restart}"


def _is_clones_environment() -> bool:
    return Path(sys.prefix).resolve() == _CLONE / ".venv"
