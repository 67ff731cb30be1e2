"""Where the User-Mode Linux (UML) kernels are installed, and how a user gets one.

Debian's package is there in seconds. labkit's kernel takes 15 minutes to build, and is faster.
"""

from __future__ import annotations

import contextlib
import errno
import os
import platform
import shutil
import sys
import time
from pathlib import Path

from labkit.base import uml_modules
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
OTHER_MACHINE = "use a Linux computer or virtual machine, or a privileged container without gVisor"
"""The only advice that helps where neither the machine's kernel nor User-Mode Linux will do."""
WITHOUT_CONTAINERS = (
    "You can still read the chapters, pull and inspect images, and step through `%lab view raft`."
)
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


def why_impossible() -> str:
    """Return why no User-Mode Linux can boot on this machine, or "" if one may."""
    if platform.machine() != "x86_64":
        return f"User-Mode Linux runs on x86_64 only, not on {platform.machine()}"
    if os.path.exists("/proc/sentry-meminfo") or "gvisor" in platform.release():
        return "User-Mode Linux cannot boot under gVisor, which this machine uses"
    return ""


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


def module_build_command() -> str:
    """Return the command that builds the modules of Debian's kernel."""
    if _is_clones_environment():
        return f"`make modules` in {_CLONE}"
    return f"`{sys.executable} -m labkit.daemon.uml.module_build`"


def lacks_modules() -> bool:
    """Return whether the kernel to start is Debian's, without the modules for nftables."""
    kernel = installed_kernel()
    return kernel is not None and kernel.name == "linux.uml" and uml_modules.are_missing()


def firewall_advice() -> str:
    """Return the next step for a lab whose own kernel has no nftables."""
    if not lacks_modules():
        return build_advice()
    if (percent := uml_modules.build_percent()) is not None:
        return f"wait for the build of the kernel's network modules ({percent}% done)"
    if failure := uml_modules.build_failure():
        return (
            f"the kernel's network modules could not be built ({failure}). Run "
            f"{module_build_command()} to try again, or {build_advice()}"
        )
    return f"run {module_build_command()} (about two minutes); the lab can keep running"


def _is_clones_environment() -> bool:
    return Path(sys.prefix).resolve() == _CLONE / ".venv"
