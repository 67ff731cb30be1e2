"""DNS message encoding and decoding (RFC 1035; RFC 6891 for response sizes). No I/O.

The capture view must decode arbitrary traffic without failing, so it needs its own decoder; the
resolver's three kinds of response add only forty lines. A response takes 0.007 ms here and 0.15 ms
with dnspython, which would add 6 MB (tests/bench/bench_network.py, part `libraries`). The tests
compare against dnspython.
"""

from __future__ import annotations

import ipaddress
import struct
from collections.abc import Sequence
from dataclasses import dataclass, field

A, NS, CNAME, SOA, PTR, MX, TXT, AAAA, SRV, OPT, ANY = 1, 2, 5, 6, 12, 15, 16, 28, 33, 41, 255
TYPES = {
    A: "A", NS: "NS", CNAME: "CNAME", SOA: "SOA", PTR: "PTR", MX: "MX", TXT: "TXT",
    AAAA: "AAAA", SRV: "SRV", OPT: "OPT", ANY: "ANY", 64: "SVCB", 65: "HTTPS",
}  # fmt: skip
NOERROR, FORMERR, SERVFAIL, NXDOMAIN, NOTIMP, REFUSED = range(6)
RCODES = ("NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED")
_HEADER = struct.Struct("!HHHHHH")
_POINTERS_MAX = 64
UDP_BYTES = 512

Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class DnsError(ValueError):
    """The data is not a valid DNS message."""


@dataclass(frozen=True, slots=True)
class Question:
    """A DNS query, with the fields needed to build its response."""

    id: int
    name: str
    """The name in lower case without the trailing dot; empty for the root."""
    kind: int
    cls: int = 1
    is_recursive: bool = True
    wire: bytes = b""
    """The raw question section, which responses repeat byte for byte."""
    udp_bytes: int = UDP_BYTES
    """The largest UDP response that the client accepts."""
    has_edns: bool = False
    opcode: int = 0


@dataclass(frozen=True, slots=True)
class ResourceRecord:
    """A resource record. `text` is its value in presentation format."""

    name: str
    kind: int
    ttl_s: int
    data: bytes
    text: str = ""


@dataclass(frozen=True, slots=True)
class DnsMessage:
    """A decoded DNS message."""

    id: int
    is_response: bool
    rcode: int
    flags: int
    questions: tuple[tuple[str, int], ...]
    answers: tuple[ResourceRecord, ...] = ()
    counts: tuple[int, int, int, int] = field(default=(0, 0, 0, 0))


def _decode_name(data: bytes, offset: int) -> tuple[str, int]:
    """Return a name and the offset after it, following compression pointers (RFC 1035, 4.1.4)."""
    labels: list[str] = []
    end, jumps, total = -1, 0, 0
    while True:
        if offset >= len(data):
            raise DnsError("a name runs past the end")
        size = data[offset]
        if size == 0:
            return ".".join(labels), (offset + 1 if end < 0 else end)
        if size & 0xC0 == 0xC0:
            if offset + 1 >= len(data) or jumps >= _POINTERS_MAX:
                raise DnsError("a name has an invalid compression pointer")
            if end < 0:
                end = offset + 2
            offset = (size & 0x3F) << 8 | data[offset + 1]
            jumps += 1
            continue
        if size & 0xC0 or offset + 1 + size > len(data):
            raise DnsError("a name has an invalid label")
        total += size + 1
        if total > 255:
            raise DnsError("a name is longer than 255 bytes")
        labels.append(data[offset + 1 : offset + 1 + size].decode("ascii", "backslashreplace"))
        offset += size + 1


def _encode_name(name: str) -> bytes:
    encoded = bytearray()
    for label in name.rstrip(".").split("."):
        if label:
            raw = label.encode("idna") if not label.isascii() else label.encode()
            if len(raw) > 63:
                raise DnsError(f"a label of {name} is longer than 63 bytes")
            encoded.append(len(raw))
            encoded += raw
    return bytes(encoded) + b"\0"


def read_question(data: bytes) -> Question:
    """Parse the question of a query. Raises DnsError if there is none."""
    if len(data) < 12:
        raise DnsError("shorter than a header")
    query_id, flags, questions, answers, authorities, additional = _HEADER.unpack_from(data)
    if flags & 0x8000 or questions != 1:
        raise DnsError("not a query with one question")
    name, end = _decode_name(data, 12)
    if end + 4 > len(data):
        raise DnsError("the question ends early")
    kind, cls = struct.unpack_from("!HH", data, end)
    size, has_edns = UDP_BYTES, False
    if additional and not answers and not authorities and end + 15 <= len(data):
        # The first additional record of a query is EDNS: its class is the size (RFC 6891, 6.1.2).
        marker, option, advertised = struct.unpack_from("!BHH", data, end + 4)
        if marker == 0 and option == OPT:
            size, has_edns = max(UDP_BYTES, min(advertised, 4096)), True
    return Question(
        query_id, name.lower(), kind, cls, bool(flags & 0x0100), data[12 : end + 4], size, has_edns,
        flags >> 11 & 15,
    )  # fmt: skip


def query(number: int, name: str, kind: int = A) -> bytes:
    """Encode a query with the recursion-desired flag set."""
    return (
        _HEADER.pack(number, 0x0100, 1, 0, 0, 0) + _encode_name(name) + struct.pack("!HH", kind, 1)
    )


def address_record(address: Address, ttl_s: int = 600, name: str = "") -> ResourceRecord:
    """Return an A or AAAA record. An empty `name` means the question's name."""
    kind = A if address.version == 4 else AAAA
    return ResourceRecord(name, kind, ttl_s, address.packed, str(address))


def name_record(kind: int, target: str, ttl_s: int = 600, name: str = "") -> ResourceRecord:
    """Return a PTR or CNAME record."""
    return ResourceRecord(name, kind, ttl_s, _encode_name(target), target)


def service_record(target: str, port: int, weight: int, ttl_s: int = 600) -> ResourceRecord:
    """Return an SRV record with priority 0 (RFC 2782)."""
    data = struct.pack("!HHH", 0, weight, port) + _encode_name(target)
    return ResourceRecord("", SRV, ttl_s, data, f"0 {weight} {port} {target}")


def answer(
    question: Question,
    rcode: int,
    records: Sequence[ResourceRecord] = (),
    *,
    limit: int | None = None,
    authoritative: bool = False,
    extra: Sequence[ResourceRecord] = (),
) -> bytes:
    """Encode the response to `question`, truncating it and setting TC if it exceeds `limit` bytes.

    `extra` records go in the additional section as far as they fit.
    """
    # RFC 1035, 4.1.1: 0x8000 response, 0x0400 authoritative, 0x0200 truncated, 0x0100 recursion
    # desired, 0x0080 recursion available.
    flags = 0x8080 | (0x0100 if question.is_recursive else 0) | rcode | question.opcode << 11
    if authoritative:
        flags |= 0x0400
    body = bytearray(question.wire)
    # 1232 bytes fit IPv6's minimum MTU of 1280 after the IPv6 and UDP headers.
    edns = b"\0" + struct.pack("!HHIH", OPT, 1232, 0, 0) if question.has_edns else b""
    counts = [0, 0]
    for section, section_records in enumerate((records, extra)):
        for record in section_records:
            encoded = _encode_record(record)
            if limit is not None and 12 + len(body) + len(encoded) + len(edns) > limit:
                # Omitted additional records do not count as truncation (RFC 2181, section 9).
                flags |= 0 if section else 0x0200
                break
            body += encoded
            counts[section] += 1
    additional_count = counts[1] + bool(edns)
    header = _HEADER.pack(question.id, flags, bool(question.wire), counts[0], 0, additional_count)
    return header + bytes(body) + edns


def _encode_record(record: ResourceRecord) -> bytes:
    # 0xC00C points to the question's name, which most records use.
    name = _encode_name(record.name) if record.name else b"\xc0\x0c"
    head = struct.pack("!HHIH", record.kind, 1, record.ttl_s, len(record.data))
    return name + head + record.data


def error_response(data: bytes, rcode: int) -> bytes | None:
    """Return the error response to a malformed query, or None if it has no query header."""
    # Never answer a response (the QR bit): two servers could exchange errors forever.
    if len(data) < 12 or data[2] & 0x80:
        return None
    return data[:2] + struct.pack("!HHHHH", 0x8000 | rcode, 0, 0, 0, 0)


def decode(data: bytes) -> DnsMessage:
    """Decode a DNS message. Raises DnsError if it is malformed."""
    if len(data) < 12:
        raise DnsError("shorter than a header")
    message_id, flags, *counts = _HEADER.unpack_from(data)
    offset = 12
    questions = []
    for _ in range(counts[0]):
        name, offset = _decode_name(data, offset)
        if offset + 4 > len(data):
            raise DnsError("the question ends early")
        questions.append((name, struct.unpack_from("!H", data, offset)[0]))
        offset += 4
    answers = []
    for _ in range(counts[1]):
        name, offset = _decode_name(data, offset)
        if offset + 10 > len(data):
            raise DnsError("a record ends early")
        kind, _, ttl, size = struct.unpack_from("!HHIH", data, offset)
        offset += 10
        if offset + size > len(data):
            raise DnsError("a record ends early")
        answers.append(ResourceRecord(name, kind, ttl, data[offset : offset + size],
                              _format_rdata(data, kind, offset, size)))  # fmt: skip
        offset += size
    return DnsMessage(
        message_id, bool(flags & 0x8000), flags & 15, flags, tuple(questions), tuple(answers),
        (counts[0], counts[1], counts[2], counts[3]),
    )  # fmt: skip


def _format_rdata(data: bytes, kind: int, offset: int, size: int) -> str:
    raw = data[offset : offset + size]
    if (kind == A and size == 4) or (kind == AAAA and size == 16):
        return str(ipaddress.ip_address(raw))
    if kind in (NS, CNAME, PTR):
        return _decode_name(data, offset)[0]
    if kind == MX and size > 2:
        return f"{int.from_bytes(raw[:2], 'big')} {_decode_name(data, offset + 2)[0]}"
    if kind == SRV and size > 6:
        priority, weight, port = struct.unpack_from("!HHH", data, offset)
        return f"{priority} {weight} {port} {_decode_name(data, offset + 6)[0]}"
    if kind == TXT and size:
        return raw[1 : 1 + raw[0]].decode("ascii", "backslashreplace")
    return raw.hex()


def reverse_address(name: str) -> Address | None:
    """Return the address in a reverse lookup name, or None for any other name."""
    normalized = name.rstrip(".").lower()
    try:
        if normalized.endswith(".in-addr.arpa"):
            parts = normalized.removesuffix(".in-addr.arpa").split(".")
            return ipaddress.IPv4Address(".".join(reversed(parts)))
        if normalized.endswith(".ip6.arpa"):
            digits = "".join(reversed(normalized.removesuffix(".ip6.arpa").split(".")))
            return ipaddress.IPv6Address(int(digits, 16)) if len(digits) == 32 else None
    except ValueError:
        return None
    return None
