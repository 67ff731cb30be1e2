"""Connections to an `ssh://` engine, which run `docker system dial-stdio` on the remote host."""

from __future__ import annotations

import contextlib
import os
import shlex
import socket
import subprocess
import tempfile
import threading
from typing import IO
from urllib.parse import unquote, urlsplit

from labkit.base.errors import InvalidParameter
from labkit.base.output.sanitize import for_terminal
from labkit.client.errors import ConnectFailed
from labkit.client.tls_tunnel import CAN_DETECT_CLOSE, wait_for_close

_STDERR_MAX = 2000


def ssh_command(address: str) -> list[str]:
    """Return the command for `ssh://[USER@]HOST[:PORT][/SOCKET]`. Raises InvalidParameter."""
    url = urlsplit("")
    try:
        url = urlsplit(address)
        is_valid = bool(url.hostname) and url.port != 0 and not (url.query or url.fragment)
    except ValueError:
        is_valid = False
    if not is_valid or url.password is not None:
        raise InvalidParameter(  # the address is not quoted, because it may hold a password
            "unable to parse docker host: expected ssh://[USER@]HOST[:PORT][/SOCKET]",
            hint="passwords are not supported: use a key or ssh-agent",
        )
    options = ["-T", "-o", "ConnectTimeout=30"]
    if not os.isatty(0):  # ssh would prompt on the terminal of the Jupyter server
        options += ["-o", "BatchMode=yes"]
    options += ["-l", unquote(url.username)] if url.username else []
    options += ["-p", str(url.port)] if url.port else []
    remote_socket = ["--host", f"unix://{unquote(url.path)}"] if url.path.strip("/") else []
    # Unlike `hostname`, this keeps the case of an alias in ssh_config.
    host = url.netloc.rpartition("@")[2]
    host = host[1:].partition("]")[0] if host.startswith("[") else host.partition(":")[0]
    remote = shlex.join(["docker", *remote_socket, "system", "dial-stdio"])
    return ["ssh", *options, "--", host, remote]


class SshDialer:
    """A source of sockets to one engine, each served by its own ssh process."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._command = ssh_command(address)
        self.last_error = ""
        """What the last ssh process that failed wrote to stderr."""

    def connect(self, timeout_s: float | None) -> socket.socket:
        """Start ssh and return the socket of its stdin and stdout. Raises ConnectFailed."""
        near, far = socket.socketpair()
        stderr = tempfile.TemporaryFile()  # noqa: SIM115 - closed when the process exits
        try:
            # In a terminal ssh may prompt; elsewhere a cell's interrupt must not end it.
            process = subprocess.Popen(
                self._command,
                stdin=far.fileno(),
                stdout=far.fileno(),
                stderr=stderr,
                start_new_session=not os.isatty(0),
            )
        except OSError as error:
            for resource in (near, far, stderr):
                resource.close()
            raise ConnectFailed(
                f"error during connect: cannot run ssh for {self._address}: {error.strerror}",
                hint="install the OpenSSH client",
            ) from None
        threading.Thread(
            target=self._supervise, args=(process, far, stderr), name="labkit-ssh", daemon=True
        ).start()
        near.settimeout(timeout_s)
        return near

    def _supervise(
        self, process: subprocess.Popen[bytes], far: socket.socket, stderr: IO[bytes]
    ) -> None:
        """Record why ssh exited before the caller sees the end of the stream."""

        def terminate_when_closed() -> None:
            wait_for_close(far)
            process.terminate()

        terminator = threading.Thread(target=terminate_when_closed, daemon=True)
        with far, stderr:
            if CAN_DETECT_CLOSE:
                terminator.start()
            if process.wait() > 0:
                stderr.seek(0)
                output = stderr.read(_STDERR_MAX).decode(errors="replace")
                self.last_error = for_terminal(" ".join(output.split()))
            with contextlib.suppress(OSError):
                far.shutdown(socket.SHUT_RDWR)
            if terminator.is_alive():
                terminator.join()
