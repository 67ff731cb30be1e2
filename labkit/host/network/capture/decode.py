"""Packet decoding: Ethernet, ARP, IPv4, IPv6, ICMP, TCP, UDP, DNS and VXLAN. No I/O.

The input is untrusted. A malformed layer stops decoding and sets `Packet.note`; it never raises.
Field names follow Wireshark's where possible.
"""

from __future__ import annotations

import ipaddress
import re
import struct
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from typing import Any

from labkit.host.network.dns import wire

Fields = dict[str, Any]

ETHERTYPES = {0x0800: "IPv4", 0x0806: "ARP", 0x86DD: "IPv6", 0x8100: "VLAN"}
PROTOCOLS = {
    1: "ICMP", 2: "IGMP", 6: "TCP", 17: "UDP", 50: "ESP", 58: "ICMPv6", 132: "SCTP",
}  # fmt: skip
_ICMP = {
    0: "echo reply", 3: "destination unreachable", 5: "redirect", 8: "echo request",
    11: "time exceeded",
}  # fmt: skip
_UNREACHABLE = ("network", "host", "protocol", "port", "fragmentation needed")
_ICMPV6 = {
    1: "destination unreachable", 2: "packet too big", 3: "time exceeded", 128: "echo request",
    129: "echo reply", 133: "router solicitation", 134: "router advertisement",
    135: "neighbour solicitation", 136: "neighbour advertisement",
}  # fmt: skip
_TCP_FLAGS = ("FIN", "SYN", "RST", "PSH", "ACK", "URG", "ECE", "CWR")
VXLAN_PORT, DNS_PORT = 4789, 53
_RESOLVER = "127.0.0.11"
_DEPTH_MAX = 4
_CONTROL = re.compile("[\\x00-\\x1f\\x7f]")


@dataclass(frozen=True, slots=True)
class Layer:
    """One protocol header with its name, fields, offset and length."""

    name: str
    fields: Fields
    offset: int
    length: int


@dataclass(slots=True)
class Packet:
    """A decoded packet. `note` says why decoding ended early, if it did."""

    layers: list[Layer] = field(default_factory=list)
    payload: bytes = b""
    note: str = ""
    vxlan_ports: Collection[int] = ()
    """The UDP ports besides the standard one on which VXLAN is decoded."""

    def layer(self, name: str) -> Layer | None:
        """Return the innermost layer with that name, or None."""
        return next((layer for layer in reversed(self.layers) if layer.name == name), None)

    @property
    def inner(self) -> Packet:
        """Return the packet without a VXLAN tunnel's headers, whose UDP is not its own."""
        for index, layer in enumerate(self.layers):
            if layer.name == "VXLAN":
                return replace(self, layers=self.layers[index + 1 :])
        return self

    @property
    def opening(self) -> str:
        """Return the payload's first line if it is text (`GET / HTTP/1.1`), otherwise ""."""
        line = self.payload[:200].partition(b"\n")[0].rstrip(b"\r")
        if len(line) < 4 or not all(32 <= byte < 127 for byte in line):
            return ""
        return line[:100].decode()

    @property
    def summary(self) -> str:
        """Return a one-line summary for packet lists."""
        return _summary(self)

    def to_json(self) -> dict[str, Any]:
        """Return the layers, their fields and the summary as JSON."""
        return {
            "summary": self.summary,
            "note": self.note,
            "layers": [
                {"name": layer.name, "offset": layer.offset, "length": layer.length,
                 "fields": layer.fields}
                for layer in self.layers
            ],
            "payload_bytes": len(self.payload),
            "opening": self.opening,
        }  # fmt: skip


def _mac(data: bytes) -> str:
    return ":".join(f"{byte:02x}" for byte in data)


def decode_packet(
    data: bytes, *, is_ethernet: bool = True, vxlan_ports: Collection[int] = ()
) -> Packet:
    """Decode a frame, or with `is_ethernet` False a bare IP packet."""
    packet = Packet(vxlan_ports=vxlan_ports)
    try:
        if is_ethernet:
            _ethernet(packet, data, 0, 0)
        elif data:
            _ip(packet, data, 0, 0x86DD if data[0] >> 4 == 6 else 0x0800, 0)
    except (struct.error, IndexError, ValueError) as error:
        packet.note = f"truncated or malformed: {error}"
    return packet


def _ethernet(packet: Packet, data: bytes, offset: int, depth: int) -> None:
    if len(data) < offset + 14:
        packet.note = "shorter than an Ethernet header"
        return
    kind = struct.unpack_from("!H", data, offset + 12)[0]
    fields: Fields = {
        "dst": _mac(data[offset : offset + 6]),
        "src": _mac(data[offset + 6 : offset + 12]),
        "type": ETHERTYPES.get(kind, f"0x{kind:04x}"),
    }
    size = 14
    # Up to two 802.1Q tags; the VLAN ID is the low 12 bits of each.
    while kind == 0x8100 and size <= 18:
        tag, kind = struct.unpack_from("!HH", data, offset + size)
        fields["vlan"] = tag & 0xFFF
        size += 4
    packet.layers.append(Layer("Ethernet", fields, offset, size))
    if kind == 0x0806:
        _arp(packet, data, offset + size)
    elif kind in (0x0800, 0x86DD):
        _ip(packet, data, offset + size, kind, depth)
    else:
        packet.payload = data[offset + size :]


def _arp(packet: Packet, data: bytes, offset: int) -> None:
    hardware, protocol, hlen, plen, operation = struct.unpack_from("!HHBBH", data, offset)
    # Only IPv4 over Ethernet, whose packet is 28 bytes (RFC 826).
    if (hardware, protocol, hlen, plen) != (1, 0x0800, 6, 4) or len(data) < offset + 28:
        packet.note = "an unsupported type of ARP packet"
        return
    rest = data[offset + 8 : offset + 28]
    fields = {
        "operation": {1: "request", 2: "reply"}.get(operation, operation),
        "sender_mac": _mac(rest[:6]),
        "sender_ip": str(ipaddress.IPv4Address(rest[6:10])),
        "target_mac": _mac(rest[10:16]),
        "target_ip": str(ipaddress.IPv4Address(rest[16:20])),
    }
    packet.layers.append(Layer("ARP", fields, offset, 28))


def _ip(packet: Packet, data: bytes, offset: int, kind: int, depth: int) -> None:
    if kind == 0x0800:
        first_word, tos, total, identification, fragment, ttl, protocol, checksum = (
            struct.unpack_from("!BBHHHBBH", data, offset)
        )
        # The header length counts 4-byte words, and the fragment offset 8-byte units (RFC 791).
        size = (first_word & 15) * 4
        if first_word >> 4 != 4 or size < 20 or len(data) < offset + size:
            packet.note = "not an IPv4 header"
            return
        fields: Fields = {
            "src": str(ipaddress.IPv4Address(data[offset + 12 : offset + 16])),
            "dst": str(ipaddress.IPv4Address(data[offset + 16 : offset + 20])),
            "ttl": ttl,
            "id": identification,
            "protocol": PROTOCOLS.get(protocol, str(protocol)),
            "length": total,
            "dont_fragment": bool(fragment & 0x4000),
            "more_fragments": bool(fragment & 0x2000),
            "fragment_offset": (fragment & 0x1FFF) * 8,
            "dscp": tos >> 2,
            "checksum": checksum,
        }
        packet.layers.append(Layer("IPv4", fields, offset, size))
        # Short Ethernet frames are padded, so the packet may end before the data does.
        end = min(len(data), offset + max(total, size))
        if fragment & 0x1FFF:
            packet.payload, packet.note = data[offset + size : end], "a later fragment"
            return
    else:
        first_word, total, protocol, ttl = struct.unpack_from("!IHBB", data, offset)
        if first_word >> 28 != 6 or len(data) < offset + 40:
            packet.note = "not an IPv6 header"
            return
        size = 40
        end = min(len(data), offset + 40 + total)
        # Skip the hop-by-hop, routing and destination options headers. Their length counts 8-byte
        # units after the first (RFC 8200, section 4).
        while protocol in (0, 43, 60) and offset + size + 8 <= end:
            protocol, extension_size = data[offset + size], (data[offset + size + 1] + 1) * 8
            size += extension_size
        fields = {
            "src": str(ipaddress.IPv6Address(data[offset + 8 : offset + 24])),
            "dst": str(ipaddress.IPv6Address(data[offset + 24 : offset + 40])),
            "hop_limit": ttl,
            "protocol": PROTOCOLS.get(protocol, str(protocol)),
            "length": total,
            "flow_label": first_word & 0xFFFFF,
        }
        packet.layers.append(Layer("IPv6", fields, offset, size))
    _transport(packet, data, offset + size, end, protocol, depth)


def _transport(
    packet: Packet, data: bytes, offset: int, end: int, protocol: int, depth: int
) -> None:
    if protocol == 6:
        _tcp(packet, data, offset, end)
    elif protocol == 17:
        _udp(packet, data, offset, end, depth)
    elif protocol in (1, 58):
        _icmp(packet, data, offset, end, protocol)
    elif protocol == 50:
        spi, sequence = struct.unpack_from("!II", data, offset)
        packet.layers.append(Layer("ESP", {"spi": spi, "seq": sequence}, offset, 8))
        packet.payload = data[offset + 8 : end]
    else:
        packet.payload = data[offset:end]


def _is_dns(packet: Packet, src: int, dst: int) -> bool:
    """Return whether a segment is DNS. A query to Docker's resolver is seen after its DNAT."""
    header = packet.layer("IPv4")
    return DNS_PORT in (src, dst) or (header is not None and header.fields["dst"] == _RESOLVER)


def _tcp(packet: Packet, data: bytes, offset: int, end: int) -> None:
    src, dst, seq, ack, bits, window, checksum, _ = struct.unpack_from("!HHIIHHHH", data, offset)
    # The data offset, in 4-byte words (RFC 9293, 3.1).
    size = (bits >> 12) * 4
    if size < 20:
        packet.note = "not a TCP header"
        return
    flags = [name for number, name in enumerate(_TCP_FLAGS) if bits & 1 << number]
    fields = {
        "src_port": src, "dst_port": dst, "seq": seq, "ack": ack, "flags": flags,
        "window": window, "checksum": checksum,
    }  # fmt: skip
    packet.layers.append(Layer("TCP", fields, offset, size))
    packet.payload = data[offset + size : end]
    # Over TCP, a two-byte length precedes the 12-byte DNS header (RFC 1035, 4.2.2).
    if _is_dns(packet, src, dst) and len(packet.payload) > 14:
        _dns(packet, packet.payload[2:], offset + size + 2)


def _udp(packet: Packet, data: bytes, offset: int, end: int, depth: int) -> None:
    src, dst, size, checksum = struct.unpack_from("!HHHH", data, offset)
    fields = {"src_port": src, "dst_port": dst, "length": size, "checksum": checksum}
    packet.layers.append(Layer("UDP", fields, offset, 8))
    packet.payload = data[offset + 8 : end]
    if _is_dns(packet, src, dst):
        _dns(packet, packet.payload, offset + 8)
    elif (
        dst in (VXLAN_PORT, *packet.vxlan_ports) and len(packet.payload) >= 8 and depth < _DEPTH_MAX
    ):
        flags, vni_field = struct.unpack_from("!B3xI", data, offset + 8)
        # The I flag marks a valid VNI, which is the top 24 bits of its word (RFC 7348, section 5).
        if flags & 0x08:
            layer = Layer("VXLAN", {"vni": vni_field >> 8}, offset + 8, 8)
            packet.layers.append(layer)
            _ethernet(packet, data, offset + 16, depth + 1)


def _icmp(packet: Packet, data: bytes, offset: int, end: int, protocol: int) -> None:
    kind, code, checksum = struct.unpack_from("!BBH", data, offset)
    names = _ICMP if protocol == 1 else _ICMPV6
    fields: Fields = {
        "type": kind, "code": code, "meaning": names.get(kind, f"type {kind}"),
        "checksum": checksum,
    }  # fmt: skip
    if (protocol == 1 and kind in (0, 8)) or (protocol == 58 and kind in (128, 129)):
        fields["id"], fields["seq"] = struct.unpack_from("!HH", data, offset + 4)
    elif protocol == 1 and kind == 3 and code < len(_UNREACHABLE):
        fields["meaning"] = f"{_UNREACHABLE[code]} unreachable" if code < 4 else _UNREACHABLE[4]
    elif protocol == 58 and kind in (135, 136) and end >= offset + 24:
        fields["target"] = str(ipaddress.IPv6Address(data[offset + 8 : offset + 24]))
    packet.layers.append(Layer("ICMP" if protocol == 1 else "ICMPv6", fields, offset, 8))
    packet.payload = data[offset + 8 : end]


def _escape(text: str) -> str:
    """Escape control characters (RFC 1035, 5.1), so that a sender cannot control a terminal."""
    return _CONTROL.sub(lambda match: f"\\{ord(match[0]):03d}", text)


def _dns(packet: Packet, data: bytes, offset: int) -> None:
    try:
        message = wire.decode(data)
    except wire.DnsError:
        return
    fields = {
        "id": message.id,
        "response": message.is_response,
        "rcode": wire.RCODES[message.rcode] if message.rcode < 6 else message.rcode,
        "questions": [
            {"name": _escape(name), "type": wire.TYPES.get(kind, str(kind))}
            for name, kind in message.questions
        ],
        "answers": [
            {"name": _escape(record.name), "type": wire.TYPES.get(record.kind, str(record.kind)),
             "ttl": record.ttl_s, "value": _escape(record.text)}
            for record in message.answers
        ],
    }  # fmt: skip
    packet.layers.append(Layer("DNS", fields, offset, len(data)))


def _summary(packet: Packet) -> str:
    if not packet.layers:
        return packet.note or "empty"
    if packet.layer("VXLAN") is not None:
        return _tunnel_summary(packet)
    last = packet.layers[-1]
    fields = last.fields
    ip = packet.layer("IPv4") or packet.layer("IPv6")
    endpoints = f"{ip.fields['src']} → {ip.fields['dst']}" if ip is not None else ""
    match last.name:
        case "ARP":
            if fields["operation"] == "request":
                return f"ARP who has {fields['target_ip']}? Tell {fields['sender_ip']}"
            return f"ARP {fields['sender_ip']} is at {fields['sender_mac']}"
        case "TCP":
            size = f" {len(packet.payload)} bytes" if packet.payload else ""
            assert ip is not None
            return (
                f"TCP {_format_endpoint(ip, fields['src_port'], 'src')} → "
                f"{_format_endpoint(ip, fields['dst_port'], 'dst')} "
                f"[{','.join(fields['flags'])}]{size}"
            )
        case "UDP":
            assert ip is not None
            return (
                f"UDP {_format_endpoint(ip, fields['src_port'], 'src')} → "
                f"{_format_endpoint(ip, fields['dst_port'], 'dst')} "
                f"{len(packet.payload)} bytes"
            )
        case "DNS":
            query = ", ".join(f"{row['type']} {row['name']}" for row in fields["questions"])
            if not fields["response"]:
                return f"DNS {endpoints} {query}?"
            values = ", ".join(row["value"] for row in fields["answers"])
            return f"DNS {endpoints} {query}: {values or fields['rcode']}"
        case "ICMP" | "ICMPv6":
            seq = f" seq {fields['seq']}" if "seq" in fields else ""
            return f"{last.name} {endpoints} {fields['meaning']}{seq}"
        case "ESP":
            return f"ESP {endpoints} {len(packet.payload)} encrypted bytes"
        case "Ethernet":
            return f"Ethernet {fields['src']} → {fields['dst']} {fields['type']}"
    protocol = "" if ip is None else str(ip.fields["protocol"])
    return f"{protocol or last.name} {endpoints}".strip()


def _tunnel_summary(packet: Packet) -> str:
    """Summarize the outer headers first: only they decide where the packet goes."""
    index = [layer.name for layer in packet.layers].index("VXLAN")
    ip, udp, vxlan = packet.layers[index - 2 : index + 1]
    return (
        f"VXLAN {ip.fields['src']} → {_format_endpoint(ip, udp.fields['dst_port'], 'dst')} "
        f"VNI {vxlan.fields['vni']}, carrying {packet.inner.summary}"
    )


def _format_endpoint(ip: Layer, port: int, end: str) -> str:
    address = ip.fields[end]
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
