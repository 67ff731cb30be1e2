"""Keys that identify a packet across routing and address translation. No I/O.

Routing and NAT preserve the IP identification, the payload and the TCP or ICMP sequence numbers.
They rewrite only addresses, ports, TTL and checksums.
"""

from __future__ import annotations

import ipaddress
from typing import Any

from labkit.host.network.capture.decode import Packet

_PAYLOAD_KEY_BYTES = 64
"""The payload prefix that, with its length, distinguishes otherwise identical packets."""

Ends = tuple[str, str, int, str, int]
"""A 5-tuple: protocol, source, source port, destination and its port (ICMP: the identifier)."""


def invariant_key(packet: Packet) -> tuple[Any, ...] | None:
    """Return the fields that stay the same at every hop, or None if there are none."""
    packet = packet.inner
    ip = packet.layer("IPv4") or packet.layer("IPv6")
    if ip is None:
        arp = packet.layer("ARP")
        return None if arp is None else ("ARP", *sorted(arp.fields.items(), key=str))
    parts: list[Any] = [ip.name, ip.fields.get("id", ip.fields.get("flow_label"))]
    if ipaddress.ip_address(ip.fields["dst"]).is_multicast:
        # Multicast addresses are never translated, and the packets are otherwise nearly identical.
        parts += [ip.fields["src"], ip.fields["dst"]]
    tcp, udp = packet.layer("TCP"), packet.layer("UDP")
    icmp = packet.layer("ICMP") or packet.layer("ICMPv6")
    if tcp is not None:
        parts += ["TCP", tcp.fields["seq"], tcp.fields["ack"], tuple(tcp.fields["flags"])]
    elif udp is not None:
        parts += ["UDP", udp.fields["length"]]
    elif icmp is not None:
        parts += [icmp.name, icmp.fields["type"], icmp.fields.get("seq")]
    return (*parts, len(packet.payload), packet.payload[:_PAYLOAD_KEY_BYTES])


def ends(packet: Packet) -> Ends | None:
    """Return the packet's current protocol, addresses and ports."""
    packet = packet.inner
    ip = packet.layer("IPv4") or packet.layer("IPv6")
    if ip is None:
        return None
    transport = packet.layer("TCP") or packet.layer("UDP")
    if transport is not None:
        source_port, destination_port = transport.fields["src_port"], transport.fields["dst_port"]
    else:
        transport = packet.layer("ICMP") or packet.layer("ICMPv6")
        source_port = destination_port = -1 if transport is None else transport.fields.get("id", -1)
    name = "" if transport is None else transport.name
    return name, ip.fields["src"], source_port, ip.fields["dst"], destination_port


def header_key(packet: Packet) -> tuple[Any, ...] | None:
    """Return a key from the current headers only, for kernel traces and ICMP error quotes."""
    ip = packet.layer("IPv4") or packet.layer("IPv6")
    if ip is None:
        return None
    tcp = packet.layer("TCP")
    sequence = (tcp.fields["seq"],) if tcp is not None else ()
    return ip.fields.get("id", ip.fields.get("flow_label")), ends(packet), *sequence
