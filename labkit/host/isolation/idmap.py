"""UID and GID mappings for an unprivileged user's user namespace (user_namespaces(7)).

With the setuid helpers newuidmap and newgidmap and a range in /etc/subuid, the lab has many IDs.
Without them it has one: root inside is the user outside, and files cannot have any other owner.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Literal

from labkit.base.errors import SystemFailure
from labkit.host.isolation.shim_file import userns_path
from labkit.host.isolation.spec import IdMapping

Kind = Literal["uid", "gid"]


class UserNamespaceRefused(SystemFailure):
    """The kernel refused to create a user namespace. `errno` is its reason."""

    def __init__(self, purpose: str, errno: int) -> None:
        super().__init__(
            f"cannot create a user namespace {purpose}: {os.strerror(errno)}",
            hint="run `labkit doctor` to see what this machine supports",
        )
        self.errno = errno


def subordinate_ranges(
    kind: Kind, *, user: str | None = None, file: Path | None = None
) -> list[tuple[int, int]]:
    """Return (first, count) for each range that /etc/subuid or /etc/subgid grants to this user."""
    uid = os.getuid()
    names = {str(uid)}
    if user is not None:
        names = {user}
    else:
        with contextlib.suppress(KeyError):
            names.add(pwd.getpwuid(uid).pw_name)
    granted = granted_ranges(file or Path(f"/etc/sub{kind}"))
    return [(first, count) for owner, first, count in granted if owner in names]


def granted_ranges(file: Path) -> list[tuple[str, int, int]]:
    """Return (owner, first ID, count) for each valid line of a subuid(5) file."""
    ranges = []
    try:
        lines = file.read_text().splitlines()
    except OSError:
        return []
    for line in lines:
        owner, _, rest = line.strip().partition(":")
        first, _, count = rest.partition(":")
        if first.isdecimal() and count.isdecimal() and int(count) > 0:
            ranges.append((owner, int(first), int(count)))
    return ranges


def root_mapping(kind: Kind) -> tuple[IdMapping, ...]:
    """Return ID mappings that make this user root.

    Subordinate IDs follow from 1 if they are granted and newuidmap or newgidmap can map them.
    """
    maps = _granted_mapping(kind)
    return maps[:1] if mapping_problem(kind) else maps


def _granted_mapping(kind: Kind) -> tuple[IdMapping, ...]:
    maps = [IdMapping(0, os.getuid() if kind == "uid" else os.getgid(), 1)]
    for first, count in subordinate_ranges(kind):
        # The kernel refuses overlaps, which setting up both Podman and rootless Docker can leave.
        if all(first + count <= m.outside or m.outside + m.count <= first for m in maps):
            maps.append(IdMapping(maps[-1].inside + maps[-1].count, first, count))
    return tuple(maps)


def mapping_problem(kind: Kind) -> str:
    """Map this user's ranges in a temporary namespace, and return why that fails, or ""."""
    if shutil.which(f"new{kind}map") is None:
        return f"new{kind}map is missing"
    maps = _granted_mapping(kind)
    if len(maps) == 1:
        return f"no range in /etc/sub{kind}"
    try:
        with _new_namespace(f"to try new{kind}map") as pid:
            _write_map(pid, kind, maps)
    except SystemFailure as error:
        return error.message
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"new{kind}map failed: {error}"
    return ""


def has_subordinate_ids() -> bool:
    """Return whether this user can map a range of user IDs and a range of group IDs."""
    return not (mapping_problem("uid") or mapping_problem("gid"))


def map_lines(maps: Sequence[IdMapping]) -> str:
    """Format ID mappings as the lines of uid_map or gid_map."""
    return "".join(f"{m.inside} {m.outside} {m.count}\n" for m in maps)


def write_maps(pid: int, uids: Sequence[IdMapping], gids: Sequence[IdMapping]) -> None:
    """Write the ID maps of the user namespace of `pid`. An empty map is not written.

    Raises SystemFailure if the kernel or the setuid helper refuses.
    """
    try:
        if uids:
            _write_map(pid, "uid", uids)
        if len(gids) == 1 and gids[0].count == 1:
            # An unprivileged user may write gid_map only after setgroups is disabled.
            with contextlib.suppress(OSError):
                _write_file(f"/proc/{pid}/setgroups", "deny")
        if gids:
            _write_map(pid, "gid", gids)
    except OSError as error:
        raise SystemFailure(
            f"cannot map ids of process {pid}: {error.strerror}",
            hint="ranges come from /etc/subuid and /etc/subgid, with newuidmap installed",
        ) from error


def _write_file(path: str, text: str) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.write(fd, text.encode())
    finally:
        os.close(fd)


def _write_map(pid: int, kind: Kind, maps: Sequence[IdMapping]) -> None:
    try:
        _write_file(f"/proc/{pid}/{kind}_map", map_lines(maps))
    except PermissionError:
        helper = shutil.which(f"new{kind}map")
        if helper is None or len(maps) == 1:
            raise
        args = [str(n) for m in maps for n in (m.inside, m.outside, m.count)]
        process = subprocess.run(
            [helper, str(pid), *args], capture_output=True, text=True, check=False, timeout=10
        )
        if process.returncode != 0:
            raise SystemFailure(
                f"new{kind}map refused: {process.stderr.strip()}",
                hint=f"check this user's entry in /etc/sub{kind}",
            ) from None


def user_namespace(uid_map: str, gid_map: str) -> int:
    """Create an empty user namespace with these maps and return its file descriptor.

    Raises SystemFailure when the kernel refuses.
    """
    with _new_namespace("for an idmapped mount") as pid:
        try:
            for name, text in (("uid_map", uid_map), ("gid_map", gid_map)):
                with open(f"/proc/{pid}/{name}", "w", encoding="ascii") as file:
                    file.write(text)
            return os.open(f"/proc/{pid}/ns/user", os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            raise SystemFailure(f"cannot map ids for a mount: {error.strerror}") from error


def become_root(uids: Sequence[IdMapping], gids: Sequence[IdMapping]) -> None:
    """Make this single-threaded process root of a new user namespace with these ID maps.

    Raises SystemFailure if the kernel refuses; the process is then unchanged.
    """
    from labkit.base.linux.syscalls import CLONE_NEWUSER, set_dumpable, setns

    with _new_namespace("for the lab") as pid:
        write_maps(pid, uids, gids)
        try:
            with open(f"/proc/{pid}/ns/user", "rb") as namespace:
                setns(namespace.fileno(), CLONE_NEWUSER)
        except OSError as error:
            raise SystemFailure(f"cannot enter a user namespace: {error.strerror}") from error
    set_dumpable(True)  # otherwise another user owns this process's files in /proc


@contextlib.contextmanager
def unmapped_user_namespace() -> Iterator[int]:
    """Yield the descriptor of a new user namespace without ID maps. Raises UserNamespaceRefused."""
    with _new_namespace("for the lab") as pid, open(f"/proc/{pid}/ns/user", "rb") as namespace:
        yield namespace.fileno()


@contextlib.contextmanager
def _new_namespace(purpose: str) -> Iterator[int]:
    """Yield the PID of a process that keeps a new, unmapped user namespace alive."""
    with subprocess.Popen(
        [userns_path()],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    ) as process:  # the process exits when its stdin is closed
        assert process.stdout is not None
        if process.stdout.read(1) != b"r":
            raise UserNamespaceRefused(purpose, abs(process.wait()))
        yield process.pid
