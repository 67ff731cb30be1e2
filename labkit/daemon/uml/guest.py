"""A running UML kernel, seen from the host: the relay of its clients, streams and requests."""

from __future__ import annotations

import contextlib
import errno
import re
import signal
import socket
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import pidfd_open
from labkit.daemon.uml import kernel
from labkit.daemon.uml.host_sync import HostStatusReporter
from labkit.daemon.uml.listeners import accept, ask_other_labs, open_listener
from labkit.daemon.uml.memory_reclaim import Console, MemoryBalloon
from labkit.daemon.uml.process import kill
from labkit.daemon.uml.relay import Relay
from labkit.daemon.uml.ring_buffer import RingTransport
from labkit.daemon.uml.watchdog import Watchdog

SHUTDOWN_TIMEOUT_S = 15.0
_OUTPUT_DRAIN_S = 5.0
_TAIL_BYTES = 2000
_CHUNK_BYTES = 1 << 16
_PORT = re.compile(r"[0-9]{1,5}")


class Guest:
    """A UML kernel that runs a lab (`serve`) or one command (`finish`)."""

    def __init__(
        self, paths: LabPaths, process: subprocess.Popen[bytes], wire: RingTransport
    ) -> None:
        self._paths = paths
        self._process = process
        self._exit_code: int | None = None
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
        if self._exit_code != 0 and not self._was_signalled:
            raise SystemFailure(
                f"the daemon failed in the lab's own kernel: {log_tail(self._paths)}",
                hint=f"see {kernel_log(self._paths)} and {self._paths.daemon_log}",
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
        if self._exit_code is None:
            raise SystemFailure(
                f"the kernel ended before its command: {log_tail(self._paths)}",
                hint=f"its full output is in {kernel_log(self._paths)}",
            )
        return self._exit_code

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
            self._process.wait(SHUTDOWN_TIMEOUT_S)
        if code := kill(self._process):
            raise SystemFailure(
                f"the lab's own kernel ended (status {code}): {log_tail(self._paths)}",
                hint=f"its full output is in {kernel_log(self._paths)}",
            )
        return self._exit_code or 0

    def _kill_unresponsive(self) -> None:
        kill(self._process)
        with contextlib.suppress(OSError), open(kernel_log(self._paths), "a") as log:
            print(
                "labkit: the kernel stopped responding and was killed; `make kernel` rebuilds it",
                file=log,
            )

    def _connect(self, target: str) -> socket.socket:
        """Open a connection that the UML kernel requests. Raises OSError.

        Requests are untrusted: any root process in the UML kernel can send them.
        """
        if target in self._outputs:
            return self._open_output(self._outputs[target])
        if target in self._host_sockets:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.connect(str(self._host_sockets[target]))
                return connection.dup()
        match target.split(" "):
            case ["stream"] if self._stream is not None:
                stream, self._stream = self._stream, None
                return stream
            case ["exit", *_, code] if code.isdecimal():  # a message, which gets no connection
                self._exit_code = int(code[:3])
                self._relay.after(_OUTPUT_DRAIN_S if self._open_outputs else 0, self._relay.stop)
            case ["other-lab", "tcp" | "udp" as protocol, port] if self._is_lab and _PORT.fullmatch(
                port
            ):
                return ask_other_labs(self._paths, (protocol, int(port)))
            case ["listen", *address] if self._is_lab:
                return self._listen(address)
        raise OSError(errno.ECONNREFUSED, f"nothing is at {target}")

    def _listen(self, address: list[str]) -> socket.socket:
        """Listen on the host for as long as the returned connection is open.

        The reply on it is an errno, or 0 and the port.
        """
        ours, theirs = socket.socketpair()
        try:
            listener = open_listener(self._relay, self._paths.run, address)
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
                if self._exit_code is not None and not self._open_outputs:
                    self._relay.stop()

        self._open_outputs += 1
        self._relay.watch(ours.fileno(), copy)
        return theirs


def kernel_log(paths: LabPaths) -> Path:
    return paths.home / "kernel.log"


def log_tail(paths: LabPaths) -> str:
    with contextlib.suppress(OSError):
        return kernel_log(paths).read_bytes()[-_TAIL_BYTES:].decode(errors="replace").strip()
    return ""
