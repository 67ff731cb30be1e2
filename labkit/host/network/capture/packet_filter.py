"""Packet filters in tcpdump syntax: `tcp port 80 and host 172.17.0.2`. No I/O.

expression: term { and|or term }         equal precedence, left to right, as in pcap-filter(7);
                                         `not` and parentheses bind tighter
term:       arp ip ip6 icmp tcp udp esp dns | [src|dst] host A | [src|dst] net N/P
            | [src|dst] port P | portrange A-B | vlan | vxlan
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable

from labkit.base.errors import InvalidParameter
from labkit.host.network.capture.decode import Packet

Test = Callable[[Packet], bool]

_LAYERS = {
    "arp": ("ARP",), "ip": ("IPv4",), "ip6": ("IPv6",), "icmp": ("ICMP",), "icmp6": ("ICMPv6",),
    "tcp": ("TCP",), "udp": ("UDP",), "dns": ("DNS",), "vxlan": ("VXLAN",), "esp": ("ESP",),
}  # fmt: skip


def parse_filter(text: str) -> Test:
    """Parse a filter into a predicate on decoded packets. An empty filter matches everything.

    Raises InvalidParameter, which names the invalid token.
    """
    tokens = text.replace("(", " ( ").replace(")", " ) ").replace("&&", " and ").replace(
        "||", " or "
    ).split()  # fmt: skip
    if not tokens:
        return lambda _: True
    parser = _Parser(tokens)
    predicate = parser.either()
    if parser.position != len(tokens):
        raise parser.error()
    return predicate


class _Parser:
    def __init__(self, words: list[str]) -> None:
        self.words = words
        self.position = 0

    def error(self) -> InvalidParameter:
        if self.position < len(self.words):
            where = f"the word {self.words[self.position]!r} (number {self.position + 1})"
        else:
            where = "the end: something is missing"
        return InvalidParameter(
            f"cannot understand the filter {' '.join(self.words)!r} at {where}",
            hint="for example: tcp port 80, host 172.17.0.2, icmp or arp, not port 53",
        )

    def peek(self) -> str:
        return self.words[self.position].lower() if self.position < len(self.words) else ""

    def take(self) -> str:
        word = self.peek()
        if not word:
            raise self.error()
        self.position += 1
        return word

    def either(self) -> Test:
        predicate = self.both()
        while self.peek() in ("and", "or"):
            combine = _and if self.take() == "and" else _or
            predicate = combine(predicate, self.both())
        return predicate

    def both(self) -> Test:
        # tcpdump reads `tcp port 80` as one term, which means `tcp and port 80`.
        predicate = self.one()
        while self.peek() not in ("", "and", "or", ")"):
            predicate = _and(predicate, self.one())
        return predicate

    def one(self) -> Test:
        keyword = self.peek()
        if keyword in ("not", "!"):
            self.take()
            inner = self.one()
            return lambda packet: not inner(packet)
        if keyword == "(":
            self.take()
            predicate = self.either()
            if self.peek() != ")":
                raise self.error()
            self.take()
            return predicate
        return self.primitive()

    def primitive(self) -> Test:
        word = self.peek()
        if word in _LAYERS:
            self.take()
            names = _LAYERS[word]
            return lambda packet: any(layer.name in names for layer in packet.layers)
        if word == "vlan":
            self.take()
            return lambda packet: any("vlan" in layer.fields for layer in packet.layers)
        ends: tuple[str, ...] = ("src", "dst")
        if word in ends:
            ends = (self.take(),)
        kind = self.peek()
        if kind in ("host", "net", "port", "portrange"):
            self.take()
            return self.value(kind, ends)
        if len(ends) == 1:
            return self.value("host", ends)
        raise self.error()

    def value(self, kind: str, ends: tuple[str, ...]) -> Test:
        text = self.peek()
        try:
            if kind in ("port", "portrange"):
                first, _, last = text.partition("-")
                low, high = int(first), int(last or first)
                self.take()
                return _ports(low, high, ends)
            network = ipaddress.ip_network(text, strict=False)
        except ValueError:
            raise self.error() from None
        self.take()
        return _addresses(network, ends)


def _or(left: Test, right: Test) -> Test:
    return lambda packet: left(packet) or right(packet)


def _and(left: Test, right: Test) -> Test:
    return lambda packet: left(packet) and right(packet)


def _ports(low: int, high: int, ends: tuple[str, ...]) -> Test:
    keys = tuple(f"{end}_port" for end in ends)
    return lambda packet: any(
        low <= layer.fields[key] <= high
        for layer in packet.layers
        for key in keys
        if key in layer.fields
    )


def _addresses(
    network: ipaddress.IPv4Network | ipaddress.IPv6Network, ends: tuple[str, ...]
) -> Test:
    keys = {"src": ("src", "sender_ip"), "dst": ("dst", "target_ip")}

    def test(packet: Packet) -> bool:
        for layer in packet.layers:
            if layer.name not in ("IPv4", "IPv6", "ARP"):
                continue
            for end in ends:
                for key in keys[end]:
                    text = layer.fields.get(key)
                    if text is not None and ipaddress.ip_address(text) in network:
                        return True
        return False

    return test
