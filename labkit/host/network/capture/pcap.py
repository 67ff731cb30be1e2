"""A writer of pcap files with nanosecond timestamps, for tcpdump and Wireshark. No I/O.

The format: https://www.ietf.org/archive/id/draft-ietf-opsawg-pcap-05.html
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator

ETHERNET = 1
_MAGIC_NANOSECONDS = 0xA1B23C4D
SNAP_BYTES = 65535


def write_pcap(
    packets: Iterable[tuple[int, int, bytes]], *, link_type: int = ETHERNET
) -> Iterator[bytes]:
    """Yield a pcap file in chunks. Each packet is (Unix nanoseconds, wire length, data)."""
    # Version 2.4 and two reserved fields. Readers detect the byte order from the magic number.
    yield struct.pack("=IHHiIII", _MAGIC_NANOSECONDS, 2, 4, 0, 0, SNAP_BYTES, link_type)
    for at_ns, length, data in packets:
        seconds, fraction = divmod(at_ns, 1_000_000_000)
        yield struct.pack("=IIII", seconds, fraction, len(data), length) + data
