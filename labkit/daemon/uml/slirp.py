"""Outbound networking for the UML kernel, through slirp4netns and the user's own sockets.

The kernel can reach whatever the user can, except the host's loopback. A Unix socket connects its
network device to slirp4netns.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

from labkit.base.linux.syscalls import loopback_up
from labkit.base.network.address_ranges import userspace_subnet
from labkit.base.packages.unpacked_packages import LAUNCHERS, UNPACKED
from labkit.base.polling import wait_until
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import NetlinkSocket

_DEVICE = "vec0"
_GATEWAY, _RESOLVER, _GUEST = 2, 3, 100
"""The host numbers that slirp4netns uses in its subnet; its name server forwards to the host's."""
_SUBNET = userspace_subnet()
_READY_S = 60.0
"""Sized for a busy host; a program that cannot start exits at once."""


def _find_program() -> str | None:
    """Return slirp4netns. An unpacked one replaces the machine's, which is missing or too old."""
    return shutil.which("slirp4netns", path=UNPACKED / LAUNCHERS) or shutil.which("slirp4netns")


def is_too_old() -> bool:
    """Return whether the installed slirp4netns cannot serve a kernel, like Ubuntu 22.04's."""
    program = _find_program()
    if program is None:
        return False
    usage = subprocess.run([program, "--help"], capture_output=True, check=False).stdout
    return b"--target-type" not in usage


def start(socket_path: Path, subnet: ipaddress.IPv4Network = _SUBNET) -> bool:
    """Start slirp4netns on the socket `socket_path`; it exits with this process.

    Returns False if it is not installed or does not start.
    """
    program = _find_program()
    if program is None:
        return False
    with contextlib.suppress(FileNotFoundError):
        socket_path.unlink()
    # The write end stays open until this process exits; slirp4netns then exits too.
    exit_fd, _ = os.pipe2(os.O_CLOEXEC)
    flags = ["--target-type=bess", "--disable-host-loopback", f"--exit-fd={exit_fd}"]
    process = subprocess.Popen(
        [program, *flags, f"--cidr={subnet}", str(socket_path)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        pass_fds=(exit_fd,),
        start_new_session=True,
    )
    os.close(exit_fd)
    wait_until(lambda: socket_path.exists() or process.poll() is not None, _READY_S, every_s=0.002)
    if not socket_path.exists():
        process.kill()
        process.wait()
        return False
    process.returncode = 0  # it is never waited for
    return True


def device(socket_path: Path) -> str:
    """Return the kernel argument for a network device connected to the socket `socket_path`."""
    return f"{_DEVICE}:transport=bess,dst={socket_path},depth=128"


def resolver_of(subnet: ipaddress.IPv4Network) -> str:
    """Return the address of the name server that slirp4netns provides in a subnet."""
    return str(subnet[_RESOLVER])


def configure_network(subnet: ipaddress.IPv4Network = _SUBNET, routes: Iterable[str] = ()) -> bool:
    """Bring up the network in the UML kernel; return whether it has outbound access.

    The host's `routes` are repeated here, where the lab looks for the networks to avoid.
    """
    loopback_up()
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    index = rtnetlink.index_of(_DEVICE)
    if not index:
        return False
    with NetlinkSocket() as netlink:
        netlink.send(
            [
                rtnetlink.add_address(index, f"{subnet[_GUEST]}/{subnet.prefixlen}"),
                rtnetlink.set_link(index, up=True),
                rtnetlink.add_route("0.0.0.0/0", gateway=subnet[_GATEWAY]),
            ]
        )
        for route in routes:
            netlink.send([rtnetlink.add_route(route, gateway=subnet[_GATEWAY], metric=1)])
    return True
