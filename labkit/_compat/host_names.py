"""Released names of `labkit.host` that labkit itself no longer uses."""

from __future__ import annotations

import json
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.polling import wait_until
from labkit.host.isolation.cgroups.processes import process_start_time
from labkit.host.isolation.native import _core
from labkit.host.isolation.oci.cgroups import Groups, members
from labkit.host.network.firewall.nft import _u32, expr


def parse(text: str | None) -> dict[str, list[str]]:
    """Parse the `filters` query parameter in either form; empty or absent means no filters."""
    if not text:
        return {}
    try:
        decoded = json.loads(text)
    except ValueError as error:
        raise InvalidParameter(f"invalid filter: {error}") from None
    if not isinstance(decoded, dict):
        raise InvalidParameter("invalid filter: expected an object")
    result: dict[str, list[str]] = {}
    for name, values in decoded.items():
        if isinstance(values, dict):
            result[name] = [str(value) for value, is_set in values.items() if is_set]
        elif isinstance(values, list):
            result[name] = [str(value) for value in values]
        else:
            raise InvalidParameter(f"invalid filter '{name}={values}'")
    return result


def parse_json(text: bytes | str) -> Any:
    """Parse a JSON request body. Raises InvalidParameter if it is not JSON."""
    try:
        return json.loads(text)
    except ValueError as error:
        raise InvalidParameter(f"invalid JSON: {error}") from None


def media_compression(media_type: str) -> str:
    """Return the compression of a layer's media type: `gzip`, `zstd` or an empty string."""
    if media_type.endswith(("+gzip", ".gzip")):
        return "gzip"
    return "zstd" if media_type.endswith(("+zstd", ".zstd")) else ""


def wait_for_process_exit(pid: int, *, timeout_s: float) -> bool:
    """Wait for a process that is not our child to exit; return False on timeout."""

    def is_gone() -> bool:
        try:
            process_start_time(pid)
        except OSError:
            return True
        return False

    return wait_until(is_gone, timeout_s)


DEVICE_LINKS: tuple[tuple[str, str], ...] = (
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/dev/ptmx", "pts/ptmx"),
    ("/dev/core", "/proc/kcore"),
)
"""Symbolic links (path, target) below /dev."""


def syscall_name(number: int) -> str | None:
    """Return the name of a system call number on this host, or None if it is unknown."""
    core = _core()
    c_name = core.lib.lk_syscall_name(number)
    return None if c_name == core.ffi.NULL else core.ffi.string(c_name).decode("ascii")


def audit_arch() -> int:
    """Return the AUDIT_ARCH_ constant that seccomp filters compare with."""
    return int(_core().lib.lk_audit_arch())


def wait_empty(groups: Groups, *, timeout_s: float = 5.0) -> bool:
    """Wait until the cgroup has no processes; return False on timeout."""
    return wait_until(lambda: not members(groups), timeout_s, every_s=0.002)


class NftExpressions:
    """Static methods of `expr`."""

    @staticmethod
    def redirect(port_register: int = 1) -> bytes:
        """Redirect the connection to a local port."""
        return expr._make("redir", _u32(1, port_register))

    @staticmethod
    def tproxy(port_register: int = 1) -> bytes:
        """Deliver the packet to a local transparent socket without changing its addresses."""
        return expr._make("tproxy", _u32(1, 0), _u32(3, port_register))
