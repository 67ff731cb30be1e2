"""A package index that runs outside the sandboxes, and serves those that may download packages."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import threading
from pathlib import Path

from labkit.lessons.checks.exercise import Exercise

PACKAGES_NEED = "packages"
"""The entry of `needs` in exercise.toml that lets a submission install any public package."""
INDEX_SOCKET = "packages.sock"


def uses_index(exercise: Exercise, *, prepare_images: bool) -> bool:
    """Return whether a lab of the exercise may download packages."""
    return PACKAGES_NEED in exercise.needs or (prepare_images and bool(exercise.packages))


class OuterIndex:
    """An index with the user's package cache and sources. It starts on first use."""

    def __init__(self, private_directory: Path) -> None:
        self._path = private_directory / INDEX_SOCKET
        self._process: subprocess.Popen[bytes] | None = None
        self._lock = threading.Lock()

    def socket_path(self) -> Path:
        """Return the socket to bind into a sandbox. Raises OSError."""
        with self._lock:
            if self._process is None:
                self._process = self._start()
        return self._path

    def _start(self) -> subprocess.Popen[bytes]:
        with socket.socket(socket.AF_UNIX) as listener:
            directory = os.open(self._path.parent, os.O_PATH)
            try:
                # TMPDIR may be too long for the address of a socket.
                listener.bind(f"/proc/self/fd/{directory}/{self._path.name}")
            finally:
                os.close(directory)
            self._path.chmod(0o666)  # a sandbox has other user IDs
            listener.listen()
            return subprocess.Popen(
                [sys.executable, "-P", "-m", "labkit.daemon.api.packages", str(listener.fileno())],
                stdin=subprocess.PIPE,
                stderr=subprocess.DEVNULL,  # the package manager is told of each failure
                pass_fds=[listener.fileno()],
                start_new_session=True,
            )

    def close(self) -> None:
        if self._process is not None:
            with self._process:
                self._process.terminate()
