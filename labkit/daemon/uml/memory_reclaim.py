"""Memory ballooning: returning the UML kernel's free pages to the host.

The kernel's memory is a file that grows with each page used and never shrinks by itself. labkit's
kernel punches out all free pages when its management console receives `config mem=trim`. Other
kernels punch out the pages that they unplug (`config mem=-SIZE`), so their free pages are
periodically unplugged and plugged in again. Such a kernel gives up the pages of earlier rounds
first, which frees nothing on the host, so a round goes on until the file has shrunk.
"""

from __future__ import annotations

import contextlib
import os
import socket
import struct
from collections.abc import Callable
from pathlib import Path

# The management console's protocol: arch/um/drivers/mconsole.h in the kernel's source.
_MAGIC, _VERSION, _DATA_BYTES = 0xCAFEBABE, 2, 512
_REQUEST = struct.Struct(f"=III{_DATA_BYTES}s")
_REPLY = struct.Struct("=III")
_TIMEOUT_S = 5.0
_INTERVAL_S = 20.0
_STEP_MIB = 32
"""The amount unplugged per request, which blocks the kernel for about ten milliseconds."""
_MIN_RECLAIM_MIB = 32
_RESERVE_MIB = 64
"""The free memory that always stays available to containers."""
_START_MIB = 192
"""The spare memory at which a round starts. A round may go through all free memory, and leaves the
reserve, the kernel's code and its page metadata in the file.
"""


class Console:
    """A client of UML's management console (mconsole), a socket in the kernel's directory."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def request(self, request: str) -> str:
        """Send a request and return the reply. Raises OSError on a timeout or an error reply."""
        data = request.encode()
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
            sock.settimeout(_TIMEOUT_S)
            sock.bind("")  # autobind, to get an address for the reply
            sock.connect(os.fspath(self._path))
            sock.send(_REQUEST.pack(_MAGIC, _VERSION, len(data), data))
            chunks, more, error = [], 1, 0
            while more:
                reply = sock.recv(_REPLY.size + _DATA_BYTES)
                error, more, length = _REPLY.unpack_from(reply)
                chunks.append(reply[_REPLY.size : _REPLY.size + length].rstrip(b"\0"))
        response = b"".join(chunks).decode(errors="replace")
        if error:
            raise OSError(f"the kernel refuses {request}: {response}")
        return response


def _parse_meminfo(meminfo: str) -> dict[str, int]:
    """Return the fields of /proc/meminfo, in KiB."""
    lines = (line.partition(":") for line in meminfo.splitlines())
    return {name: int(rest.split()[0]) for name, _, rest in lines if rest.strip()}


def spare_mib(meminfo: str, held_bytes: int) -> int:
    """Return the reclaimable MiB, given the kernel's /proc/meminfo and its memory use on
    the host.
    """
    kib = _parse_meminfo(meminfo)
    free = kib["MemFree"] >> 10
    spare = (held_bytes >> 20) - (kib["MemTotal"] >> 10) + free
    return max(0, min(spare, free - _RESERVE_MIB)) if spare >= _MIN_RECLAIM_MIB else 0


class MemoryBalloon:
    """A memory balloon that returns a UML kernel's free pages to the host; `after`
    schedules calls.
    """

    def __init__(
        self, console: Console, process: int, after: Callable[[float, Callable[[], None]], None]
    ) -> None:
        self._console = console
        self._process = process
        self._after = after
        self._unplugged_mib = 0
        """The memory that was unplugged and not yet plugged in again."""
        after(_INTERVAL_S, self._reclaim)

    def _allocated_bytes(self) -> int:
        """Return the allocated size of the kernel's memory file, its largest open deleted file."""
        fd_directory = Path(f"/proc/{self._process}/fd")
        deleted_files = (path for path in fd_directory.iterdir() if "deleted" in os.readlink(path))
        # st_blocks counts 512-byte units whatever the file system's block size (stat(2)).
        return max((path.stat().st_blocks * 512 for path in deleted_files), default=0)

    def _trim(self) -> bool:
        """Ask the kernel to release its free pages, and return whether it supports that."""
        try:
            self._console.request("config mem=trim")
        # A timeout is an OSError too, but does not show that the request is unsupported.
        except TimeoutError:
            raise
        except OSError:
            return False
        return True

    def _measure(self) -> tuple[int, int]:
        """Return the spare MiB, and the MiB that would be free if none were unplugged."""
        meminfo = self._console.request("proc meminfo")
        # The kernel counts unplugged memory as used, although the host does not hold it.
        held_bytes = self._allocated_bytes() + (self._unplugged_mib << 20)
        free = (_parse_meminfo(meminfo)["MemFree"] >> 10) + self._unplugged_mib
        return spare_mib(meminfo, held_bytes), free

    def _reclaim(self) -> None:
        # The kernel may not respond, or a file may be closed meanwhile.
        with contextlib.suppress(OSError, ValueError, KeyError):
            if not self._trim():
                spare, free = self._measure()
                if spare >= _START_MIB:
                    self._unplug(free)
                    return
        self._end_round()

    def _unplug(self, free_at_start: int) -> None:
        """Unplug one step of memory and schedule the next, or end the round."""
        with contextlib.suppress(OSError, ValueError, KeyError):
            spare, free = self._measure()
            # A container that is allocating could use up the reserve and be killed.
            is_allocating = free < free_at_start - _STEP_MIB
            if spare >= _STEP_MIB and not is_allocating:
                self._console.request(f"config mem=-{_STEP_MIB}M")
                self._unplugged_mib += _STEP_MIB
                self._after(0, lambda: self._unplug(free_at_start))
                return
        self._end_round()

    def _end_round(self) -> None:
        """Plug all memory in again, now unallocated, and schedule the next round."""
        if self._unplugged_mib:
            with contextlib.suppress(OSError):  # the next round tries again
                self._console.request(f"config mem=+{self._unplugged_mib}M")
                self._unplugged_mib = 0
        self._after(_INTERVAL_S, self._reclaim)
