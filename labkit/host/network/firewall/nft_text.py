"""Formatting of the kernel's current nftables rules as text, like `nft list table`.

Only the expressions that labkit uses (nft.py) are formatted; others appear by name.
"""

from __future__ import annotations

import ipaddress
import struct
from dataclasses import dataclass

from labkit.host.network.firewall import nft
from labkit.host.network.netlink.sockets import (
    Attributes,
    Message,
    NetlinkSocket,
    each_attribute,
    parse_attributes,
)

_META = {
    3: "meta mark", 4: "iif", 5: "oif", 6: "iifname", 7: "oifname", 12: "meta nftrace",
    15: "meta nfproto", 16: "meta l4proto", 24: "meta random",
}  # fmt: skip
_CT = {0: "ct state", 2: "ct status", 3: "ct mark"}
# By base (1 network header, 2 transport header), offset and length.
_PAYLOAD = {
    (1, 12, 4): "ip saddr", (1, 16, 4): "ip daddr", (1, 8, 16): "ip6 saddr",
    (1, 24, 16): "ip6 daddr", (1, 16, 1): "ip daddr/8", (2, 2, 2): "th dport",
    (2, 0, 2): "th sport", (1, 9, 1): "ip protocol",
}  # fmt: skip
_FAMILY_NAMES = {number: name for name, number in nft.FAMILIES.items()}
_VERDICTS = {0: "drop", 1: "accept", -5: "return"}


@dataclass(frozen=True, slots=True)
class RuleText:
    """One rule as text, with its counter values if it has a counter."""

    chain: str
    handle: int
    text: str
    packets: int | None = None
    bytes: int | None = None
    family: str = "inet"
    table: str = ""
    expressions: tuple[str, ...] = ()
    """The kernel's names of the rule's expressions, including those that `text` omits."""


def read_rules(handle: NetlinkSocket, family: str = "", table: str = "") -> list[RuleText]:
    """Return the rules of one table or all, in order. `handle` is a NETLINK_NETFILTER socket."""
    body = struct.pack("!BBH", nft.FAMILIES.get(family, 0), 0, 0)
    request = Message((10 << 8) | nft.GETRULE, 0, body, "list rules")
    rules = []
    for _, reply in handle.dump(request):
        values = parse_attributes(reply, 4)
        if not table or _text(values.get(1, b"")) == table:
            rules.append(_rule(values, _FAMILY_NAMES.get(reply[0], str(reply[0]))))
    return rules


def _text(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="replace")


def _number(value: bytes | None) -> int:
    return int.from_bytes(value or b"\0", "big")


def _rule(values: Attributes, family: str) -> RuleText:
    registers: dict[int, str] = {}
    tokens: list[str] = []
    names: list[str] = []
    packets = size = None
    for _, expression in each_attribute(values.get(4, b"")):
        parts = parse_attributes(expression)
        name, data = _text(parts.get(1, b"")), parse_attributes(parts.get(2, b""))
        names.append(name)
        if name == "counter":
            size, packets = _number(data.get(1)), _number(data.get(2))
            tokens.append("counter")
        else:
            tokens += _format_expression(name, data, registers)
    visible = [token for token in tokens if token not in ("meta nfproto ipv4", "meta nfproto ipv6")]
    return RuleText(
        _text(values.get(2, b"")), _number(values.get(3)), " ".join(visible), packets, size,
        family, _text(values.get(1, b"")), tuple(names),
    )  # fmt: skip


def _register(data: Attributes, kind: int) -> int:
    """Return a register in four-byte numbering, in which register 1 is 8."""
    number = _number(data.get(kind))
    return number if number >= 8 else 8 + (number - 1) * 4


def _concatenated(registers: dict[int, str], first: int) -> str:
    """Format the contents of the registers from `first` on as a concatenation."""
    return " . ".join(registers[key] for key in sorted(registers) if key >= first)


def _format_expression(name: str, data: Attributes, registers: dict[int, str]) -> list[str]:
    match name:
        case "ct" if 4 in data:  # it has a source register
            return [f"{_format_load(name, data)} set"]
        case "match":
            return [f"xt match {_text(data.get(1, b''))}"]
        case "meta" | "ct" | "payload" | "fib":
            registers[_register(data, 1)] = _format_load(name, data)
            return []
        case "socket":
            return ["a socket listens"]
        case "bitwise":
            mask = parse_attributes(data.get(4, b"")).get(1, b"")
            key = _register(data, 1)
            registers[key] = f"{registers.get(key, '?')} & {_mask(registers.get(key, ''), mask)}"
            return []
        case "cmp":
            return [_compare(data, registers)]
        case "lookup":
            key = _register(data, 2)
            operand, set_name = _concatenated(registers, key), _text(data.get(1, b""))
            registers.clear()
            if 3 in data:
                registers[8] = f"{operand} map @{set_name}"
                return []
            sign = "!= " if _number(data.get(5)) & 1 else ""
            return [f"{operand} {sign}@{set_name}"]
        case "immediate":
            inner = parse_attributes(data.get(2, b""))
            if 2 in inner:
                code = struct.unpack("!i", parse_attributes(inner[2]).get(1, bytes(4)))[0]
                return [_VERDICTS.get(code, f"verdict {code}")]
            value = inner.get(1, b"")
            literal = str(ipaddress.IPv4Address(value)) if len(value) == 4 else value.hex()
            registers[_register(data, 1)] = literal
            return []
        case "nat":
            keyword = "dnat" if _number(data.get(1)) else "snat"
            return [f"{keyword} to {registers.get(8, '?')}"]
        case "masq":
            return ["masquerade"]
    return [name]


def _format_load(name: str, data: Attributes) -> str:
    if name == "meta":
        return _META.get(_number(data.get(2)), "meta ?")
    if name == "ct":
        return _CT.get(_number(data.get(2)), "ct ?")
    if name == "fib":
        return "fib daddr type"
    key = (_number(data.get(2)), _number(data.get(3)), _number(data.get(4)))
    return _PAYLOAD.get(key, "@payload")


def _mask(operand: str, mask: bytes) -> str:
    number = int.from_bytes(mask, "little")
    if operand == "ct state":
        names = ((1, "invalid"), (2, "established"), (4, "related"), (8, "new"))
        return ",".join(flag for bit, flag in names if number & bit)
    if operand == "ct status" and number == 32:
        return "dnat"
    if operand == "ct mark":
        return f"& {number:#x}"
    return str(ipaddress.ip_address(mask)) if len(mask) in (4, 16) else mask.hex()


def _compare(data: Attributes, registers: dict[int, str]) -> str:
    value = parse_attributes(data.get(3, b"")).get(1, b"")
    operand = registers.pop(_register(data, 1), "?")
    sign = "!= " if _number(data.get(2)) == 1 else ""
    if operand.startswith("ct ") and "&" in operand:
        keyword, _, mask = operand.partition(" & ")
        return f"{keyword} {mask}"
    if operand.endswith("name"):
        return f'{operand} {sign}"{_text(value)}"'
    if operand == "meta nfproto":
        return operand + (" ipv4" if value[:1] == b"\x02" else " ipv6")
    if operand == "fib daddr type":
        is_local = struct.unpack("=I", value)[0] == 2
        return operand + (" local" if is_local else f" 0x{value.hex()}")
    if operand == "ip daddr/8":
        return f"ip daddr {value[0]}.0.0.0/8"
    if len(value) == 4 and operand.startswith("ip "):
        return f"{operand} {sign}{ipaddress.IPv4Address(value)}"
    return f"{operand} {sign}0x{value.hex()}"
