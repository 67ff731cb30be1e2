"""Packet capture with AF_PACKET sockets created in the namespaces that a packet crosses.

One socket in the lab host's namespace covers every veth, bridge and the uplink; one in each
container covers its eth0. The kernel timestamps each packet, and each socket delivers packets in
order. A capture is limited in packets, bytes and duration, and stops automatically.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
import time
from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

from labkit.base.dockerapi.ids import new_id
from labkit.host.network.capture.decode import Packet, decode_packet
from labkit.host.network.capture.nft_trace import Tracer
from labkit.host.network.capture.packet_keys import ends, invariant_key
from labkit.host.network.capture.pcap import write_pcap

HOP_GAP_NS = 2_000_000_000
"""Hops of one packet follow each other within microseconds; retransmissions take longer."""

_ETH_P_ALL = 3
_SO_TIMESTAMPNS = 35
_SOL_PACKET, _PACKET_STATISTICS = 263, 6
_SNAP_BYTES = 65535
_BURST = 128
_TICK_S, _PER_TICK = 0.05, 1000
"""A rate limit that keeps the daemon responsive in a flood. The kernel counts the drops."""
_SO_RCVBUFFORCE = 33
_DRAINING_S = 0.3
_UNMATCHED_BYTES_MAX, _FOLLOWED_MAX, _HOPS_MAX = 256 << 10, 4096, 40_000
# linux/if_packet.h: PACKET_HOST, _BROADCAST, _MULTICAST, _OTHERHOST and _OUTGOING.
_TYPES = {0: "in", 1: "in", 2: "in", 3: "in", 4: "out"}
_OTHER_HOST = 3
_ETHERNET_DEVICES = (1, 772)
"""ARPHRD_ETHER and ARPHRD_LOOPBACK, whose frames begin with an Ethernet header."""


@dataclass(frozen=True, slots=True)
class Interface:
    """The role of an interface of the lab host."""

    kind: str
    """The role: `bridge`, `cable` (a container's host-side veth) or `outside` (the uplink). Between
    nodes also `vtep` (an overlay's VXLAN device) and `underlay`.
    """
    words: str
    network: str = ""
    container: str = ""


@dataclass(frozen=True, slots=True)
class CapturePoint:
    """A network namespace in which packets are captured."""

    kind: str
    """`container` or `host`."""
    name: str
    interfaces: dict[str, Interface] = field(default_factory=dict)
    """The interfaces to capture on; empty means all."""
    addresses: frozenset[str] = frozenset()
    """The namespace's own addresses, at which packets terminate."""


@dataclass(slots=True)
class Captured:
    """One packet as captured at one interface."""

    number: int
    at_ns: int
    place: int
    """The index into `Capture.places`."""
    interface: str
    direction: str
    """The direction, `in` or `out`, relative to the interface's namespace."""
    length: int
    data: bytes
    is_ethernet: bool = True
    is_stray: bool = False
    """True if addressed to another MAC: bridges flood frames for unknown destinations."""
    vxlan_ports: Collection[int] = ()
    same: int | None = None
    """A hash that identifies the packet at every hop (packet_keys.py), or None."""
    _packet: Packet | None = None

    @property
    def packet(self) -> Packet:
        """Return the decoded packet, decoding it on first use."""
        packet = self._packet
        if packet is None:
            packet = self._packet = decode_packet(
                self.data, is_ethernet=self.is_ethernet, vxlan_ports=self.vxlan_ports
            )
        return packet

    def discard_decoded(self) -> None:
        """Discard the decoded packet, which takes ten times the memory of the raw bytes."""
        self._packet = None


def packet_socket() -> socket.socket:
    """Open a socket that receives every packet in this thread's namespace. Raises OSError."""
    handle = socket.socket(
        socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.htons(_ETH_P_ALL)
    )
    handle.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
    for option in (socket.SO_RCVBUF, _SO_RCVBUFFORCE):  # the second may exceed rmem_max
        with contextlib.suppress(OSError):
            handle.setsockopt(socket.SOL_SOCKET, option, 4 << 20)
    return handle


class Capture:
    """A packet capture, bound to the event loop on which it is created.

    `addresses` are the target's addresses; traffic that does not involve the target is discarded.
    """

    def __init__(
        self,
        target: str,
        filter_text: str,
        wanted: Callable[[Packet], bool],
        *,
        kind: str = "host",
        addresses: frozenset[str] = frozenset(),
        packets_max: int = 2000,
        bytes_max: int = 16 << 20,
        duration_s: float = 60.0,
    ) -> None:
        self.id = new_id()[:12]
        self.target, self.kind = target, kind
        self.addresses = addresses
        self.filter_text = filter_text
        self.places: list[CapturePoint] = []
        self.spans_nodes = False
        """True if the capture covers all nodes; containers are then named NODE/NAME."""
        self.members = {target}
        """The containers that the target stands for; a service has one for each task."""
        self.destinations: set[tuple[str, int]] = set()
        """Addresses and ports that lead to the target. A packet may be lost on the way."""
        self.request: dict[str, Any] = {}
        """The request that the overlay view has sent during this capture, if any."""
        self.translations: dict[Any, Any] = {}
        """What the nodes' connection tracking has reported, which it forgets within minutes."""
        self.vxlan_ports: set[int] = set()
        """The UDP ports of the VXLAN devices that existed when the capture began."""
        self.tunnel_ends: list[dict[str, Any]] = []
        """The ends of the users' tunnels, as they were when the capture began."""
        self.packets: list[Captured] = []
        self.started_ns = time.time_ns()
        self.ended_ns = 0
        self.why_ended = ""
        self.dropped = 0
        self.tracer: Tracer | None = None
        self._matches_filter = wanted
        self._target_packets = 0
        self._tick_at, self._read_in_tick = 0.0, 0
        self._unmatched: deque[Captured] = deque()
        self._unmatched_bytes = 0
        self._followed: dict[int | None, int] = {}
        self._packets_max, self._bytes_max = packets_max, bytes_max
        self._bytes = 0
        self._sockets: list[socket.socket] = []
        self._loop = asyncio.get_running_loop()
        self._timer = self._loop.call_later(duration_s, self.stop, "it reached its time limit")

    @property
    def is_running(self) -> bool:
        return not self.ended_ns

    def watch(self, place: CapturePoint, handle: socket.socket) -> None:
        """Capture packets from the socket `handle`, and take ownership of it."""
        place_index = len(self.places)
        self.places.append(place)
        self._sockets.append(handle)
        self._listen(handle.fileno(), self._read_packets, place_index, handle)

    def trace(self, tracer: Tracer) -> None:
        """Collect the kernel's nftables trace for the duration of the capture."""
        self.tracer = tracer
        self._listen(tracer.handle.fileno(), tracer.read)

    def _listen(self, descriptor: int, read: Callable[..., object], *arguments: Any) -> None:
        """Call `read` when the descriptor is readable, subject to the rate limit."""
        if self.ended_ns:
            return

        def ready() -> None:
            now = self._loop.time()
            if now - self._tick_at >= _TICK_S:
                self._tick_at, self._read_in_tick = now, 0
            if self._read_in_tick < _PER_TICK:
                self._read_in_tick += _BURST
                read(*arguments)
                return
            self._loop.remove_reader(descriptor)
            self._loop.call_later(_TICK_S, self._listen, descriptor, read, *arguments)

        self._loop.add_reader(descriptor, ready)

    def read_waiting(self) -> None:
        """Read a burst from every socket now, whatever the rate limit."""
        for place_index, handle in enumerate(self._sockets):
            self._read_packets(place_index, handle)

    def _read_packets(self, place_index: int, handle: socket.socket) -> bool:
        """Read a burst of packets from a socket, and return whether more may be waiting."""
        interfaces = self.places[place_index].interfaces
        for _ in range(_BURST):
            try:
                data, ancillary, _flags, address = handle.recvmsg(_SNAP_BYTES, 64)
            except OSError:
                return False
            name, _, packet_type, device, _ = address
            if interfaces and name not in interfaces:
                if not name.startswith("veth") or self.spans_nodes or self.kind == "underlay":
                    continue
                # Its container has started since the capture did.
                words = f"{name}, the host's end of a new container's interface"
                interfaces[name] = Interface("cable", words, container="a new container")
            at_ns = time.time_ns()
            for level, kind, value in ancillary:
                if (level, kind) == (socket.SOL_SOCKET, _SO_TIMESTAMPNS) and len(value) >= 16:
                    seconds, fraction = struct.unpack("=qq", value[:16])
                    at_ns = seconds * 1_000_000_000 + fraction
            self._filter_packet(
                Captured(
                    0, at_ns, place_index, name, _TYPES.get(packet_type, "in"),
                    len(data), data, device in _ETHERNET_DEVICES, packet_type == _OTHER_HOST,
                    self.vxlan_ports,
                )
            )  # fmt: skip
            if self._is_full and not self.ended_ns:
                self.stop(f"it holds {self._target_packets} packets")
                return False
        return True

    @property
    def _is_full(self) -> bool:
        return (
            self._target_packets >= self._packets_max
            or self._bytes >= self._bytes_max
            or len(self.packets) >= _HOPS_MAX
        )

    def _filter_packet(self, captured: Captured) -> None:
        """Keep packets that match the filter, and the same packets at all other hops.

        After NAT, a packet's addresses and ports may no longer match the filter. A path that ended
        there would look like packet loss.
        """
        key = invariant_key(captured.packet)
        packet_hash = captured.same = None if key is None else hash(key)
        is_followed = abs(captured.at_ns - self._followed.get(packet_hash, 0)) < HOP_GAP_NS
        if not is_followed:
            if (
                self._is_full
                or not self._involves_target(captured)
                or not self._matches_filter(captured.packet)
            ):
                self._buffer_unmatched(captured)
                return
            if packet_hash is not None:
                self._follow(packet_hash, captured.at_ns)
        self._store(captured)

    def _buffer_unmatched(self, captured: Captured) -> None:
        """Buffer an unmatched packet briefly, because it may match at a later hop."""
        captured.discard_decoded()
        self._unmatched.append(captured)
        self._unmatched_bytes += captured.length
        while self._unmatched_bytes > _UNMATCHED_BYTES_MAX:
            self._unmatched_bytes -= self._unmatched.popleft().length

    def _involves_target(self, captured: Captured) -> bool:
        """Return whether the packet was seen at, sent by or addressed to the target."""
        if self.kind in ("host", "underlay") or self.is_own(captured):
            return True
        place = self.places[captured.place]
        interface = place.interfaces.get(captured.interface)
        if self.kind == "network" and interface is not None and interface.network == self.target:
            return True
        if (arp := captured.packet.layer("ARP")) is not None:
            addresses = (arp.fields["sender_ip"], arp.fields["target_ip"])
            return self.spans_nodes and not self.addresses.isdisjoint(addresses)
        if (packet_ends := ends(captured.packet)) is None:
            return False
        sides = (packet_ends[1:3], packet_ends[3:5])
        return any(side[0] in self.addresses or side in self.destinations for side in sides)

    def _follow(self, packet_hash: int, at_ns: int) -> None:
        if len(self._followed) >= _FOLLOWED_MAX:
            del self._followed[next(iter(self._followed))]
        self._followed[packet_hash] = at_ns
        for earlier in list(self._unmatched):
            if earlier.same == packet_hash and abs(at_ns - earlier.at_ns) < HOP_GAP_NS:
                self._store(earlier)
                self._unmatched.remove(earlier)
                self._unmatched_bytes -= earlier.length

    def _store(self, captured: Captured) -> None:
        captured.number = len(self.packets)
        self.packets.append(captured)
        self._bytes += captured.length
        self._target_packets += self.is_own(captured)
        captured.discard_decoded()

    def stop(self, why: str = "it was stopped") -> None:
        """Stop capturing. The packets captured so far are kept."""
        if self.ended_ns:
            return
        self.ended_ns, self.why_ended = time.time_ns(), why
        self._timer.cancel()
        deadline = self._loop.time() + _DRAINING_S
        for place_index, handle in enumerate(self._sockets):
            self._loop.remove_reader(handle.fileno())
            # Queued packets arrived before the capture stopped.
            while self._loop.time() < deadline and self._read_packets(place_index, handle):
                pass
            with contextlib.suppress(OSError):
                # struct tpacket_stats: packets, then drops (packet(7)).
                counts = handle.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8)
                self.dropped += struct.unpack("=II", counts)[1]
            handle.close()
        self._sockets.clear()
        if self.tracer is not None:
            self._loop.remove_reader(self.tracer.handle.fileno())
            self.tracer.read()
            self.tracer.close()

    def ordered(self) -> list[Captured]:
        """Return the packets by time; for equal timestamps, outbound comes before inbound."""
        return sorted(
            self.packets,
            key=lambda captured: (captured.at_ns, captured.direction == "in", captured.number),
        )

    def where(self, found: Captured) -> str:
        """Return a description of the interface at which a packet was captured."""
        place = self.places[found.place]
        interface = place.interfaces.get(found.interface)
        return f"{found.interface} of {place.name}" if interface is None else interface.words

    def is_own(self, found: Captured) -> bool:
        """Return whether the packet was captured at the target's own interface.

        A packet is captured at every interface that it crosses. A packet list shows it once: at the
        container's interface or at the network's bridge.
        """
        place = self.places[found.place]
        if self.kind == "container":
            is_echo = found.interface == "lo" and found.direction == "in"
            is_target = place.kind == "container" and place.name in self.members
            return is_target and not is_echo and not found.is_stray
        if self.kind == "lan":  # macvlan and ipvlan have no bridge: use the containers
            ip = found.packet.layer("IPv4") or found.packet.layer("IPv6")
            is_sent = ip is not None and ip.fields["src"] in self.addresses
            return place.kind == "container" and (found.direction == "out") == is_sent
        interface = place.interfaces.get(found.interface)
        if self.kind == "pods":  # where the packet enters the node from a pod's veth
            return interface is not None and interface.kind == "cable" and found.direction == "in"
        if interface is None or (self.kind == "network" and interface.network != self.target):
            return False
        return found.direction == ("out" if interface.kind == "bridge" else "in")

    def describe(self) -> dict[str, Any]:
        """Return the capture's metadata as JSON, without its packets."""
        return {
            "id": self.id,
            "target": self.target,
            "kind": self.kind,
            "nodes": self.spans_nodes,
            "request": self.request,
            "filter": self.filter_text,
            "running": self.is_running,
            "started_ns": self.started_ns,
            "ended_ns": self.ended_ns,
            "why_ended": self.why_ended,
            "packets": len(self.packets),
            "bytes": self._bytes,
            "dropped": self.dropped,
            "places": [
                {
                    "kind": place.kind,
                    "name": place.name,
                    "addresses": sorted(place.addresses),
                    "interfaces": {
                        name: interface.words for name, interface in place.interfaces.items()
                    },
                }
                for place in self.places
            ],
        }

    def rows(self, after: int = -1, *, own: bool = False) -> list[dict[str, Any]]:
        """Return the decoded packets numbered above `after`; with `own`, only those at the
        target.
        """
        selected = self.packets[max(0, after + 1) :]
        if own:
            selected = [captured for captured in selected if self.is_own(captured)]
        rows = [
            {
                "n": captured.number,
                "at_ns": captured.at_ns,
                "place": captured.place,
                "interface": captured.interface,
                "where": self.where(captured),
                "direction": captured.direction,
                "length": captured.length,
                "own": self.is_own(captured),
                **captured.packet.to_json(),
            }
            for captured in selected
        ]
        for captured in selected:
            captured.discard_decoded()
        return rows

    def pcap(self, places: Sequence[int] = (), *, own: bool = False) -> Iterator[bytes]:
        """Return a pcap file of `places` (default: all) in chunks; with `own`, each packet once."""
        records = (
            (captured.at_ns, captured.length, captured.data)
            for captured in self.ordered()
            if captured.is_ethernet
            and (not places or captured.place in places)
            and (not own or self.is_own(captured))
        )
        return write_pcap(islice(records, self._packets_max) if own else records)
