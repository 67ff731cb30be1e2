"""Delegation of a cgroup v2 subtree from systemd to an unprivileged user
(systemd.resource-control(5)).

A login session's own scope belongs to root: limits need a scope with Delegate=yes under the user
manager. The daemon moves itself into one named after its lab; a later daemon of the same lab
joins the scope that containers of the earlier one keep alive.

A system service that runs as the user, such as a student's server on a hub, has no user manager.
With Delegate=yes its own cgroup is the subtree, so the service's limits also cover the containers.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import time
from pathlib import Path

from labkit.base.manual import manual_page
from labkit.base.polling import wait_until
from labkit.base.variables import ENVIRONMENT
from labkit.host.isolation.cgroups.directories import move_processes
from labkit.host.isolation.cgroups.driver import DAEMON_LEAF, usable_unified_base
from labkit.host.isolation.cgroups.layout import Layout, find_layout

_MANAGER = (
    "org.freedesktop.systemd1",
    "/org/freedesktop/systemd1",
    "org.freedesktop.systemd1.Manager",
)
_TIMEOUT_S = 5.0


def scope_name(instance: str) -> str:
    """Return the name of the transient systemd unit that contains a lab's processes."""
    return f"labkit-{instance}.scope"


def _system_service(layout: Layout) -> str:
    """Return the name of the system service that contains this process, or ""."""
    for name in layout.own_unified.split("/"):
        if name.endswith(".service"):
            return "" if name.startswith("user@") else name
    return ""


def delegated_service(layout: Layout) -> Path | None:
    """Return the cgroup of this process's system service, if it is delegated to this user."""
    base = usable_unified_base(layout) if layout.uses_unified else None
    if base is not None and base.name == _system_service(layout):
        return base
    return None


def delegation_fix(layout: Layout) -> str:
    """Return the advice for an ordinary user who can write to no part of the v2 tree."""
    service = _system_service(layout)
    if not service:
        return "log in through systemd (not su or sudo), and run `labkit setup`"
    return (
        f"{service} has no login session, so ask an administrator to delegate cgroups: "
        f"{manual_page('hosting.md')} has the settings"
    )


def _claim_service(layout: Layout) -> Path | None:
    """Move a delegated service's processes to a leaf, so that controllers can be enabled."""
    service = delegated_service(layout)
    if service is not None:
        move_processes(service, service / DAEMON_LEAF)
    return service


def _call_user_manager(method: str, *args: str) -> bool:
    """Call a method of the systemd user manager with busctl; return whether it succeeded."""
    program = shutil.which("busctl")
    if program is None:
        return False
    environment = dict(ENVIRONMENT)
    if "DBUS_SESSION_BUS_ADDRESS" not in environment:
        # A service or `su` has no session variables; the bus has a fixed path.
        runtime = environment.setdefault("XDG_RUNTIME_DIR", f"/run/user/{os.getuid()}")
        if not os.path.exists(f"{runtime}/bus"):
            return False
    try:
        completed = subprocess.run(
            [program, "--user", "--quiet", "call", *_MANAGER, method, *args],
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
            timeout=_TIMEOUT_S,
        )
    except (OSError, subprocess.SubprocessError):
        return False
    return completed.returncode == 0


def _start_scope(name: str, pid: int) -> bool:
    """Ask the user manager for a new delegated scope that contains the process `pid`."""
    return _call_user_manager(
        "StartTransientUnit",
        # Name, mode, properties and auxiliary units (org.freedesktop.systemd1(5)). busctl takes
        # each array's length before its items.
        *("ssa(sv)a(sa(sv))", name, "fail", "3"),
        *("PIDs", "au", "1", str(pid)),
        *("Delegate", "b", "true"),
        *("Description", "s", "labkit's containers"),
        "0",
    )


def delegate_process(instance: str, pid: int) -> Path | None:
    """Move this user's process `pid` into a new delegated scope, and return the scope's cgroup.

    The process ends up in a leaf, so that controllers can be enabled. systemd removes the scope
    with its last process. Returns None if there is no v2 tree or no user manager. In a delegated
    service, of which `pid` must be a part, the service's cgroup is used instead.
    """
    layout, name = find_layout(), scope_name(instance)
    if service := _claim_service(layout):
        return service
    if layout.unified is None or not layout.uses_unified or not _start_scope(name, pid):
        return None

    def current_cgroup() -> str:
        return Path(f"/proc/{pid}/cgroup").read_text().rpartition("0::/")[2].strip()

    if not wait_until(lambda: current_cgroup().endswith(name), _TIMEOUT_S):
        return None
    scope = layout.unified / current_cgroup()
    move_processes(scope, scope / DAEMON_LEAF)
    return scope


def enter_delegated_scope(instance: str, *, timeout_s: float = 2.0) -> Path | None:
    """Move this process to a cgroup v2 directory where it may create cgroups, and return it.

    Returns None if there is no v2 tree, or neither the service nor a user manager delegates. Does
    nothing if this process can write to the root cgroup or is already in the scope. Call it as the
    ordinary user, before entering a user namespace.
    """
    layout = find_layout()
    if not layout.uses_unified:
        return None
    if service := _claim_service(layout):
        return service
    name, pid = scope_name(instance), str(os.getpid())
    base = usable_unified_base(layout)
    if base is not None and (base == layout.unified or base.name == name):
        return base
    if not _start_scope(name, os.getpid()):
        # The scope already exists. Its inner cgroups have controllers enabled, so only a leaf
        # accepts processes.
        leaf = f"/{DAEMON_LEAF}"
        if not _call_user_manager("AttachProcessesToUnit", "ssau", name, leaf, "1", pid):
            return None
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            base = usable_unified_base(find_layout())
            if base is not None and base.name == name:
                return base
        time.sleep(0.005)
    return None
