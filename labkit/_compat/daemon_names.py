"""Released names of `labkit.daemon` that labkit itself no longer uses."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable

from labkit.daemon.labkitd.early_ping import EarlyPing
from labkit.daemon.uml.kernel import _MIN_MIB, _desired_mib, _executable_directories

EMPTY_TYPE = "application/vnd.oci.empty.v1+json"


def memory_directory(choices: Iterable[str]) -> str:
    """Return the first directory that can hold the kernel's memory, ignoring free space.

    `find_memory` checks the free space too. Raises Unsupported if there is no such directory.
    """
    return next(_executable_directories(choices))


def memory_mib(available_bytes: int) -> int:
    """Return the kernel's share of the available memory in MiB, regardless of where it is
    stored.
    """
    return max(_MIN_MIB, _desired_mib(available_bytes))


def forward_to(self: EarlyPing, receiver: Callable[[socket.socket, socket.socket], object]) -> None:
    """Pass held and future connections to `receiver(listener, connection)`, from any thread."""
    with self._lock:
        self._receiver = receiver
        while self._deferred:
            receiver(*self._deferred.pop(0))
