"""Batched netlink requests for links, addresses, routes and neighbours (rtnetlink(7)).

A batch is many messages in one sendmsg(2). The kernel processes and acknowledges them in order
before the call returns, so nothing here waits. A socket belongs to the namespace in which it is
created (namespaces.py). Constants are from linux/rtnetlink.h, if_link.h and veth.h.

pyroute2 is not used: it takes twice as long for one veth pair and ten times as long for a batch
inside a container, adds 12 MB to a daemon with an idle budget of 60 MB, and forks Python to open a
socket in another namespace (tests/bench/bench_network.py, part `libraries`). The tests in
tests/lab/host/network check the encoding against iproute2 and nft.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Self

from labkit.base.errors import SystemFailure

NETLINK_ROUTE, NETLINK_NETFILTER = 0, 12
NLM_F_REQUEST, NLM_F_ACK, NLM_F_DUMP = 0x1, 0x4, 0x300
NLM_F_EXCL, NLM_F_CREATE, NLM_F_REPLACE, NLM_F_APPEND = 0x200, 0x400, 0x100, 0x800
NLMSG_ERROR, NLMSG_DONE = 2, 3
NLA_F_NESTED = 0x8000
_SOL_NETLINK, _NETLINK_EXT_ACK, _NETLINK_CAP_ACK = 270, 11, 10
_HEADER = struct.Struct("=IHHII")
_ATTRIBUTE = struct.Struct("=HH")
_RECEIVE_BYTES = 1 << 18

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Attributes = dict[int, bytes]


def attribute(kind: int, value: bytes | int | str) -> bytes:
    """Encode an attribute: an integer as 32 bits in host order, a string NUL-terminated."""
    if isinstance(value, int):
        value = struct.pack("=I", value)
    elif isinstance(value, str):
        value = value.encode() + b"\0"
    size = len(value) + 4
    return _ATTRIBUTE.pack(size, kind) + value + b"\0" * (-size & 3)


def nested(kind: int, *inner: bytes) -> bytes:
    """Encode a nested attribute."""
    return attribute(kind | NLA_F_NESTED, b"".join(inner))


def parse_attributes(data: bytes | memoryview, offset: int = 0) -> Attributes:
    """Parse attributes into a dictionary by type; the last duplicate wins."""
    return dict(each_attribute(data, offset))


def each_attribute(data: bytes | memoryview, offset: int = 0) -> Iterator[tuple[int, bytes]]:
    """Yield the type and value of each attribute, in order."""
    view = memoryview(data)
    while offset + 4 <= len(view):
        size, kind = _ATTRIBUTE.unpack_from(view, offset)
        if size < 4 or offset + size > len(view):
            return
        # The top two bits are the flags NLA_F_NESTED and NLA_F_NET_BYTEORDER.
        yield kind & 0x3FFF, bytes(view[offset + 4 : offset + size])
        offset += (size + 3) & ~3


@dataclass(frozen=True, slots=True)
class Message:
    """One request. `what` describes it for error messages; codes in `ignore` are not errors."""

    kind: int
    flags: int
    body: bytes
    what: str = ""
    ignore: tuple[int, ...] = ()


class NetlinkError(SystemFailure):
    """The kernel refused one message of a batch; `code` is its errno."""

    def __init__(self, what: str, code: int, detail: str = "") -> None:
        reason = os.strerror(code) if code else detail
        super().__init__(f"cannot {what}: {reason}{f' ({detail})' if detail and code else ''}")
        self.code = code


class NetlinkSocket:
    """A netlink socket, bound to the network namespace in which it is created."""

    def __init__(self, protocol: int = NETLINK_ROUTE) -> None:
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol
        )
        try:
            self._socket.bind((0, 0))
            # Ask for the kernel's text with each error, and for no copy of the request
            # (netlink(7)).
            for option in (_NETLINK_EXT_ACK, _NETLINK_CAP_ACK):
                with contextlib.suppress(OSError):
                    self._socket.setsockopt(_SOL_NETLINK, option, 1)
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
            self._socket.settimeout(10)
        except BaseException:
            self._socket.close()
            raise
        self._sequence = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def fileno(self) -> int:
        return self._socket.fileno()

    def _encode(self, message: Message, flags: int) -> bytes:
        self._sequence = (self._sequence + 1) & 0x7FFFFFFF
        return (
            _HEADER.pack(
                16 + len(message.body), message.kind, message.flags | flags, self._sequence, 0
            )
            + message.body
        )

    def _receive_messages(self) -> Iterator[tuple[int, int, int, bytes]]:
        data = memoryview(self._socket.recv(_RECEIVE_BYTES))
        offset = 0
        while offset + 16 <= len(data):
            size, kind, flags, sequence, _ = _HEADER.unpack_from(data, offset)
            if size < 16 or offset + size > len(data):
                break
            yield kind, flags, sequence, bytes(data[offset + 16 : offset + size])
            offset += (size + 3) & ~3

    def send(self, messages: Sequence[Message]) -> None:
        """Send the messages as one batch and wait for every acknowledgement.

        Raises NetlinkError for the first error that is not ignored. The kernel still processes the
        remaining messages.
        """
        if not messages:
            return
        pending: dict[int, Message] = {}
        parts = []
        for message in messages:
            parts.append(self._encode(message, NLM_F_REQUEST | NLM_F_ACK))
            pending[self._sequence] = message
        self._socket.send(b"".join(parts))
        first_error: NetlinkError | None = None
        while pending:
            for kind, flags, sequence, body in self._receive_messages():
                message = pending.get(sequence)  # type: ignore[assignment]
                if message is None or kind != NLMSG_ERROR:
                    continue
                del pending[sequence]
                error = parse_netlink_error(message, flags, body)
                if error is not None and first_error is None:
                    first_error = error
        if first_error is not None:
            raise first_error

    def transact(self, begin: Message, messages: Sequence[Message], end: Message) -> None:
        """Send an atomic nftables transaction.

        The acknowledgement is requested for the last real message, because the batch end is
        acknowledged only since Linux 6.10. Raises NetlinkError for the first rejected message.
        """
        if not messages:
            return
        parts, by_sequence = [], {}
        for message in (begin, *messages, end):
            is_last = message is messages[-1]
            parts.append(self._encode(message, NLM_F_REQUEST | (NLM_F_ACK if is_last else 0)))
            by_sequence[self._sequence] = message
        last_sequence = self._sequence - 1
        self._socket.send(b"".join(parts))
        first_error: NetlinkError | None = None
        done = False
        while not done and first_error is None:
            for kind, flags, sequence, body in self._receive_messages():
                if kind != NLMSG_ERROR or sequence not in by_sequence:
                    continue
                error = parse_netlink_error(by_sequence[sequence], flags, body)
                if error is not None and first_error is None:
                    first_error = error
                done = done or sequence == last_sequence
        if first_error is not None:
            self._drain()  # discard the other errors of this batch
            raise first_error

    def _drain(self) -> None:
        self._socket.setblocking(False)
        with contextlib.suppress(OSError):
            while self._socket.recv(_RECEIVE_BYTES):
                pass
        self._socket.settimeout(10)

    def dump(self, message: Message) -> list[tuple[int, bytes]]:
        """Send a dump request and return the replies as (type, body)."""
        self._socket.send(self._encode(message, NLM_F_REQUEST | NLM_F_DUMP))
        expected_sequence = self._sequence
        replies: list[tuple[int, bytes]] = []
        while True:
            for kind, flags, sequence, body in self._receive_messages():
                if sequence != expected_sequence:
                    continue
                if kind == NLMSG_DONE:
                    return replies
                if kind == NLMSG_ERROR:
                    error = parse_netlink_error(message, flags, body)
                    if error is not None:
                        raise error
                    return replies
                replies.append((kind, body))


def parse_netlink_error(message: Message, flags: int, body: bytes) -> NetlinkError | None:
    """Parse an NLMSG_ERROR. Return None for an acknowledgement or an ignored error."""
    code = -struct.unpack_from("=i", body)[0]
    if not code or code in message.ignore:
        return None
    detail = ""
    if flags & 0x200:  # NLM_F_ACK_TLVS: extended acknowledgement after the header
        # The request is echoed first; with NLM_F_CAPPED (0x100), only its header is.
        size = struct.unpack_from("=I", body, 4)[0] if not flags & 0x100 else 16
        with contextlib.suppress(struct.error):
            text = parse_attributes(body, 4 + ((size + 3) & ~3)).get(1, b"")
            detail = text.rstrip(b"\0").decode(errors="replace")
    return NetlinkError(message.what or "change the network", code, detail)


@dataclass(frozen=True, slots=True)
class Link:
    """One interface as the kernel lists it."""

    index: int
    name: str
    kind: str
    """The link type, such as bridge, veth or vxlan; empty for other devices (lo)."""
    is_up: bool
    master: int
    peer_index: int
    mac: str
    mtu: int
    alias: str = ""
    data: bytes = b""
    """The attributes that are specific to its kind (IFLA_INFO_DATA)."""


_IFINFO = struct.Struct("=BxHiII")


def parse_link(body: bytes) -> Link:
    """Parse the body of an RTM_NEWLINK message."""
    _, _, index, flags, _ = _IFINFO.unpack_from(body)
    # IFLA_* attributes (named in rtnetlink.py) follow the 16-byte struct ifinfomsg.
    attributes = parse_attributes(body, 16)
    info = parse_attributes(attributes.get(18, b""))

    def number(kind: int) -> int:
        value = attributes.get(kind, b"")
        return int(struct.unpack("=I", value)[0]) if len(value) == 4 else 0

    def text(value: bytes) -> str:
        return value.split(b"\0", 1)[0].decode(errors="replace")

    return Link(
        index=index,
        name=text(attributes.get(3, b"")),
        kind=text(info.get(1, b"")),
        is_up=bool(flags & 1),
        master=number(10),
        peer_index=number(5),
        mac=":".join(f"{byte:02x}" for byte in attributes.get(1, b"")),
        mtu=number(4),
        alias=text(attributes.get(20, b"")),
        data=info.get(2, b""),
    )
