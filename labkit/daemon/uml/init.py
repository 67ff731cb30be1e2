"""PID 1 of the UML kernel: it sets up mounts and the network, starts labkitd and runs the relay.

Its root is the host's file tree as the user sees it, so labkit, its tools and bind-mount sources
have the same paths as on the host. The lab's home and run directories are mounted over the host's:
the home on the kernel's disk, the sockets in memory.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import mmap
import os
import resource
import signal
import socket
import sys
import termios
import time
import tty
from collections.abc import Sequence
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from labkit.base.lab.paths import LabPaths
from labkit.base.linux.hostfs import mount_hostfs
from labkit.base.network.host_socket import HOST_SOCKET_ENV
from labkit.base.variables import ENVIRONMENT, replace_environment  # noqa: TID251 - this is the first process of a kernel
from labkit.daemon.common.sockets import listen_unix
from labkit.daemon.uml import host_sync, kernel_selection, mounts, slirp
from labkit.daemon.uml.kernel_selection import MACHINE
from labkit.daemon.uml.listeners import accept
from labkit.daemon.uml.multiplexer import FRAME_BYTES_MAX
from labkit.daemon.uml.relay import Relay
from labkit.daemon.uml.ring_buffer import MEMORY_BYTES, RingTransport, read_boot_config
from labkit.daemon.uml.run_directory_mirror import Mirror
from labkit.daemon.uml.workload import Command, Daemon, Workload

# LINUX_REBOOT_CMD_POWER_OFF of reboot(2).
_POWER_OFF = 0x4321FEDC
_SHUTDOWN_GRACE_S = 8.0
_REQUEST_BYTES = 200
_OPEN_FILES = (1 << 16, 1 << 20)
"""The soft and hard limits. The defaults, 1,024 and 4,096, are too low for a daemon or database."""
_SYSCTLS = {
    # Let a whole frame pass to or from labkitd in one write.
    "net/core/wmem_default": 4 * FRAME_BYTES_MAX,
    # Write back early: this kernel may be killed, and writes to its disk file are fast.
    "vm/dirty_writeback_centisecs": 100,
    "vm/dirty_expire_centisecs": 100,
}
_STALE_FILES = (
    "mounted files",
    "changes made on the machine are not seen while a container has the file open or mounted",
    "it may read the old content until it is restarted",
    "build a kernel from Linux 6.1 or 6.12: make kernel",
)


def main() -> None:
    """Run as PID 1 of the UML kernel, then power it off."""
    _require_pid_one()
    try:
        # On a full host disk the console stops draining, and a blocking write would never return.
        # labkitd inherits this descriptor.
        os.set_blocking(sys.stderr.fileno(), False)
        _boot_and_run()
    except BaseException as error:  # noqa: BLE001  # PID 1 has no parent to report to
        # The kernel's console is written to a file on the host.
        with contextlib.suppress(OSError):
            print(f"labkit: the lab's own kernel failed: {error!r}", file=sys.stderr, flush=True)
    _power_off()


def _require_pid_one() -> None:
    """Exit unless this is PID 1, so that this program can never act on the host."""
    if os.getpid() != 1:
        sys.exit("labkit: this runs in the lab's own kernel only: labkit up --kernel own")


def _boot_and_run() -> None:
    mounts.mount_system()
    with open("/dev/mmapper", "r+b", buffering=0) as device:
        memory = mmap.mmap(device.fileno(), MEMORY_BYTES)
    boot_config = json.loads(read_boot_config(memory))
    home, run = Path(boot_config["home"]), Path(boot_config["run"])
    socket_path = run / "machine.sock"
    replace_environment(boot_config["environment"])  # also for the programs that set up the kernel
    socket.sethostname(boot_config["hostname"])
    host_run = mounts.mount_lab(home, run)
    for directory in boot_config.get("writable", ()):
        mount_hostfs(directory, directory)
    mounts.find_modules(run)
    subnet = IPv4Network(boot_config["subnet"])
    if slirp.configure_network(subnet, boot_config["routes"]):
        mounts.use_resolver(slirp.resolver_of(subnet), run)
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(socket_path))
    listener.listen()
    for setting, value in _SYSCTLS.items():
        Path("/proc/sys", setting).write_text(str(value))
    resource.setrlimit(resource.RLIMIT_NOFILE, _OPEN_FILES)
    serial_fd = os.open("/dev/ttyS0", os.O_RDWR | os.O_NOCTTY | os.O_NONBLOCK | os.O_CLOEXEC)
    tty.setraw(serial_fd, termios.TCSANOW)
    wire = RingTransport(memory, serial_fd, inner=True)
    wire.wake_peer()  # the host waits for this first wake-up
    work: Workload
    environment = {**ENVIRONMENT, "TMPDIR": mounts.make_temporary(home)}
    if "command" in boot_config:
        replace_environment(environment)
        work = Command(
            boot_config["command"], boot_config["folder"], stream="stream" in boot_config
        )
    else:
        # A command's ports are not published on the host.
        environment[HOST_SOCKET_ENV] = str(socket_path)
        mounts.allow_writable_binds()
        mounts.mount_caches(LabPaths(home, run))
        if not mounts.sees_changes(run):
            kernel_selection.add_missing(environment, _STALE_FILES)
        replace_environment(environment)
        log = home / MACHINE / "labkitd.log"
        work = Daemon([*boot_config["arguments"], f"--log-file={log}"], home)
    _run_relay(wire, work, home, host_run, listener, boot_config.get("host_sockets", ()))


def _run_relay(
    wire: RingTransport,
    work: Workload,
    home: Path,
    host_run: Path,
    listener: socket.socket,
    host_sockets: Sequence[str],
) -> None:
    """Relay connections in both directions until the workload ends or the host disconnects."""
    run = host_run.parent
    errors = host_sync.disk_errors()

    def connect(target: str) -> socket.socket | None:
        kind, *args = target.split(" ")
        if kind == "unix":
            return _connect_unix(run / args[0])
        if kind == host_sync.STATUS_TARGET:
            host_sync.apply_host_status(args, home, errors)
            return _closed_connection()
        if kind == "terminate":
            os.kill(work.pid, signal.SIGTERM)
            return _closed_connection()
        family = socket.AF_INET6 if ":" in args[0] else socket.AF_INET
        socket_type = socket.SOCK_DGRAM if kind == "udp" else socket.SOCK_STREAM
        connection = socket.socket(family, socket_type | socket.SOCK_NONBLOCK)
        with contextlib.suppress(BlockingIOError):
            connection.connect((args[0], int(args[1])))
        return connection

    relay = Relay(wire, connect, first=False)
    relay.before_answer = Mirror(relay, run, host_run).sync

    def reap() -> None:
        with contextlib.suppress(ChildProcessError):
            while (waited := os.waitpid(-1, os.WNOHANG))[0]:
                if waited[0] == work.pid:
                    work.ended(waited[1])

    def forward_request() -> None:
        # Clients send their request immediately (labkit.base.network.host_socket).
        connection = listener.accept()[0]
        relay.forward(connection, connection.recv(_REQUEST_BYTES).decode())

    relay.watch_signals((signal.SIGCHLD,), reap)
    relay.watch(listener.fileno(), forward_request)
    for name in host_sockets:
        accept(relay, listen_unix(run / name), f"unix {name}")
        (run / name).chmod(0o666)  # the command may pass it to processes with other IDs
    work.attach(relay)
    reap()
    relay.run()


def _closed_connection() -> socket.socket:
    """Return a socket whose peer is already closed."""
    local, remote = socket.socketpair()
    remote.close()
    return local


def _connect_unix(path: Path) -> socket.socket | None:
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        connection.connect(os.fspath(path))
    except (FileNotFoundError, ConnectionRefusedError, BlockingIOError):
        connection.close()  # labkitd is starting, or its backlog is full
        return None
    return connection


def _power_off() -> None:
    """Terminate all processes, sync the disk and power off the kernel."""
    for number, timeout_s in ((signal.SIGTERM, _SHUTDOWN_GRACE_S), (signal.SIGKILL, 1.0)):
        _require_pid_one()
        with contextlib.suppress(OSError):
            # -1 means every process but this one, hence the repeated check for PID 1.
            os.kill(-1, number)
        deadline = time.monotonic() + timeout_s
        with contextlib.suppress(ChildProcessError):
            while time.monotonic() < deadline:
                if not os.waitpid(-1, os.WNOHANG)[0]:
                    time.sleep(0.01)
    os.sync()
    libc: Any = ctypes.CDLL(None)
    libc.reboot(_POWER_OFF)


if __name__ == "__main__":
    main()
