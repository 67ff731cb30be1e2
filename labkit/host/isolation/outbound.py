"""Rootless outbound networking for the lab host, through pasta or slirp4netns.

Only root can connect the lab host to the machine with a veth pair. These programs instead open a
tap device in the lab host and forward its traffic through unprivileged sockets. One of them runs as
long as the lab host does. Without them the lab works but cannot reach external networks.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Sequence
from ipaddress import IPv4Network
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.linux.descriptors import wait_readable
from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal
from labkit.base.network.address_ranges import userspace_subnet
from labkit.base.polling import wait_until
from labkit.host.isolation.findings import SETUP_FIX, Finding
from labkit.host.isolation.process_record import read_process_record, write_process_record

TOOLS = ("slirp4netns", "pasta")
"""The supported programs, in order of preference. pasta takes 30 MB for each lab."""
_READY_TIMEOUT_S, _EXIT_TIMEOUT_S, _ROUTE_REMOVAL_TIMEOUT_S = 10.0, 15.0, 1.0
_DEFAULT_ROUTE = "00000000"
_FORMAT = 1
"""The record's format. A program recorded without one has addresses that overlays use too."""


def _record_path(paths: LabPaths, node: str) -> Path:
    return paths.host_data(node).parent / "outbound.json"


def open_exit_pipe(paths: LabPaths, node: str, mode: int = os.O_RDWR) -> int:
    """Open the named pipe that every process holds which keeps a lab host's namespaces alive.

    slirp4netns would outlive the namespaces. It reads this pipe, and exits after the last holder.
    """
    path = paths.run / f"outbound-{node}.pipe"
    with contextlib.suppress(FileExistsError):
        os.mkfifo(path, 0o600)
    return os.open(path, mode | os.O_NONBLOCK | os.O_NOFOLLOW)


def _commands(
    tool: str, program: str, anchor: int, fds: Sequence[int], subnet: IPv4Network
) -> list[list[str]]:
    """Return the command lines to try, in order."""
    user, net, exit_pipe = fds
    if tool == "pasta":
        # Forward no ports, and do not map the gateway address to the machine's loopback.
        no_forwarding_flags = [arg for flag in ("-t", "-u", "-T", "-U") for arg in (flag, "none")]
        # By default pasta assigns the machine's address, which would make the machine unreachable.
        address_flags = [f"--address={subnet[2]}", "--netmask=30", f"--gateway={subnet[1]}"]
        argv = [
            program,
            "--config-net",
            "--foreground",
            "--no-map-gw",
            *address_flags,
            *no_forwarding_flags,
        ]
        netns = f"--netns=/proc/self/fd/{net}"
        if os.geteuid() != 0:
            # Debian 12's AppArmor profile stops pasta from inspecting other processes, so pass the
            # namespaces as open descriptors. Later versions close inherited descriptors.
            return [[*argv, f"--userns=/proc/self/fd/{user}", netns], [*argv, str(anchor)]]
        # Started as root, pasta would switch to the user `nobody`, which cannot enter the
        # namespace. It also drops the right to inspect other processes first, so pass an open
        # descriptor.
        return [[*argv, "--runas=0", "--ns-ifname=tap0", "--netns-only", netns]]
    # A large MTU raises throughput (slirp4netns(1)). Without the last flag, containers could reach
    # the machine's loopback services at the gateway address.
    flags = ["--configure", f"--cidr={subnet}", "--mtu=65520", "--disable-host-loopback"]
    return [[program, *flags, f"--exit-fd={exit_pipe}", str(anchor), "tap0"]]


def _has_route(anchor: int) -> bool:
    try:
        lines = Path(f"/proc/{anchor}/net/route").read_text().splitlines()[1:]
    except OSError:
        return False
    return any(line.split()[1:2] == [_DEFAULT_ROUTE] for line in lines)


def start_outbound(
    paths: LabPaths, node: str, anchor: int, routes: Sequence[IPv4Network] = ()
) -> Finding:
    """Start outbound networking for a lab host that has no default route, and return the outcome.

    Call this as the ordinary user, before entering the lab's user namespace. It never raises,
    because the lab is usable without external network access. The link's addresses avoid `routes`.
    """
    name = "outbound network"
    record = read_process_record(_record_path(paths, node))
    if record is not None and "format" not in record:
        stop_outbound(paths, node)
    if _has_route(anchor):
        return Finding(name, True, "already configured")
    meaning = "containers can reach the lab but not external networks"
    with contextlib.ExitStack() as stack:
        try:
            user, net = (
                stack.enter_context(open(f"/proc/{anchor}/ns/{kind}", "rb", buffering=0)).fileno()
                for kind in ("user", "net")
            )
            fds = user, net, open_exit_pipe(paths, node, os.O_RDONLY)
            stack.callback(os.close, fds[-1])
        except OSError as error:
            return Finding(
                name, False, f"the lab host is not running: {error.strerror}", meaning, ""
            )
        failures = []
        for tool, program in ((tool, shutil.which(tool)) for tool in TOOLS):
            if program is None:
                continue
            error_message = ""
            for argv in _commands(tool, program, anchor, fds, userspace_subnet(routes)):
                error_message = _start_tool(argv, paths, node, anchor, fds)
                if not error_message:
                    return Finding(name, True, f"through {tool}")
            failures.append(f"{tool}: {error_message}")
    if failures:
        fix = "as root: chmod 666 /dev/net/tun, if access to it was denied"
        return Finding(name, False, "; ".join(failures), meaning, fix)
    return Finding(name, False, f"neither {' nor '.join(TOOLS)} is installed", meaning, SETUP_FIX)


def _start_tool(
    argv: list[str], paths: LabPaths, node: str, anchor: int, fds: Sequence[int]
) -> str:
    """Start the tool and wait for a default route. Return its error message, or "" on success."""
    log = paths.host_data(node).parent / "outbound.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            pass_fds=fds,
        )
    deadline = time.monotonic() + _READY_TIMEOUT_S
    while not _has_route(anchor):
        if process.poll() is not None or time.monotonic() > deadline:
            break
        time.sleep(0.01)
    else:
        with contextlib.suppress(OSError):
            tool = Path(argv[0]).name
            write_process_record(
                _record_path(paths, node), process.pid, tool=tool, anchor=anchor, format=_FORMAT
            )
        # The process outlives this one; any wait for children may reap it.
        process.returncode = 0
        return ""
    process.kill()
    process.wait()
    log_lines = log.read_text(errors="replace").splitlines()
    # pasta and slirp4netns log their settings too, and mark an error only by its wording.
    error_lines = [line for line in log_lines if "denied" in line or "failed" in line.lower()]
    return (error_lines or log_lines or ["no default route was configured"])[-1].strip()


def running_outbound(paths: LabPaths, node: str, anchor: int) -> str:
    """Return the name of the tool that provides the lab host's outbound network, or ""."""
    record = read_process_record(_record_path(paths, node))
    if record is None or "format" not in record or not _has_route(anchor):
        return ""
    return str(record.get("tool", ""))


def stop_outbound(paths: LabPaths, node: str) -> None:
    """Stop the process started by `start_outbound`, if it is running."""
    path = _record_path(paths, node)
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
        record = json.loads(path.read_text())
        pid = int(record["pid"])
        pidfd = pidfd_open(pid)
        try:
            if read_process_record(path) is not None:
                pidfd_send_signal(pidfd, signal.SIGKILL)
                wait_readable(pidfd, _EXIT_TIMEOUT_S)
                # The tap device may briefly outlive the process: pasta's helpers share its
                # descriptors.
                wait_until(
                    lambda: not _has_route(int(record["anchor"])),
                    _ROUTE_REMOVAL_TIMEOUT_S,
                    every_s=0.002,
                )
        finally:
            os.close(pidfd)
        with contextlib.suppress(OSError):
            os.waitpid(pid, os.WNOHANG)
    with contextlib.suppress(OSError):
        path.unlink()
