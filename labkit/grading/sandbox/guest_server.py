"""The sandboxes' side of `guest_lab.py`: a process in User-Mode Linux that runs one lab at a time.

Its stdin is a connection to the grader. Requests are pickled, but replies are JSON, so that a
submission that takes over this kernel cannot run code in the grader.
"""

from __future__ import annotations

import json
import os
import sys
from contextlib import closing, suppress
from dataclasses import asdict
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.shared_packages import shared_package_directory
from labkit.base.linux.syscalls import MS_BIND, mount
from labkit.client.selection import Selection
from labkit.grading.sandbox.interface import SandboxState
from labkit.grading.sandbox.lab import Lab, LabFactory
from labkit.grading.sandbox.launcher import Zygote
from labkit.grading.sandbox.outer_index import INDEX_SOCKET
from labkit.lessons.checks.state.errors import Missing


class _Server:
    """A server whose public methods are the requests."""

    _lab: Lab

    def __init__(self, connection: Connection, factory: LabFactory, paths: LabPaths) -> None:
        self._connection = connection
        self._factory = factory
        self._paths = paths

    def serve(self) -> None:
        """Answer requests until the grader says that a suspended cell may resume."""
        while True:
            name, arguments = self._connection.recv()
            if name == "resume":
                return
            try:
                reply = {"value": getattr(self, name)(**arguments)}
            except Missing as error:
                reply = {"missing": [error.expected, error.found, error.look]}
            except (LabkitError, OSError) as error:
                reply = {"error": str(error)}
            self._connection.send_bytes(json.dumps(reply).encode())

    def describe(self) -> list[str]:
        return sorted(self._factory.controllers)

    def open(self, **arguments: Any) -> str:
        # While it waits for a reply, the grader sends nothing but the end of the connection.
        self._lab = self._factory.open(**arguments, cancelled=self._connection.poll)
        return str(self._lab.directory)

    def wait_ready(self, timeout_s: float) -> None:
        """Wait for the lab's sockets, and link them to where the grader's connections arrive."""
        self._lab.wait_ready(timeout_s)
        links = self._paths.docker_socket, self._paths.lab_socket
        for link, path in zip(links, self._lab.sockets, strict=False):
            link.unlink(missing_ok=True)
            link.symlink_to(path.replace("/self/", f"/{os.getpid()}/"))

    def run(self, source: str, timeout_s: float | None) -> dict[str, Any]:
        def on_check() -> None:
            self._connection.send_bytes(b'{"check": true}')
            self.serve()

        return asdict(self._lab.session.run(source, timeout_s, on_check))

    def trips(self) -> list[tuple[str, str]]:
        return self._lab.session.trips

    def decide(self, request: dict[str, Any], timeout_s: float) -> dict[str, Any]:
        return self._lab.session.decide(request, timeout_s)

    def answers(self) -> dict[str, Any]:
        return self._lab.answers()

    def state(self) -> SandboxState:
        return self._lab.state()

    def shut_down(self, timeout_s: float) -> None:
        self._lab.shut_down(timeout_s)
        os.sync()  # the images must survive a later crash of this kernel

    def close(self) -> list[str]:
        return self._lab.close()


def main(host_store: Path) -> None:
    """Serve until the grader disconnects. `host_store` has the packages that labs may install."""
    connection = Connection(os.dup(sys.stdin.fileno()))
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # stdout is the connection too
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    images = paths.home / "grading" / "images"
    packages = shared_package_directory(images)
    packages.mkdir(parents=True, exist_ok=True)
    mount(str(shared_package_directory(host_store)), str(packages), flags=MS_BIND)
    with (
        Zygote() as zygote,
        closing(
            LabFactory(zygote, Selection(paths), images=images, index=paths.run / INDEX_SOCKET)
        ) as factory,
        suppress(EOFError, ConnectionError),
    ):
        factory.warm_up()
        _Server(connection, factory, paths).serve()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
