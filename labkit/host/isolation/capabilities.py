"""Capability names (capabilities(7)), Docker's default set, and `--cap-add` / `--cap-drop`.

The numbers are kernel ABI (include/uapi/linux/capability.h): a name's index in the table is its
bit. The inheritable set of a container stays empty: a non-empty one lets an unprivileged user of
the container pick capabilities up from a file that carries them (CVE-2022-29162).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.spec import CapabilitySets

_NAMES_BY_BIT = [
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "KILL",
    "SETGID",
    "SETUID",
    "SETPCAP",
    "LINUX_IMMUTABLE",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_ADMIN",
    "NET_RAW",
    "IPC_LOCK",
    "IPC_OWNER",
    "SYS_MODULE",
    "SYS_RAWIO",
    "SYS_CHROOT",
    "SYS_PTRACE",
    "SYS_PACCT",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_NICE",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "MKNOD",
    "LEASE",
    "AUDIT_WRITE",
    "AUDIT_CONTROL",
    "SETFCAP",
    "MAC_OVERRIDE",
    "MAC_ADMIN",
    "SYSLOG",
    "WAKE_ALARM",
    "BLOCK_SUSPEND",
    "AUDIT_READ",
    "PERFMON",
    "BPF",
    "CHECKPOINT_RESTORE",
]

CAPABILITY_NUMBERS: dict[str, int] = {f"CAP_{name}": bit for bit, name in enumerate(_NAMES_BY_BIT)}
"""The bit number of each of the 41 capabilities of Linux 5.9 and later."""

ALL_CAPABILITIES: tuple[str, ...] = tuple(CAPABILITY_NUMBERS)

DEFAULT_CAPABILITIES: tuple[str, ...] = (
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_FSETID",
    "CAP_FOWNER",
    "CAP_MKNOD",
    "CAP_NET_RAW",
    "CAP_SETGID",
    "CAP_SETUID",
    "CAP_SETFCAP",
    "CAP_SETPCAP",
    "CAP_NET_BIND_SERVICE",
    "CAP_SYS_CHROOT",
    "CAP_KILL",
    "CAP_AUDIT_WRITE",
)
"""Docker's default capabilities (Docker documentation, "Runtime privilege")."""

_ALL = "ALL"


def normalize_capability(text: str) -> str:
    """Return a capability's canonical name: `CAP_NET_ADMIN` for `net_admin`, `ALL` for `all`.

    Raises InvalidParameter with Docker's message for an unknown name.
    """
    upper = text.strip().upper()
    if upper in (_ALL, "CAP_ALL"):
        return _ALL
    name = upper if upper.startswith("CAP_") else f"CAP_{upper}"
    if name not in CAPABILITY_NUMBERS:
        raise InvalidParameter(
            f'unknown capability: "{text}"',
            hint="names are listed by capabilities(7), for example NET_ADMIN",
        )
    return name


def choose_capabilities(
    add: Sequence[str] = (), drop: Sequence[str] = (), *, privileged: bool = False
) -> frozenset[str]:
    """Return a container's capabilities, given its `--cap-add` and `--cap-drop` flags.

    Docker's rules: privileged means all and ignores both lists; `--cap-add ALL` starts from all,
    `--cap-drop ALL` from none; a capability both dropped and added is added only when ALL was
    dropped.
    """
    added = [normalize_capability(name) for name in add]
    dropped = [normalize_capability(name) for name in drop]
    if privileged:
        return frozenset(ALL_CAPABILITIES)
    if _ALL in added:
        return frozenset(ALL_CAPABILITIES) - frozenset(dropped)
    if _ALL in dropped:
        return frozenset(added)
    return (frozenset(DEFAULT_CAPABILITIES) | frozenset(added)) - frozenset(dropped)


def capability_sets(
    add: Sequence[str] = (),
    drop: Sequence[str] = (),
    *,
    privileged: bool = False,
    uid: int = 0,
    available: frozenset[str] | None = None,
) -> CapabilitySets:
    """Return the five capability sets for a process of `uid`, limited to `available`.

    A non-root process gets only the bounding set: it has no capabilities itself, but a set-user-ID
    program can still gain those of the container.
    """
    selected = choose_capabilities(add, drop, privileged=privileged)
    if available is not None:
        selected &= available
    permitted = selected if uid == 0 else frozenset[str]()
    return CapabilitySets(bounding=selected, permitted=permitted, effective=permitted)


def capability_mask(names: Iterable[str]) -> int:
    """Return the capability bit mask that capset(2) and /proc/PID/status use."""
    mask = 0
    for name in names:
        mask |= 1 << CAPABILITY_NUMBERS[name]
    return mask


def names_from_mask(mask: int) -> frozenset[str]:
    """Return the capability names in a bit mask, omitting bits newer than this table."""
    return frozenset(name for name, bit in CAPABILITY_NUMBERS.items() if mask >> bit & 1)
