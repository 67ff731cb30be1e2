"""Detection of the host's isolation features, by trying each in a temporary process.

A short-lived C helper (`labkit-shim anchor probe`) creates the namespaces and mounts an empty
overlay, which determines the mode. `labkit doctor` adds slower checks (doctor.py).
"""

from __future__ import annotations

import contextlib
import errno
import os
import subprocess
import sys
from pathlib import Path
from typing import Literal

from labkit.base.errors import Unavailable, Unsupported
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.privileges import is_administrator
from labkit.base.packages.uml_installation import OTHER_MACHINE, is_confined, why_impossible
from labkit.host.isolation.apparmor import restricts_user_namespaces
from labkit.host.isolation.cgroups.driver import usable_unified_base
from labkit.host.isolation.cgroups.layout import Layout, find_layout
from labkit.host.isolation.findings import OWN_KERNEL_FIX, CgroupKind, Finding, Mode, Probe
from labkit.host.isolation.idmap import UserNamespaceRefused, unmapped_user_namespace
from labkit.host.isolation.shim_file import shim_path

_TIMEOUT_S = 60


def _nearest_existing(directory: Path) -> Path:
    while not directory.exists() and directory != directory.parent:
        directory = directory.parent
    return directory


def _run_probe_helper(kind: Literal["user", "machine"], home: Path | None) -> dict[str, int]:
    """Run the probe helper and return the errno of each operation; empty if it could not run.

    Not every file system can hold an overlay's upper layer (another overlay cannot), so the overlay
    is tested where the lab's layers will be stored.
    """
    shim = shim_path()
    with contextlib.ExitStack() as stack:
        try:
            userns = [stack.enter_context(unmapped_user_namespace())] if kind == "user" else []
        except UserNamespaceRefused as error:
            return {"user": error.errno}
        operands = [str(userns[0]) if userns else kind, *([] if home is None else [str(home)])]
        process = subprocess.run(
            [shim, "anchor", "probe", *operands],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
            timeout=_TIMEOUT_S,
            env={},
            pass_fds=userns,
        )
    pairs = (line.split() for line in process.stdout.decode().splitlines())
    return {pair[0]: int(pair[1]) for pair in pairs if len(pair) == 2}


_REQUIRED_OPERATIONS = ("mnt", "net", "uts", "ipc", "pid", "private")
_FEATURE_NAMES = {
    "user": "user namespaces",
    "mnt": "mount namespaces",
    "net": "network namespaces",
    "uts": "uts namespaces",
    "ipc": "ipc namespaces",
    "pid": "pid namespaces",
    "private": "mounting",
}


def probe(paths: LabPaths | None = None) -> Probe:
    """Detect the lab's mode and features. Takes a few milliseconds and has no side effects.

    Overlay mounts are tested on the file system of the home in `paths`, or on a tmpfs without it.
    Raises Unavailable if the machine is too slow to tell.
    """
    home = None if paths is None else _nearest_existing(paths.home)
    layout = find_layout()
    kind, controllers = usable_cgroups(layout)
    seccomp = os.path.exists("/proc/sys/kernel/seccomp/actions_avail")
    privileged = is_administrator()
    if not sys.platform.startswith("linux"):
        return _hollow_probe([_not_linux_finding()], kind, controllers, seccomp=seccomp)
    try:
        attempts = _run_probe_helper("machine" if privileged else "user", home)
    except Unsupported as error:
        missing = Finding("native core", False, error.message, "no containers", error.hint or "")
        return _hollow_probe([missing], kind, controllers, seccomp=seccomp)
    except subprocess.TimeoutExpired:
        raise Unavailable(
            f"cannot tell what this machine allows: the test did not end within {_TIMEOUT_S} s",
            hint="try again when the machine and its disk are less busy",
        ) from None
    except (OSError, subprocess.SubprocessError) as error:
        broken = Finding("native core", False, str(error), "no containers", "reinstall labkit")
        return _hollow_probe([broken], kind, controllers, seccomp=seccomp)
    failures = [
        _failure_finding(name, attempts.get(name, -1), attempts)
        for name in (("user",) if not privileged else ()) + _REQUIRED_OPERATIONS
        if attempts.get(name, -1) != 0
    ]
    if failures:
        return _hollow_probe(failures[:1], kind, controllers, seccomp=seccomp, attempts=attempts)
    mode: Mode = "rootful" if privileged else "rootless"
    return Probe(
        mode=mode,
        cgroup=kind,
        controllers=controllers,
        overlay=attempts.get("overlay_home", attempts.get("overlay")) == 0,
        userns=privileged or attempts.get("user") == 0,
        seccomp=seccomp,
        reasons=(
            Finding("mode", True, mode, "root" if privileged else "in your own user namespace"),
        ),
        initial_userns=in_initial_userns(),
        mknod=attempts.get("mknod") == 0,
        attempts=attempts,
    )


def usable_cgroups(layout: Layout) -> tuple[CgroupKind, frozenset[str]]:
    """Return the cgroup version and the controllers that this process may use, changing nothing."""
    if layout.uses_unified:
        base = usable_unified_base(layout)
        if base is None:
            return "none", frozenset()
        try:
            available = frozenset((base / "cgroup.controllers").read_text().split())
        except OSError:
            return "none", frozenset()
        return "v2", available & {"memory", "cpu", "cpuset", "pids", "io"} | {"freezer"}
    usable = frozenset(
        "io" if name == "blkio" else name
        for name, mount in layout.v1.items()
        if os.access(mount, os.W_OK)
    )
    return (layout.kind if usable else "none"), usable


def in_initial_userns() -> bool:
    """Return whether this process is in the initial user namespace, where IDs are not remapped."""
    try:
        with open("/proc/self/uid_map", encoding="ascii") as file:
            return file.read().split() == ["0", "0", "4294967295"]
    except OSError:
        return True


def _hollow_probe(
    reasons: list[Finding],
    kind: CgroupKind,
    controllers: frozenset[str],
    *,
    seccomp: bool,
    attempts: dict[str, int] | None = None,
) -> Probe:
    return Probe(
        mode="hollow",
        cgroup=kind,
        controllers=controllers,
        overlay=False,
        userns=False,
        seccomp=seccomp,
        reasons=tuple(reasons),
        attempts=attempts or {},
    )


def _not_linux_finding() -> Finding:
    return Finding(
        "kernel",
        False,
        sys.platform,
        "containers are a feature of Linux; only the cluster chapters work here",
        "run labkit in a Linux virtual machine or on Binder",
    )


def _sysctl_fixes_for_user_namespaces() -> list[str]:
    """Return the sysctl assignments still needed to allow unprivileged user namespaces."""
    sysctls = (
        ("kernel.unprivileged_userns_clone", "0", "1"),
        ("user.max_user_namespaces", "0", "10000"),
    )
    assignments = []
    for name, blocking_value, required_value in sysctls:
        try:
            value = Path("/proc/sys", *name.split(".")).read_text(encoding="ascii").strip()
        except OSError:
            continue
        if value == blocking_value:
            assignments.append(f"{name}={required_value}")
    return assignments


def _failure_finding(name: str, code: int, attempts: dict[str, int]) -> Finding:
    reason = os.strerror(code) if code > 0 else "the test ended without a result"
    fix = OTHER_MACHINE if why_impossible() else OWN_KERNEL_FIX
    if is_confined():  # no setting of the machine changes that
        reason = "forbidden by a seccomp filter, as in an ordinary container"
    # EPERM or EACCES. AppArmor may allow the namespace and then deny every capability in it.
    elif name == "user" or (attempts.get("user") == 0 and code in (1, 13)):
        settings = _sysctl_fixes_for_user_namespaces()
        if settings:
            fix = f"as root: sysctl -w {' '.join(settings)}"
        elif restricts_user_namespaces():
            reason += " (AppArmor restricts user namespaces)"
            fix = "run `labkit setup`, which asks for sudo. Without sudo: `make lab`"
        elif name == "user" and code == errno.EPERM:
            reason += " (the sysctl settings allow them, but a chroot or a sandbox does not)"
    return Finding(
        _FEATURE_NAMES.get(name, name),
        False,
        reason,
        "containers cannot run in this machine's kernel",
        fix,
    )
