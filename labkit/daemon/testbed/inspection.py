"""What the kernel shows about a process of the testbed, or about the testbed itself."""

from __future__ import annotations

import hashlib
import os
import socket
import struct
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import islice
from pathlib import Path
from typing import TypeVar

from labkit.base.linux import syscalls as sc
from labkit.base.types import JsonDict
from labkit.daemon.common.namespace_contents import interface_address
from labkit.daemon.common.procfs import namespaces_of, proc_field, read_proc
from labkit.host.network.netlink.rtnetlink import list_links
from labkit.host.network.netlink.sockets import NetlinkSocket

_T = TypeVar("_T")
_CGROUPS = Path("/sys/fs/cgroup")
_LIMIT_FILES = {"memory": ("memory.max", "memory.limit_in_bytes"), "pids": ("pids.max",)}
_UNLIMITED = 1 << 62  # cgroup v1 has no word for it
_FILES_MAX = 1000


def inside(namespaces: Iterable[int], function: Callable[[], _T]) -> _T:
    """Call a function in a new thread that has entered the namespaces with these descriptors."""

    def call() -> _T:
        sc.unshare(sc.CLONE_FS)  # threads share their root directory otherwise
        for descriptor in namespaces:
            sc.setns(descriptor, 0)
        return function()

    with ThreadPoolExecutor(1) as executor:
        return executor.submit(call).result()


def inspect(pid: int, directory: str) -> JsonDict:
    """Describe a process's surroundings, with the files below `directory`. Raises OSError."""
    with ExitStack() as stack:
        namespaces = [
            stack.enter_context(open(f"/proc/{pid}/ns/{kind}", "rb")).fileno()
            for kind in ("mnt", "uts", "net")
        ]
        top, hostname, links = inside(
            namespaces, lambda: (os.stat("/"), socket.gethostname(), _links())
        )
    root = Path(f"/proc/{pid}/root")
    return {
        "namespaces": namespaces_of(pid),
        "inner_pid": int(proc_field(Path(f"/proc/{pid}/status").read_text(), "NSpid")[-1]),
        "hostname": hostname,
        "mounts": [line.split()[1:4] for line in read_proc(pid, "mounts").splitlines()],
        "is_namespace_root": os.path.samestat(top, root.stat()),
        "is_in_root": _is_same(f"/proc/{pid}/cwd", f"{root}{os.readlink(f'/proc/{pid}/cwd')}"),
        "has_own_proc": _is_same(f"{root}/proc/1/ns/pid", f"/proc/{pid}/ns/pid"),
        "has_devices": (root / "dev/null").is_char_device(),
        "files": _files(root / directory.lstrip("/")),
        "links": links,
        "gateway": _gateway(pid),
        "subnets": _subnets(pid),
        "shared_mounts": _shared_mounts(pid),
        "limits": {controller: _limit(pid, controller) for controller in _LIMIT_FILES},
    }


def _is_same(first: str, second: str) -> bool:
    with suppress(OSError):
        return os.path.samefile(first, second)
    return False


def _files(directory: Path) -> dict[str, str]:
    """Return the digest of each regular file below a directory, and "" for any other entry."""
    files = {}
    for path in islice(directory.rglob("*"), _FILES_MAX):
        name = str(path.relative_to(directory))
        if path.is_file():
            with path.open("rb") as file:
                files[name] = f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"
        elif path.exists():  # overlayfs can list a whiteout that hides nothing
            files[name] = ""
    return files


def _links() -> dict[str, JsonDict]:
    with NetlinkSocket() as netlink, socket.socket(type=socket.SOCK_DGRAM) as sock:
        return {
            link.name: {
                "index": link.index,
                "kind": link.kind,
                "peer": link.peer_index,
                "master": link.master,
                "is_up": link.is_up,
                "address": interface_address(sock, link.name.encode()),
            }
            for link in list_links(netlink)
        }


def _gateway(pid: int) -> str:
    for line in read_proc(pid, "net/route").splitlines()[1:]:
        _, destination, gateway, *_ = line.split()
        if int(destination, 16) == 0:
            return socket.inet_ntoa(struct.pack("=I", int(gateway, 16)))
    return ""


def _subnets(pid: int) -> list[str]:
    subnets = []
    for line in read_proc(pid, "net/route").splitlines()[1:]:
        _, destination, gateway, _, _, _, _, mask, *_ = line.split()
        if int(gateway, 16) == 0:
            address = socket.inet_ntoa(struct.pack("=I", int(destination, 16)))
            subnets.append(f"{address}/{int(mask, 16).bit_count()}")
    return subnets


def _shared_mounts(pid: int) -> list[str]:
    lines = read_proc(pid, "mountinfo").splitlines()
    return [line.split()[4] for line in lines if " shared:" in line.partition(" - ")[0]]


def _hierarchy(controller: str) -> Path:
    return _CGROUPS if (_CGROUPS / "cgroup.controllers").exists() else _CGROUPS / controller


def has_controllers() -> bool:
    """Return whether the testbed's cgroups can limit both memory and processes."""
    return all(
        any((_hierarchy(controller) / name).exists() for name in names)
        for controller, names in _LIMIT_FILES.items()
    )


def cgroups() -> list[str]:
    """Return the directories of all cgroups."""
    return [directory for directory, _, _ in os.walk(_CGROUPS)]


def _limit(pid: int, controller: str) -> int | None:
    """Return the lowest limit of a process's cgroup and its ancestors, or None without one."""
    paths = {}
    for line in read_proc(pid, "cgroup").splitlines():
        _, controllers, path = line.split(":", 2)
        paths.update(dict.fromkeys(controllers.split(","), path))
    group = Path(paths.get(controller, paths.get("", "")).lstrip("/"))
    limits = [_UNLIMITED]
    for level in (group, *group.parents):
        for name in _LIMIT_FILES[controller]:
            with suppress(OSError, ValueError):  # the other version's file, or "max"
                limits.append(int((_hierarchy(controller) / level / name).read_text()))
    return min(limits) if min(limits) < _UNLIMITED else None


def is_reachable(address: str) -> bool:
    """Return whether an address answers a TCP connection from the testbed, if only to refuse it."""
    try:
        # A new bridge port can miss the first ARP request, and the next follows after a second.
        socket.create_connection((address, 80), timeout=3.5).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True
