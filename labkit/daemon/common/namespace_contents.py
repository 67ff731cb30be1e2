"""The contents of namespaces as their processes see them: host name, interfaces and mounts."""

from __future__ import annotations

import fcntl
import os
import socket
import struct
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from typing import Any

from labkit.base.linux import syscalls
from labkit.base.types import JsonDict
from labkit.host.isolation.cgroups.layout import parse_mount_targets
from labkit.host.network.netlink.rtnetlink import list_links
from labkit.host.network.netlink.sockets import NetlinkError, NetlinkSocket

_LISTED_MAX = 12
_MOUNTS_MAX = 10_000
_SIOCGIFADDR = 0x8915  # netdevice(7)
_KERNEL_MOUNTS = ("/proc/", "/sys/", "/dev/")


def namespace_contents(processes: Iterable[Mapping[str, Any]]) -> dict[str, JsonDict]:
    """Return the contents of the uts, net and mnt namespaces of `processes`, by `KIND:INODE`.

    A namespace that cannot be read, for example because its processes have exited, is omitted.
    """

    def read_all() -> dict[str, JsonDict]:
        contents: dict[str, JsonDict] = {}
        for process in processes:
            for kind, read in _READERS.items():
                key = f"{kind}:{process['namespaces'].get(kind)}"
                if kind in process["namespaces"] and key not in contents:
                    try:
                        contents[key] = read(process["pid"])
                    except (OSError, NetlinkError):
                        continue
        return contents

    # The thread stays in the last namespace that it entered, so it must not be reused.
    with ThreadPoolExecutor(1, thread_name_prefix="labkit-inside") as executor:
        return executor.submit(read_all).result()


def _enter(pid: int, kind: str) -> None:
    path = f"/proc/{pid}/ns/{kind}"
    # Without privileges, a thread may not even enter the namespace that it is in.
    if os.readlink(path) == os.readlink(f"/proc/thread-self/ns/{kind}"):
        return
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        syscalls.setns(descriptor, 0)
    finally:
        os.close(descriptor)


def _hostname(pid: int) -> JsonDict:
    _enter(pid, "uts")
    name = os.fsencode(os.uname().nodename).decode(errors="replace")
    return {"count": 1, "entries": [[name, ""]]}


def _interfaces(pid: int) -> JsonDict:
    _enter(pid, "net")
    with NetlinkSocket() as netlink:
        links = sorted(list_links(netlink), key=lambda link: link.index)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        entries = {
            link.index: [link.name, interface_address(sock, link.name.encode())] for link in links
        }
    veths = [
        {
            "index": link.index,
            "peer": link.peer_index,
            "end": entries[link.index],
            "bridge": entries.get(link.master),
        }
        for link in links
        if link.kind == "veth"
    ]
    return {"count": len(links), "entries": list(entries.values())[:_LISTED_MAX], "veths": veths}


def interface_address(sock: socket.socket, name: bytes) -> str:
    """Return the IPv4 address of an interface in the socket's namespace, or ""."""
    try:
        reply = fcntl.ioctl(sock, _SIOCGIFADDR, struct.pack("40s", name))
    except OSError:  # no IPv4 address
        return ""
    # struct ifreq: a 16-byte name, then a sockaddr_in with the address at its offset 4.
    return socket.inet_ntoa(reply[20:24])


def _mounts(pid: int) -> JsonDict:
    """Return mount points with their file system types: short paths first, the kernel's last."""
    with open(f"/proc/{pid}/mountinfo", encoding="utf-8", errors="replace", newline="\n") as file:
        lines = list(islice(file, _MOUNTS_MAX))
    # Of several mounts on one path, the last is the visible one.
    types = {
        target: line.partition(" - ")[2].partition(" ")[0]
        for line in lines
        for target in parse_mount_targets(line)
    }
    targets = sorted(types, key=lambda path: (f"{path}/".startswith(_KERNEL_MOUNTS), len(path)))
    entries = [[target, types[target]] for target in targets[:_LISTED_MAX]]
    return {"count": len(targets), "entries": entries}


_READERS: dict[str, Callable[[int], JsonDict]] = {
    "uts": _hostname,
    "net": _interfaces,
    "mnt": _mounts,
}
