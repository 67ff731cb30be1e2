"""The capabilities of this process, read from /proc (proc_pid_status(5))."""

from __future__ import annotations

import os

_CAP_SETUID = 7
_CAP_SYS_ADMIN = 21


def _status_field(name: str) -> int:
    try:
        with open("/proc/self/status", encoding="ascii") as file:
            for line in file:
                if line.startswith(f"{name}:"):
                    return int(line.split()[1], 16)
    except OSError:
        pass
    return 0


def effective_capabilities() -> int:
    """Return this process's effective capabilities as a bit mask, or 0 if /proc is missing."""
    return _status_field("CapEff")


def has_no_new_privs() -> bool:
    """Return whether setuid programs gain nothing here, as under systemd's NoNewPrivileges=yes."""
    return bool(_status_field("NoNewPrivs"))


def can_set_ids() -> bool:
    """Return whether this process has CAP_SETUID, or may run a setuid program that gains it."""
    return bool(effective_capabilities() >> _CAP_SETUID & 1) or not has_no_new_privs()


def is_administrator() -> bool:
    """Return whether this process is root with CAP_SYS_ADMIN, needed for namespaces and mounts."""
    return os.geteuid() == 0 and bool(effective_capabilities() >> _CAP_SYS_ADMIN & 1)
