"""The host side of a UML lab: it starts the kernel, owns the lab's sockets and relays clients."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import json
import mmap
import os
import re
import resource
import select
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, SystemFailure, Unsupported
from labkit.base.lab.lab_state import ASKED, DISK
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.available_memory import available_bytes
from labkit.base.linux.syscalls import is_in_memory, memfd_create, pidfd_open
from labkit.base.network.address_ranges import userspace_subnet
from labkit.base.packages.uml_installation import installation_advice
from labkit.base.packages.unpacked_packages import find_system_program
from labkit.daemon.uml import initial_disk, kernel, kernel_selection, slirp
from labkit.daemon.uml.host_sync import HostStatusReporter
from labkit.daemon.uml.listeners import accept, ask_other_labs, open_listener
from labkit.daemon.uml.memory_reclaim import Console, MemoryBalloon
from labkit.daemon.uml.process import kill, spawn
from labkit.daemon.uml.relay import Relay
from labkit.daemon.uml.ring_buffer import MEMORY_BYTES, RingTransport, write_boot_config
from labkit.daemon.uml.watchdog import Watchdog
from labkit.host.network.machine_routes import machine_routes

if TYPE_CHECKING:
    from labkit.daemon.common.machine import Machine
    from labkit.daemon.common.options import Options


_SHUTDOWN_TIMEOUT_S = 15.0
_PTRACE_REFUSED = re.compile(r"ptrace(?!.*OK$)", re.IGNORECASE | re.MULTILINE)
"""Every boot checks ptrace, and ends the line with OK if it works."""
_BOOT_S = 240.0
"""The boot timeout, sized for a busy host; a kernel that cannot start exits immediately."""
_OUTPUT_DRAIN_S = 5.0
_TAIL_BYTES = 2000
_CHUNK_BYTES = 1 << 16
_MIN_FREE_BYTES = 16 << 20
_NETWORK_SOCKET = Path("cable.sock")


class Guest:
    """A running UML kernel, seen from the host."""

    def __init__(
        self, paths: LabPaths, process: subprocess.Popen[bytes], wire: RingTransport
    ) -> None:
        self._paths = paths
        self._process = process
        self._code: int | None = None
        """The exit code of the command, once it has exited."""
        self._open_outputs = 0
        self._is_lab = False
        self._forwards_signal = False
        self._was_signalled = False
        self._host_sockets: dict[str, Path] = {}
        self._stream: socket.socket | None = None
        self._outputs = {"output 1": 1, "output 2": 2}
        self._relay = Relay(wire, self._connect, first=True)

    def serve(self, listeners: Mapping[str, socket.socket]) -> int:
        """Relay the clients of the lab's sockets to the UML kernel until the lab stops."""
        self._is_lab = True
        names = {"docker": self._paths.docker_socket.name, "lab": self._paths.lab_socket.name}
        self.share_sockets({names[key]: listener for key, listener in listeners.items()})
        self.run_until_exit()
        if self._code != 0 and not self._was_signalled:
            raise SystemFailure(
                f"the daemon failed in the lab's own kernel: {_log_tail(self._paths)}",
                hint=f"see {_log(self._paths)} and {self._paths.daemon_log}",
            )
        return 0

    def share_sockets(
        self, listeners: Mapping[str, socket.socket], host_sockets: Sequence[Path] = ()
    ) -> None:
        """Relay clients to the kernel's sockets of these names; let it reach `host_sockets`."""
        for name, listener in listeners.items():
            accept(self._relay, listener, f"unix {name}")
        self._host_sockets = {f"unix {path.name}": path for path in host_sockets}

    def finish(self, *, stream: socket.socket | None = None, errors: int = 2) -> int:
        """Relay until the command exits, and return its exit code. The first signal is forwarded.

        `stream` is the stdin and stdout of a command started with a stream; `errors` is the
        descriptor for its stderr. Raises SystemFailure if the kernel exits before the command.
        """
        self._forwards_signal = True
        self._stream = stream
        self._outputs["output 2"] = errors
        self.run_until_exit()
        if self._code is None:
            raise SystemFailure(
                f"the kernel ended before its command: {_log_tail(self._paths)}",
                hint=f"its full output is in {_log(self._paths)}",
            )
        return self._code

    def _on_signal(self) -> None:
        if self._forwards_signal:
            self._forwards_signal = False
            self._relay.dial("terminate").close()
        else:
            self._was_signalled = True
            self._relay.stop()

    def run_until_exit(self) -> int:
        """Relay until the workload ends, and return its exit code.

        Raises SystemFailure if the kernel exits unexpectedly.
        """
        self._relay.watch_signals((signal.SIGTERM, signal.SIGINT), self._on_signal)
        console = Console(self._paths.run / kernel.NAME / "mconsole")
        MemoryBalloon(console, self._process.pid, self._relay.after)
        Watchdog(console, self._kill_unresponsive, self._relay.after)
        HostStatusReporter(self._relay, self._paths.home)
        self._relay.watch(pidfd_open(self._process.pid), self._relay.stop)
        self._relay.run()
        self._relay.close()  # this makes the UML kernel shut down
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(_SHUTDOWN_TIMEOUT_S)
        if code := kill(self._process):
            raise SystemFailure(
                f"the lab's own kernel ended (status {code}): {_log_tail(self._paths)}",
                hint=f"its full output is in {_log(self._paths)}",
            )
        return self._code or 0

    def _kill_unresponsive(self) -> None:
        kill(self._process)
        with contextlib.suppress(OSError), open(_log(self._paths), "a") as log:
            print(
                "labkit: the kernel stopped responding and was killed; `make kernel` rebuilds it",
                file=log,
            )

    def _connect(self, target: str) -> socket.socket:
        """Open a connection that the UML kernel requests: a command's stream or a host listener.

        A listener lasts while the connection is open; the reply is an errno, or 0 and the port.
        Requests are untrusted: any root process in the UML kernel can send them.
        """
        tokens = target.split(" ")
        if target in self._outputs:
            return self._open_output(self._outputs[target])
        if target in self._host_sockets:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.connect(str(self._host_sockets[target]))
                return connection.dup()
        if target == "stream" and self._stream is not None:
            stream, self._stream = self._stream, None
            return stream
        if tokens[0] == "exit" and tokens[-1].isdecimal():
            self._code = int(tokens[-1][:3])
            self._relay.after(_OUTPUT_DRAIN_S if self._open_outputs else 0, self._relay.stop)
        if self._is_lab and re.fullmatch(r"other-lab (tcp|udp) \d{1,5}", target, re.ASCII):
            return ask_other_labs(self._paths, (tokens[1], int(tokens[2])))
        if tokens[0] != "listen" or not self._is_lab:
            raise OSError(errno.ECONNREFUSED, f"nothing is at {target}")
        ours, theirs = socket.socketpair()
        try:
            listener = open_listener(self._relay, self._paths.run, tokens[1:])
        except OSError as error:
            ours.sendall(f"{error.errno or errno.EINVAL} 0".encode())
            ours.close()
            return theirs

        def close_listener() -> None:
            self._relay.unwatch(ours.fileno())
            ours.close()
            listener.close()

        ours.sendall(f"0 {listener.port}".encode())
        self._relay.watch(ours.fileno(), close_listener)
        return theirs

    def _open_output(self, descriptor: int) -> socket.socket:
        """Return a socket that copies a command's output to the host's `descriptor`."""
        ours, theirs = socket.socketpair()

        def copy() -> None:
            data = ours.recv(_CHUNK_BYTES)
            if data:
                # The command continues when its reader is gone, as with `| head`.
                with contextlib.suppress(OSError), open(descriptor, "wb", closefd=False) as file:
                    file.write(data)
            else:
                self._relay.unwatch(ours.fileno())
                ours.close()
                self._open_outputs -= 1
                if self._code is not None and not self._open_outputs:
                    self._relay.stop()

        self._open_outputs += 1
        self._relay.watch(ours.fileno(), copy)
        return theirs


def _log(paths: LabPaths) -> Path:
    return paths.home / "kernel.log"


def _log_tail(paths: LabPaths) -> str:
    with contextlib.suppress(OSError):
        return _log(paths).read_bytes()[-_TAIL_BYTES:].decode(errors="replace").strip()
    return ""


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, 0o600)


def _missing_features(
    memory_directory: str, *, has_outbound: bool
) -> Iterator[kernel_selection.Missing]:
    if not has_outbound:
        yield (
            "the kernel's way out",
            "slirp4netns 1.2 or newer is missing, or does not start",
            "registries and other external hosts are unreachable",
            "as root: apt-get install slirp4netns",
        )
    if memory_directory and not is_in_memory(memory_directory):
        yield (
            "the kernel's memory",
            f"a file on the disk of {memory_directory}",
            "the memory of containers, including secrets, may be written to that disk",
            "set TMPDIR to a tmpfs, or build a kernel that needs none: make kernel",
        )


def _boot_config(
    paths: LabPaths, work: Mapping[str, object], variables: Mapping[str, str]
) -> Mapping[str, object]:
    lab_variables = {
        "LABKIT_HOME": str(paths.home),
        "LABKIT_RUN": str(paths.run),
        **variables,
        kernel_selection.MACHINE_PID: str(os.getpid()),
    }
    # Do not start another UML kernel from within this one.
    environment = {name: value for name, value in os.environ.items() if name != "LABKIT_KERNEL"}
    return {
        "environment": {**environment, **lab_variables},
        "home": str(paths.home),
        "run": str(paths.run),
        "hostname": socket.gethostname(),
        **work,
    }


def start(
    paths: LabPaths,
    work: Mapping[str, object],
    reason: str,
    *,
    read_only: bool = False,
    missing: Sequence[kernel_selection.Missing] = (),
) -> Guest:
    """Start the UML kernel and wait until its PID 1 runs.

    `work` describes the workload: labkitd with `arguments`, or a `command`. `reason` is why the
    kernel is used and `missing` lists missing features, both for `labkit status`. With `read_only`,
    only the lab's directories are writable. Raises Unsupported if the host cannot run the kernel,
    SystemFailure if it exits during boot.
    """
    program = kernel.find_kernel()
    is_packaged = program.name == "linux.uml"
    if is_packaged and "arguments" in work and not find_system_program("modprobe"):
        raise Unsupported(
            "Debian's User-Mode Linux cannot load its modules: kmod is not installed",
            hint=installation_advice(),
        )
    candidates = [os.environ.get("TMPDIR", ""), "/dev/shm", str(paths.run), "/tmp", str(paths.home)]  # noqa: S108 - the file has no name
    directory, mib = kernel.place_memory(program, filter(None, candidates), available_bytes())
    # Each connection uses a descriptor of this process, each open host file one of the kernel's.
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    with contextlib.ExitStack() as cleanup:
        disk = cleanup.enter_context(_open_disk(paths.home / DISK))
        if is_packaged and directory:
            program = cleanup.enter_context(kernel.with_core_id(program, directory))
        memory = memfd_create("labkit-wire")
        cleanup.callback(os.close, memory)
        os.ftruncate(memory, MEMORY_BYTES)
        shared = mmap.mmap(memory, MEMORY_BYTES)
        routes = [route for route in machine_routes() if not route.is_global]
        subnet = userspace_subnet(routes)
        has_outbound = slirp.start(paths.run / _NETWORK_SOCKET, subnet)
        missing_json = json.dumps(
            [*missing, *_missing_features(directory, has_outbound=has_outbound)]
        )
        boot_config = _boot_config(
            paths, work, {kernel_selection.INSIDE: reason, kernel_selection.MISSING: missing_json}
        )
        network = {"subnet": str(subnet), "routes": list(map(str, routes))}
        write_boot_config(shared, json.dumps({**boot_config, **network}).encode())
        ours, theirs = socket.socketpair()
        ours.setblocking(False)
        devices = [slirp.device(_NETWORK_SOCKET)] if has_outbound else []
        # Pass no user path: the kernel would cut it at a comma, a colon or a space.
        argv = kernel.command(
            program.absolute(),
            disk=Path(f"/proc/self/fd/{disk}"),
            memory=memory,
            bell=theirs.fileno(),
            mib=mib,
            run=Path(),
            devices=devices if directory else [*devices, kernel.MEMFD],
            read_only=read_only or os.geteuid() == 0,
        )
        shutil.rmtree(paths.run / kernel.NAME, ignore_errors=True)  # left by a killed kernel
        with theirs, open(_log(paths), "wb", opener=_open_private) as output:
            process = spawn(
                argv,
                folder=paths.run,
                environment=kernel.environment(os.path.abspath(directory or paths.run)),
                output=output,
                descriptors=(disk, memory, theirs.fileno()),
            )
        _wait_for_boot(paths, process, ours)
    return Guest(paths, process, RingTransport(shared, ours.detach(), inner=False))


def _require_free_space(disk: Path) -> None:
    if shutil.disk_usage(disk.parent).free < _MIN_FREE_BYTES:
        raise SystemFailure(
            f"cannot start the lab's own kernel: no space left for {disk}",
            hint="free some space on that disk; the lab never uses its last 256 MB",
        )


@contextlib.contextmanager
def _open_disk(path: Path) -> Iterator[int]:
    """Yield a descriptor of the disk; a newly created disk is deleted if the kernel fails
    to start.
    """
    _require_free_space(path)
    is_new = not path.exists()
    kernel.make_disk(path)
    _wait_for_disk_lock(path)
    descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
    try:
        yield descriptor
    except LabkitError:
        if is_new:
            path.unlink()
        raise
    finally:
        os.close(descriptor)


def _wait_for_boot(
    paths: LabPaths, process: subprocess.Popen[bytes], serial: socket.socket
) -> None:
    """Wait for the kernel's first wake-up byte. A kernel that may not use ptrace exits
    before it.
    """
    pidfd = pidfd_open(process.pid)
    ready = select.select([serial.fileno(), pidfd], [], [], _BOOT_S)[0]
    os.close(pidfd)
    if serial.fileno() in ready and serial.recv(1, socket.MSG_PEEK):  # empty means disconnected
        return
    kill(process)
    serial.close()
    output = _log_tail(paths)
    hint = f"{_log(paths)} has all of its messages"
    if not output or _PTRACE_REFUSED.search(output):
        hint = "it needs ptrace: in a container, use Docker's default profile or --privileged"
    raise SystemFailure(f"the lab's own kernel does not start: {output or 'no output'}", hint=hint)


def _wait_for_disk_lock(disk: Path) -> None:
    """Wait until the disk is unlocked; the kernel of a killed daemon locks it until it exits."""
    deadline = time.monotonic() + _SHUTDOWN_TIMEOUT_S
    with open(disk, "r+b") as file:
        while True:
            try:
                # The kernel takes a POSIX lock, which `lock_file` would not see.
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            except OSError:
                if time.monotonic() > deadline:
                    raise SystemFailure(
                        f"another kernel uses {disk}",
                        hint="if a lab was just killed, wait and try again",
                    ) from None
            time.sleep(0.02)


def become_guest(
    paths: LabPaths, options: Options, machine: Machine | None, asked: str = "it was asked for"
) -> tuple[Machine | None, Guest | None]:
    """Start a UML kernel because `machine` allows no containers or, if it is None, for `asked`.

    If a kernel was not requested and cannot be started, `machine` is returned with the reason added
    to its findings.
    """
    work = {"arguments": [f"--log-level={options.log_level}", f"--mode={options.mode}"]}
    if options.repair:
        work["arguments"].append("--repair")
    if machine is None:
        guest = start(paths, work, asked, missing=initial_disk.fill(paths))
        with contextlib.suppress(OSError):
            (paths.home / ASKED).touch()
        return None, guest
    failed_check = next((finding for finding in machine.probe.reasons if not finding.ok), None)
    reason = (
        f"{failed_check.name}: {failed_check.found}"
        if failed_check
        else "the machine's kernel allows none"
    )
    if (disk := paths.home / DISK).exists():
        # Fail: a full disk is temporary, but a hollow lab would stay and look empty.
        _require_free_space(disk)
    try:
        return machine, start(paths, work, reason, missing=initial_disk.fill(paths))
    except LabkitError as error:
        from labkit.host.isolation.findings import OWN_KERNEL_FIX, Finding

        meaning = "so nothing runs here"
        missing = Finding("kernel of its own", False, error.message, meaning, error.hint or "")
        reasons = [
            replace(finding, fix="") if finding.fix == OWN_KERNEL_FIX else finding
            for finding in machine.probe.reasons
        ]
        probe = replace(machine.probe, reasons=(*reasons, missing))
        return replace(machine, probe=probe), None
