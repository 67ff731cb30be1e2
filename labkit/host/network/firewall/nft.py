"""nftables over netlink: builders for tables, chains, rules, sets and maps, and atomic commits.

A rule is a list of expressions over the registers of the nftables virtual machine
(linux/netfilter/nf_tables.h). The tests compare the result with `nft list ruleset`. Register 1 is
16 bytes wide; registers 8 to 15 are four bytes wide and overlay it and the next one (8 starts where
1 starts).
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from labkit.host.network.netlink.sockets import (
    NETLINK_NETFILTER,
    NLM_F_APPEND,
    NLM_F_CREATE,
    Message,
    NetlinkSocket,
    attribute,
    nested,
)

FAMILIES = {"inet": 1, "ip": 2, "arp": 3, "netdev": 5, "bridge": 7, "ip6": 10}
HOOKS = {"prerouting": 0, "input": 1, "forward": 2, "output": 3, "postrouting": 4}
ACCEPT, DROP, RETURN, _GOTO, _JUMP = 1, 0, -5, -4, -3
_SUBSYSTEM = 10 << 8
(
    NEWTABLE, GETTABLE, DELTABLE, NEWCHAIN, GETCHAIN, DELCHAIN, NEWRULE, GETRULE, DELRULE,
    NEWSET, GETSET, DELSET, NEWSETELEM, GETSETELEM, DELSETELEM,
) = range(15)  # fmt: skip

# Data types: nft's type number (used only for display) and the size in bytes.
IPV4, IPV6, PROTOCOL, PORT, IFNAME, MARK = (7, 4), (8, 16), (12, 1), (13, 2), (41, 16), (19, 4)
VERDICT = (0xFFFFFF00, 0)
"""The value type of a verdict map, whose elements name a chain (`Element.chain`)."""
DataType = tuple[int, int]


def _u32(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack("!I", value & 0xFFFFFFFF))


def _nfgenmsg(family: int) -> bytes:
    return struct.pack("!BBH", family, 0, 0)


def _message(
    kind: int, family: str, body: bytes, what: str, flags: int = 0, ignore: tuple[int, ...] = ()
) -> Message:
    return Message(_SUBSYSTEM | kind, flags, _nfgenmsg(FAMILIES[family]) + body, what, ignore)


def add_table(family: str, name: str, *, is_owned: bool = False) -> Message:
    """Build a request to add a table if missing. An owned table is deleted with its socket."""
    return _message(
        NEWTABLE, family, attribute(1, name) + _u32(2, 2 if is_owned else 0),
        f"create the table {family} {name}", NLM_F_CREATE,
    )  # fmt: skip


def delete_table(family: str, name: str) -> Message:
    """Build a request to delete a table and its contents."""
    return _message(DELTABLE, family, attribute(1, name), f"remove the table {family} {name}")


def add_chain(
    family: str, table: str, name: str, *, kind: str = "", hook: str = "", priority: int = 0
) -> Message:
    """Build a request to add a chain; with a hook, a base chain with policy accept."""
    body = attribute(1, table) + attribute(3, name)
    if hook:
        body += nested(4, _u32(1, HOOKS[hook]), _u32(2, priority))
        body += _u32(5, ACCEPT) + attribute(7, kind)
    return _message(NEWCHAIN, family, body, f"create the chain {name}", NLM_F_CREATE)


def flush_chain(family: str, table: str, name: str) -> Message:
    """Build a request to delete a chain's rules."""
    body = attribute(1, table) + attribute(2, name)
    return _message(DELRULE, family, body, f"empty the chain {name}")


def delete_chain(family: str, table: str, name: str) -> list[Message]:
    """Build the requests to delete a chain and its rules. Nothing may still refer to it."""
    body = attribute(1, table)
    return [
        flush_chain(family, table, name),
        _message(DELCHAIN, family, body + attribute(3, name), f"remove the chain {name}"),
    ]


def add_rule(family: str, table: str, chain: str, expressions: Sequence[bytes]) -> Message:
    """Build a request to append a rule."""
    encoded = b"".join(nested(1, expression) for expression in expressions)
    body = attribute(1, table) + attribute(2, chain) + nested(4, encoded)
    return _message(NEWRULE, family, body, f"add a rule to {chain}", NLM_F_CREATE | NLM_F_APPEND)


def _type_number(kinds: Sequence[DataType]) -> int:
    number = 0
    for kind, _ in kinds:
        # nft packs the types of a concatenation into one number, six bits each (its TYPE_BITS).
        number = number << 6 | kind
    return number


def _width(kinds: Sequence[DataType]) -> int:
    if len(kinds) == 1:
        return kinds[0][1]
    return sum((size + 3) & ~3 for _, size in kinds)


def add_set(
    family: str,
    table: str,
    name: str,
    keys: Sequence[DataType],
    data: Sequence[DataType] = (),
    *,
    is_interval: bool = False,
    identifier: int = 1,
) -> Message:
    """Build a request to add a named set, or with `data` a map. Key types are concatenated."""
    # NFT_SET_MAP and NFT_SET_INTERVAL.
    flags = (8 if data else 0) | (4 if is_interval else 0)
    body = attribute(1, table) + attribute(2, name)
    body += _u32(4, _type_number(keys)) + _u32(5, _width(keys))
    if data:
        body += _u32(6, _type_number(data)) + _u32(7, _width(data))
    body += _u32(3, flags) + _u32(10, identifier)
    # For display only: the byte order in which nft prints keys (1 host, 2 network).
    order = 1 if keys[0] in (IFNAME, MARK) else 2
    userdata = struct.pack("=BBI", 0, 4, order)
    if data:
        userdata += struct.pack("=BBI", 1, 4, 2)
    body += attribute(13, userdata)
    return _message(NEWSET, family, body, f"create the set {name}", NLM_F_CREATE)


def delete_set(family: str, table: str, name: str) -> Message:
    """Build a request to delete a set or map that no rule uses."""
    body = attribute(1, table) + attribute(2, name)
    return _message(DELSET, family, body, f"remove the set {name}")


@dataclass(frozen=True, slots=True)
class Element:
    """A set or map element: a key (see `key`), and a value or an interval end flag."""

    key: bytes
    data: bytes | None = None
    is_end: bool = False
    chain: str = ""
    """The chain to go to, in a verdict map."""


def key(*parts: bytes | str | int) -> bytes:
    """Encode a set key from packed addresses or ports, interface names and protocol numbers.

    Several parts form a concatenation, each padded to a multiple of four bytes.
    """
    encoded = []
    for part in parts:
        if isinstance(part, str):
            part = part.encode().ljust(16, b"\0")
        elif isinstance(part, int):
            part = bytes([part])
        encoded.append(part)
    if len(encoded) == 1:
        return encoded[0]
    return b"".join(part + b"\0" * (-len(part) & 3) for part in encoded)


def interval(first: bytes, last: bytes) -> tuple[Element, ...]:
    """Return the elements of the interval from `first` to `last`, inclusive."""
    # The kernel's intervals are half-open: the end element is the first key outside.
    after = int.from_bytes(last, "big") + 1
    start = Element(first)
    if after >> (8 * len(last)):
        return (start,)  # the interval extends to the highest key
    return (start, Element(after.to_bytes(len(last), "big"), is_end=True))


def _elements(
    kind: int, flags: int, family: str, table: str, name: str, elements: Iterable[Element]
) -> Message:
    encoded = b""
    for element in elements:
        body = nested(1, attribute(1, element.key))
        if element.data is not None and kind == NEWSETELEM:
            body += nested(2, attribute(1, element.data))
        if element.chain and kind == NEWSETELEM:
            body += nested(2, nested(2, _u32(1, _GOTO), attribute(2, element.chain)))
        if element.is_end:
            body += _u32(3, 1)
        encoded += nested(1, body)
    body = attribute(1, table) + attribute(2, name) + nested(3, encoded)
    return _message(kind, family, body, f"change the set {name}", flags)


def add_elements(family: str, table: str, name: str, elements: Iterable[Element]) -> Message:
    """Build a request to add elements to a set or map."""
    return _elements(NEWSETELEM, NLM_F_CREATE, family, table, name, elements)


def delete_elements(family: str, table: str, name: str, elements: Iterable[Element]) -> Message:
    """Build a request to delete elements. A missing one fails the transaction (ENOENT)."""
    return _elements(DELSETELEM, 0, family, table, name, elements)


def commit(handle: NetlinkSocket, messages: Sequence[Message]) -> None:
    """Apply the messages atomically through `handle`, a NETLINK_NETFILTER socket.

    Raises NetlinkError, which names the rejected request.
    """
    # NFNL_MSG_BATCH_BEGIN and _END, for NFNL_SUBSYS_NFTABLES (linux/netfilter/nfnetlink.h).
    batch_header = struct.pack("!BBH", 0, 0, 10)
    begin = Message(0x10, 0, batch_header, "begin a change of the rules")
    end = Message(0x11, 0, batch_header, "change the rules")
    handle.transact(begin, messages, end)


def open_socket() -> NetlinkSocket:
    """Open a socket for `commit` in the calling thread's namespace."""
    return NetlinkSocket(NETLINK_NETFILTER)


class expr:  # noqa: N801 - reads as a word in rules: expr.meta(…)
    """Builders of nftables rule expressions."""

    @staticmethod
    def _make(name: str, *inner: bytes) -> bytes:
        return attribute(1, name) + nested(2, *inner)

    @staticmethod
    def meta(word: str, register: int = 1) -> bytes:
        """Load packet metadata into a register."""
        number = {
            "mark": 3, "iif": 4, "oif": 5, "iifname": 6, "oifname": 7, "iiftype": 8,
            "nftrace": 12, "nfproto": 15, "l4proto": 16, "random": 24, "secpath": 25,
        }[word]  # fmt: skip
        return expr._make("meta", _u32(2, number), _u32(1, register))

    @staticmethod
    def set_meta(word: str, register: int = 1) -> bytes:
        """Set packet metadata: `mark` or `nftrace`."""
        return expr._make("meta", _u32(2, {"mark": 3, "nftrace": 12}[word]), _u32(3, register))

    @staticmethod
    def payload(base: str, offset: int, length: int, register: int = 1) -> bytes:
        """Load bytes of the packet: base link, network or transport."""
        number = {"link": 0, "network": 1, "transport": 2}[base]
        return expr._make(
            "payload", _u32(1, register), _u32(2, number), _u32(3, offset), _u32(4, length)
        )

    @staticmethod
    def cmp(value: bytes, *, differs: bool = False, register: int = 1) -> bytes:
        """Match if the register equals (or differs from) `value`."""
        return expr._make(
            "cmp", _u32(1, register), _u32(2, 1 if differs else 0), nested(3, attribute(1, value))
        )

    @staticmethod
    def bits(mask: bytes, register: int = 1) -> bytes:
        """Mask the register with `mask` (bitwise AND)."""
        return expr._bitwise(mask, bytes(len(mask)), register)

    @staticmethod
    def set_bits(bits: bytes) -> bytes:
        """Set `bits` in register 1 (bitwise OR)."""
        return expr._bitwise(bytes(byte ^ 0xFF for byte in bits), bits, 1)

    @staticmethod
    def _bitwise(mask: bytes, xor: bytes, register: int) -> bytes:
        return expr._make(
            "bitwise", _u32(1, register), _u32(2, register), _u32(3, len(mask)),
            nested(4, attribute(1, mask)), nested(5, attribute(1, xor)),
        )  # fmt: skip

    @staticmethod
    def lookup(
        name: str, *, register: int = 1, into: int | None = None, absent: bool = False
    ) -> bytes:
        """Match if the register is in the set (or `absent`); load a map's value into `into`."""
        inner = attribute(1, name) + _u32(2, register)
        if into is not None:
            inner += _u32(3, into)
        if absent:
            inner += _u32(5, 1)
        return expr._make("lookup", inner)

    @staticmethod
    def immediate(value: bytes, register: int = 1) -> bytes:
        """Load a constant."""
        return expr._make("immediate", _u32(1, register), nested(2, attribute(1, value)))

    @staticmethod
    def verdict(code: int) -> bytes:
        """End with ACCEPT, DROP or RETURN."""
        return expr._make("immediate", _u32(1, 0), nested(2, nested(2, _u32(1, code))))

    @staticmethod
    def jump(chain: str) -> bytes:
        """Jump to another chain, and continue here if it returns."""
        verdict = nested(2, _u32(1, _JUMP), attribute(2, chain))
        return expr._make("immediate", _u32(1, 0), nested(2, verdict))

    @staticmethod
    def within(first: bytes, last: bytes, register: int = 1) -> bytes:
        """Match if the register is between `first` and `last`, inclusive."""
        return expr._make(
            "range", _u32(1, register), _u32(2, 0), nested(3, attribute(1, first)),
            nested(4, attribute(1, last)),
        )  # fmt: skip

    @staticmethod
    def ct(word: str, register: int = 1) -> bytes:
        """Load the conntrack `state`, `status` or `mark`, as bits in host order."""
        number = {"state": 0, "status": 2, "mark": 3}[word]
        return expr._make("ct", _u32(2, number), _u32(1, register))

    @staticmethod
    def set_ct_mark() -> bytes:
        """Store register 1 as the connection's mark."""
        return expr._make("ct", _u32(2, 3), _u32(4, 1))

    @staticmethod
    def iptables_match(name: str, revision: int, options: bytes) -> bytes:
        """Match with an iptables extension, as iptables-nft does. `options` is its C structure."""
        return expr._make("match", attribute(1, name), _u32(2, revision), attribute(3, options))

    @staticmethod
    def original_port(register: int = 1) -> bytes:
        """Load the connection's original destination port, before NAT."""
        # NFT_CT_PROTO_DST in the direction IP_CT_DIR_ORIGINAL.
        return expr._make("ct", _u32(2, 12), _u32(1, register), attribute(3, b"\0"))

    @staticmethod
    def fib_daddr_type(register: int = 1) -> bytes:
        """Load the address type of the destination (RTN_LOCAL is 2)."""
        # NFT_FIB_RESULT_ADDRTYPE with the flag NFTA_FIB_F_DADDR.
        return expr._make("fib", _u32(1, register), _u32(2, 3), _u32(3, 2))

    @staticmethod
    def socket(register: int = 1) -> bytes:
        """Match if a local socket would receive the packet. The loaded transparent flag is
        unused.
        """
        return expr._make("socket", _u32(1, 0), _u32(2, register))

    @staticmethod
    def dnat(family: int, address: int | None = 1, port: int | None = 9) -> bytes:
        """Apply DNAT to the address and port in the given registers. `family` is an NFPROTO."""
        inner = _u32(1, 1) + _u32(2, family)
        if address is not None:
            inner += _u32(3, address)
        if port is not None:
            inner += _u32(5, port)
        return expr._make("nat", inner)

    @staticmethod
    def snat(family: int, address: int = 1) -> bytes:
        """Apply SNAT to the address in a register. `family` is an NFPROTO."""
        return expr._make("nat", _u32(1, 0) + _u32(2, family) + _u32(3, address))

    @staticmethod
    def masquerade() -> bytes:
        """Rewrite the source to the address of the outgoing interface."""
        return expr._make("masq")

    @staticmethod
    def counter() -> bytes:
        """Count packets and bytes."""
        return expr._make("counter")
