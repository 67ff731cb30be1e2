"""Where the User-Mode Linux (UML) kernels are installed, and how a user gets one.

Debian's package is there in seconds. labkit's kernel takes 15 minutes to build, and is faster.
"""

from __future__ import annotations

import contextlib
import errno
import os
import platform
import re
import shutil
import sys
import time
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.linux.running_kernel import is_user_mode_linux
from labkit.base.linux.syscalls import unshare
from labkit.base.packages import uml_modules
from labkit.base.packages.apt_archives import MIRROR_ENV, run_tool
from labkit.base.packages.unpacked_packages import UNPACKED

BUILT_KERNEL = Path(sys.prefix, "lib", "labkit", "linux")
BUILD_PROGRESS = BUILT_KERNEL.with_suffix(".progress")
"""The file in which a running native/kernel/build stores its percentage."""
DOWNLOAD_FAILURE = UNPACKED / "kernel-failure"
"""The file with the reason why the last download of Debian's kernel failed."""
KERNEL_PACKAGE = "user-mode-linux"
SUPPORT_PACKAGES = ("kmod", "e2fsprogs", "slirp4netns")
"""The programs for the kernel's modules, its disk and its network."""
OTHER_MACHINE = "use a Linux computer or virtual machine, or a privileged container without gVisor"
"""The only advice that helps where neither the machine's kernel nor User-Mode Linux will do."""
WITHOUT_CONTAINERS = (
    "You can still read the chapters, pull and inspect images, and step through `%lab view raft`."
)
_FIRST_WITHOUT_IOMEM = (6, 19)
_CLONE = Path(__file__).resolve().parents[3]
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


def kernel_release(program: Path) -> str:
    """Return the release of a User-Mode Linux, such as 6.1.176, or "" if it does not run."""
    try:
        return run_tool(program, "--version").strip()
    except SystemFailure:
        return ""


def why_too_new(release: str) -> str:
    """Return why the lab cannot use a release of Linux, or "" if it can."""
    match = re.match(r"(\d+)\.(\d+)", release)
    if match is None or (int(match[1]), int(match[2])) < _FIRST_WITHOUT_IOMEM:
        return ""
    return (
        f"Linux {match[0]} is too new: 6.19 removed /dev/mmapper, "
        "through which the lab exchanges data with the machine"
    )


def installed_kernel() -> Path | None:
    """Return the kernel named by LABKIT_LINUX, or else labkit's, or Debian's, if it exists."""
    configured = os.getenv("LABKIT_LINUX")
    candidates = [Path(configured)] if configured else [BUILT_KERNEL, uml_modules.packaged_kernel()]
    for candidate in candidates:
        if candidate and os.access(candidate, os.X_OK) and candidate.is_file():
            return candidate
    return None


def installation_advice() -> str:
    """Return the quickest step to a kernel that runs containers."""
    if shutil.which("apt-get") is None:
        return build_advice()
    if failure := _download_failure():
        return f"the kernel could not be downloaded ({failure}). {mirror_advice()}"
    if _is_clones_environment():
        return f"run `make lab` in {_CLONE}, which installs what is missing"
    action = "run" if os.access(sys.prefix, os.W_OK) else "ask an administrator to run"
    return f"{action} {module_build_command()}, then run `labkit up`"


def mirror_advice() -> str:
    """Return what must change before another download from Debian's archive can succeed."""
    return (
        f"Set http_proxy, or name a mirror of Debian that this machine reaches in {MIRROR_ENV}; "
        f"then run {module_build_command()}"
    )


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
    """Return the command that installs Debian's kernel and builds its modules."""
    if _is_clones_environment():
        return f"`make modules` in {_CLONE}"
    return f"`{sys.executable} -m labkit.setup.own_kernel --wait`"


def lacks_modules() -> bool:
    """Return whether the kernel to start is Debian's, without the modules for nftables."""
    kernel = installed_kernel()
    return kernel is not None and kernel.name == "linux.uml" and uml_modules.are_missing()


def firewall_advice() -> str:
    """Return the next step for a lab whose own kernel has no nftables."""
    if _runs_replaced_kernel():
        return "the lab's kernel has been replaced, so run `labkit down && labkit up`"
    if not lacks_modules():
        return build_advice()
    if (percent := uml_modules.build_percent()) is not None:
        return f"wait for the build of the kernel's network modules ({percent}% done)"
    if failure := _download_failure() or uml_modules.build_failure():
        return f"the kernel's network modules could not be built ({failure}). {rebuild_advice()}"
    return f"run {module_build_command()} (about two minutes); the lab can keep running"


def rebuild_advice() -> str:
    """Return the next step after a failed build of the modules."""
    if _download_failure():
        return mirror_advice()
    return f"Once that is fixed, run {module_build_command()}. Otherwise, {build_advice()}"


def _download_failure() -> str:
    try:
        return DOWNLOAD_FAILURE.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""


def _is_clones_environment() -> bool:
    """Return whether this is the environment that `make lab` creates in a clone."""
    return Path(sys.prefix).resolve() == _CLONE / ".venv"


def _runs_replaced_kernel() -> bool:
    """Return whether this process runs in a packaged kernel that a newer one has replaced."""
    program = uml_modules.packaged_kernel()
    if program is None or installed_kernel() != program or not is_user_mode_linux():
        return False
    return f"Linux version {platform.release()} ".encode() not in program.read_bytes()
