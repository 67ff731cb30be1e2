"""Tracing of packets through nftables rules, like `nft monitor trace`.

During a capture, a dedicated table marks every packet that enters or leaves the host. For a marked
packet, the kernel reports its headers at the start of each chain, every matching rule and the
verdict. The table is owned by its socket (NFT_TABLE_F_OWNER, Linux 5.12), so the kernel removes it
when the socket closes, even after `kill -9`.
"""

from __future__ import annotations

import os
import socket
import struct
from collections import OrderedDict, deque
from dataclasses import dataclass, field

from labkit.base.errors import LabkitError
from labkit.host.network.capture.decode import Packet, decode_packet
from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.netlink.sockets import NETLINK_NETFILTER, NetlinkSocket, parse_attributes

# linux/netfilter/nfnetlink.h and nf_tables.h: NFNLGRP_NFTRACE, NFNL_SUBSYS_NFTABLES and
# NFT_MSG_TRACE.
_SOL_NETLINK, _ADD_MEMBERSHIP, _GROUP_TRACE = 270, 1, 9
_MSG_TRACE = (10 << 8) | 17
# Before defragmentation (-400), and so before the raw, conntrack and NAT hooks.
_MARK_PRIORITY = -450
_KINDS = {1: "policy", 2: "return", 3: "rule"}
_TRACES_MAX = 4096
_BURST = 256
_FAMILY_NAMES = {number: name for name, number in nft.FAMILIES.items()}


@dataclass(frozen=True, slots=True)
class Step:
    """A rule that matched, or the policy at a chain's end."""

    family: str
    table: str
    chain: str
    kind: str
    """The step type: `rule`, `return` or `policy`."""
    handle: int
    verdict: int | None

    @property
    def is_drop(self) -> bool:
        return self.verdict == nft.DROP


@dataclass(slots=True)
class Trace:
    """One packet's trace: its headers on entering each chain, and the verdicts."""

    headers: list[tuple[str, bytes]] = field(default_factory=list)
    """Each chain with the IP and transport headers that the packet had there."""
    steps: list[Step] = field(default_factory=list)
    places: set[tuple[str, str]] = field(default_factory=set)
    """The (table, chain) pairs that the packet has entered."""

    def packets(self) -> list[tuple[str, Packet]]:
        """Return each chain with the decoded headers."""
        return [(chain, decode_packet(data, is_ethernet=False)) for chain, data in self.headers]


class Tracer:
    """A collector of nftables traces in the namespace of the thread that creates it.

    Raises LabkitError or OSError, and leaves nothing behind, if the kernel cannot trace.
    """

    def __init__(self) -> None:
        self._owner = NetlinkSocket(NETLINK_NETFILTER)
        try:
            self._mark_packets()
            self.handle = socket.socket(
                socket.AF_NETLINK,
                socket.SOCK_RAW | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK,
                NETLINK_NETFILTER,
            )
        except BaseException:
            self._owner.close()
            raise
        try:
            self.handle.bind((0, 0))
            self.handle.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
            self.handle.setsockopt(_SOL_NETLINK, _ADD_MEMBERSHIP, _GROUP_TRACE)
        except BaseException:
            self.close()
            raise
        self._traces: deque[Trace] = deque(maxlen=_TRACES_MAX)
        self._by_id: OrderedDict[bytes, Trace] = OrderedDict()

    def _mark_packets(self) -> None:
        name = f"labkit_trace_{os.urandom(4).hex()}"
        messages = [nft.add_table("inet", name, is_owned=True)]
        for hook in ("prerouting", "output"):
            messages += [
                nft.add_chain(
                    "inet", name, hook, kind="filter", hook=hook, priority=_MARK_PRIORITY
                ),
                nft.add_rule(
                    "inet", name, hook, [expr.immediate(b"\x01"), expr.set_meta("nftrace")]
                ),
            ]
        nft.commit(self._owner, messages)

    def close(self) -> None:
        """Stop tracing. The kernel removes the table."""
        self.handle.close()
        self._owner.close()

    def read(self) -> None:
        """Read pending trace messages without blocking."""
        for _ in range(_BURST):
            try:
                data = self.handle.recv(1 << 16)
            except BlockingIOError:
                return
            except OSError:
                continue  # ENOBUFS: some messages were lost; keep reading
            self._parse_messages(data)

    def _parse_messages(self, data: bytes) -> None:
        offset = 0
        # A 16-byte nlmsghdr and a 4-byte nfgenmsg, which starts with the family, precede the
        # attributes.
        while offset + 20 <= len(data):
            size, kind = struct.unpack_from("=IH", data, offset)
            if size < 20 or offset + size > len(data):
                return
            if kind == _MSG_TRACE:
                self._add(data[offset + 16], parse_attributes(data[offset + 20 : offset + size]))
            offset += (size + 3) & ~3

    def _add(self, family: int, values: dict[int, bytes]) -> None:
        # NFTA_TRACE_*: 1 table, 2 chain, 3 rule handle, 4 type, 5 verdict, 6 ID, 8 network header,
        # 9 transport header, 16 policy.
        table = _text(values.get(1))
        if table.startswith("labkit_trace_"):
            return
        chain = _text(values.get(2))
        trace = self._trace(values.get(6, b""), (table, chain), begins=8 in values)
        if 8 in values:
            trace.headers.append((chain, values[8] + values.get(9, b"")))
        kind = _KINDS.get(int.from_bytes(values.get(4, b""), "big"), "")
        code = parse_attributes(values.get(5, b"")).get(1) or values.get(16)
        verdict = struct.unpack("!i", code)[0] if code and len(code) == 4 else None
        handle = int.from_bytes(values.get(3, b""), "big")
        if kind == "rule" and not handle:
            return  # the end of a chain in which nothing matched; its policy follows
        name = _FAMILY_NAMES.get(family, str(family))
        trace.steps.append(Step(name, table, chain, kind, handle, verdict))

    def _trace(self, identifier: bytes, table_chain: tuple[str, str], *, begins: bool) -> Trace:
        """Return the trace to which a message belongs, starting one if needed.

        Trace IDs derive from memory addresses and are reused, so an ID that enters the same chain
        twice is a new packet.
        """
        trace = self._by_id.get(identifier)
        if trace is None or (begins and table_chain in trace.places):
            trace = self._by_id[identifier] = Trace()
            self._traces.append(trace)
            if len(self._by_id) > _TRACES_MAX:
                self._by_id.popitem(last=False)
        if begins:
            trace.places.add(table_chain)
        return trace

    def traces(self) -> list[Trace]:
        """Return the traces collected so far, in order."""
        return list(self._traces)


def _text(value: bytes | None) -> str:
    return (value or b"").rstrip(b"\0").decode(errors="replace")


def open_tracer() -> Tracer | None:
    """Return a tracer in this thread's namespace, or None if the kernel cannot trace."""
    try:
        return Tracer()
    except (LabkitError, OSError):
        return None
