"""The transport between the host and the UML kernel: two ring buffers in shared memory.

UML's serial lines are read byte by byte, at a few megabytes per second. But UML can map a host file
as device memory (`iomem=`). So data passes through one ring per direction in that memory, and a
byte on the serial line wakes the peer.

The first page holds each ring's write and read positions as monotonic counters, each with a single
writer. x86 preserves store order, so a counter never runs ahead of its data.
"""

from __future__ import annotations

import contextlib
import mmap
import os

RING_BYTES = 1 << 21
_PAGE = 4096
MEMORY_BYTES = _PAGE + 2 * RING_BYTES
_BOOT_CONFIG_OFFSET = _PAGE + RING_BYTES
_WAKEUP_BYTES = RING_BYTES // 4
"""The number of bytes read before waking the writer, which may be waiting for space."""
_WRITTEN, _READ = 0, 8
"""The counters' offsets in 8-byte words, on separate cache lines."""


class RingTransport:
    """One end of the ring buffer pair. `bell` is the non-blocking serial line; `inner` is the UML
    side.
    """

    def __init__(self, memory: mmap.mmap, bell: int, *, inner: bool) -> None:
        self._memory = memoryview(memory)
        self.bell = bell
        counters = self._memory[:_PAGE].cast("Q")
        inward, outward = counters[:16], counters[16:32]
        self._out, self._in = (outward, inward) if inner else (inward, outward)
        rings = [self._memory[_PAGE + n * RING_BYTES :][:RING_BYTES] for n in (0, 1)]
        self._out_ring, self._in_ring = rings[::-1] if inner else rings
        self._unannounced = 0

    def room(self) -> int:
        """Return how many bytes can be sent now."""
        return RING_BYTES - (self._out[_WRITTEN] - self._out[_READ])

    def send(self, *pieces: bytes | bytearray | memoryview) -> None:
        """Write all the pieces to the ring, which must have room for them."""
        written = self._out[_WRITTEN]
        for piece in pieces:
            data = memoryview(piece)
            while data:
                offset = written % RING_BYTES
                chunk = data[: RING_BYTES - offset]
                self._out_ring[offset : offset + len(chunk)] = chunk
                written += len(chunk)
                data = data[len(chunk) :]
        assert written - self._out[_READ] <= RING_BYTES, "more was sent than there was room for"
        # Advance the counter only after the data: the peer may read at any moment.
        self._out[_WRITTEN] = written
        self.wake_peer()

    def peek(self) -> memoryview:
        """Return a view of the unread bytes, up to the end of the ring. `consume` releases them."""
        read = self._in[_READ]
        offset = read % RING_BYTES
        return self._in_ring[offset : min(offset + self._in[_WRITTEN] - read, RING_BYTES)]

    def consume(self, count: int) -> None:
        """Release `count` bytes returned by `peek`."""
        self._in[_READ] += count
        self._unannounced += count
        if self._unannounced >= _WAKEUP_BYTES:
            self._unannounced = 0
            self.wake_peer()

    def wake_peer(self) -> None:
        """Wake the peer. If the serial line is full, the peer has already been woken."""
        # `drain_wakeups` reports a disconnect.
        with contextlib.suppress(BlockingIOError, ConnectionError):
            os.write(self.bell, b"!")

    def drain_wakeups(self) -> bool:
        """Drain the wake-up bytes from the serial line; return False if the peer has
        disconnected.
        """
        try:
            return bool(os.read(self.bell, _PAGE))
        except BlockingIOError:
            return True
        except OSError:
            return False


def write_boot_config(memory: mmap.mmap, letter: bytes) -> None:
    """Write the UML kernel's boot configuration into the outbound ring, before that ring
    is used.
    """
    memory[_BOOT_CONFIG_OFFSET : _BOOT_CONFIG_OFFSET + 8 + len(letter)] = (
        len(letter).to_bytes(8, "little") + letter
    )


def read_boot_config(memory: mmap.mmap) -> bytes:
    """Read the boot configuration. Must be called before anything is sent to the host."""
    count = int.from_bytes(memory[_BOOT_CONFIG_OFFSET : _BOOT_CONFIG_OFFSET + 8], "little")
    return memory[_BOOT_CONFIG_OFFSET + 8 : _BOOT_CONFIG_OFFSET + 8 + count]
