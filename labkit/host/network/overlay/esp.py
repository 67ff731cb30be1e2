"""Userspace ESP with AES-GCM (RFC 4106) for overlay traffic, on kernels without IPsec.

VXLAN device → seal0 → this process → ESP packets on the underlay → the other node's process …

`seal0` is a TUN device with a tunnel address for each node: 198.18.99.102 for 192.168.99.102. It
outlives this process and then drops all traffic, so nothing leaves unencrypted. Each direction
between two nodes has its own keys, which rotate with the network's keys.

The module runs as a separate process (`python -m`) and reads JSON lines: first its configuration
and keys, by VNI and epoch, then replacement keys. EOF on stdin means that labkitd has died; the
process then continues until a successor starts or the host exits.
"""

from __future__ import annotations

import base64
import contextlib
import fcntl
import json
import os
import selectors
import socket
import struct
import sys
from collections.abc import Iterable
from ipaddress import IPv4Address
from typing import Any, NamedTuple

from labkit.base.network.address_ranges import TUNNELS
from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.namespaces import enter
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import Message, NetlinkSocket

DEVICE = "seal0"
_MTU = 1440
"""ESP in tunnel mode adds up to 57 bytes, and an Ethernet frame carries 1500."""
# VXLAN adds IP (20), UDP (8), VXLAN (8) and inner Ethernet (14) headers.
OVERLAY_MTU = _MTU - 50
_ESP, _IN_IP = 50, 4
_VNI_AT = slice(32, 35)
"""The position of the VNI, after the IP and UDP headers and the VXLAN flags."""
_WINDOW = 1024
_BURST = 64
_INBOUND_MAX = 4096
TABLE = ("inet", "labkit-sealed")
SEALED = TUNNELS
_NAME = f"\0labkit-{DEVICE}"
_HANDOVER_TIMEOUT_S = 10.0
# linux/if_tun.h
_TUNSETIFF, _TUNSETPERSIST = 0x400454CA, 0x400454CB
_IFF_TUN, _IFF_NO_PI = 0x0001, 0x1000
_SO_SNDBUFFORCE, _SO_RCVBUFFORCE = 32, 33

Keys = dict[int, dict[int, bytes]]
"""The encryption keys, by VNI and epoch."""


def tunnel_address(address: IPv4Address) -> IPv4Address:
    """Return a node's tunnel address, which is routed through `seal0`."""
    return IPv4Address(SEALED.network_address.packed[:2] + address.packed[2:])


def key_material(key: bytes, spi: bytes, source: bytes, target: bytes) -> bytes:
    """Derive the AES key and nonce salt for one direction between two nodes."""
    from cryptography.hazmat.primitives.hashes import SHA256
    from cryptography.hazmat.primitives.kdf.hkdf import HKDF

    # 32 bytes of key and 4 of salt (RFC 4106, 8.1).
    return HKDF(SHA256(), 36, None, b"esp" + spi + source + target).derive(key)


class _Cipher:
    """AES-256-GCM for one direction between two nodes."""

    def __init__(self, key: bytes, spi: bytes, source: bytes, target: bytes) -> None:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        material = key_material(key, spi, source, target)
        self.cipher, self.salt = AESGCM(material[:32]), material[32:]


class Outbound:
    """The outbound security association of one network to one node."""

    def __init__(self, key: bytes, epoch: int, source: bytes, target: bytes) -> None:
        # The SPI's top three bits tell the receiver which epoch's key to derive from.
        spi = (epoch & 7) << 29 | int.from_bytes(os.urandom(4), "big") >> 3
        self._spi = struct.pack("!I", spi)
        self._cipher = _Cipher(key, self._spi, source, target)
        self._sequence = 0
        # Start at a random IV, so that a restarted process does not repeat a nonce.
        self._iv = int.from_bytes(os.urandom(8), "big")

    @property
    def is_exhausted(self) -> bool:
        """Return whether the sequence numbers are exhausted; they must never wrap."""
        return self._sequence >= 0xFFFFFFFF

    def seal(self, packet: bytes) -> bytes:
        """Encrypt an IP packet and return the ESP payload."""
        self._sequence += 1
        self._iv = (self._iv + 1) & 0xFFFFFFFFFFFFFFFF
        iv = self._iv.to_bytes(8, "big")
        header = self._spi + struct.pack("!I", self._sequence)
        # RFC 4303, 2.4: the payload and two trailer bytes are padded to four with 1, 2, 3.
        padding = -(len(packet) + 2) & 3
        trailer = bytes(range(1, padding + 1)) + bytes((padding, _IN_IP))
        cipher = self._cipher
        return header + iv + cipher.cipher.encrypt(cipher.salt + iv, packet + trailer, header)


class _Association(NamedTuple):
    """An inbound security association: the cipher and replay window of one SPI."""

    key: bytes
    cipher: _Cipher
    seen: list[int]
    """The replay window: the highest sequence number and a bitmap of those below it."""


class Inbound:
    """The inbound security associations. Altered, replayed and unauthenticated packets are
    dropped.
    """

    def __init__(self, own: bytes) -> None:
        self._local_address = own
        self._keys: Keys = {}
        self._associations: dict[tuple[bytes, bytes], _Association] = {}

    def set_keys(self, keys: Keys) -> None:
        """Replace the decryption keys."""
        self._keys = keys
        valid_keys = {key for epochs in keys.values() for key in epochs.values()}
        self._associations = {
            spi: association
            for spi, association in self._associations.items()
            if association.key in valid_keys
        }

    def open(self, source: bytes, payload: bytes) -> bytes | None:
        """Decrypt an ESP payload and return the IP packet, or None if it fails a check."""
        from cryptography.exceptions import InvalidTag

        # The SPI and sequence number (8), IV (8), trailer (2) and authentication tag (16).
        if len(payload) < 34:
            return None
        spi, header, iv, body = payload[:4], payload[:8], payload[8:16], payload[16:]
        cached = self._associations.get((source, spi))
        for association in (cached,) if cached is not None else self._candidates(source, spi):
            try:
                plaintext = association.cipher.cipher.decrypt(
                    association.cipher.salt + iv, body, header
                )
            except InvalidTag:
                continue
            break
        else:
            return None
        if cached is None:
            if len(self._associations) >= _INBOUND_MAX:
                self._associations.clear()
            self._associations[source, spi] = association
        if (
            not _check_replay(association.seen, int.from_bytes(payload[4:8], "big"))
            or plaintext[-1] != _IN_IP
        ):
            return None
        # The trailer ends with the length of the padding and the next header (RFC 4303, section 2).
        packet = plaintext[: -2 - plaintext[-2]]
        # Reject spoofing: the inner addresses must match the sender and this node.
        return (
            packet
            if packet[14:16] == source[2:] and packet[18:20] == self._local_address[2:]
            else None
        )

    def _candidates(self, source: bytes, spi: bytes) -> Iterable[_Association]:
        for epochs in self._keys.values():
            for epoch, key in epochs.items():
                if epoch & 7 == spi[0] >> 5:
                    yield _Association(key, _Cipher(key, spi, source, self._local_address), [0, 0])


def _check_replay(window: list[int], sequence: int) -> bool:
    """Return whether a sequence number passes the replay check (RFC 4303, 3.4.3)."""
    highest, bits = window
    if sequence > highest:
        shift = min(sequence - highest, _WINDOW)
        window[:] = sequence, (bits << shift | 1) & ((1 << _WINDOW) - 1)
        return True
    offset = highest - sequence
    if offset >= _WINDOW or bits >> offset & 1:
        return False
    window[1] = bits | 1 << offset
    return True


# -- kernel configuration ----------------------------------------------------


def _open_device(local_address: IPv4Address) -> int:
    """Open the TUN device, assign its address and bring it up. Raises OSError or NetlinkError."""
    handle = os.open("/dev/net/tun", os.O_RDWR | os.O_CLOEXEC | os.O_NONBLOCK)
    request = struct.pack("16sH22x", DEVICE.encode(), _IFF_TUN | _IFF_NO_PI)
    fcntl.ioctl(handle, _TUNSETIFF, request)
    fcntl.ioctl(handle, _TUNSETPERSIST, 1)
    index = rtnetlink.index_of(DEVICE)
    with NetlinkSocket() as sock:
        sock.send(
            [
                rtnetlink.set_link(index, up=True, mtu=_MTU),
                *tunnel_address_requests(index, local_address),
            ]
        )
    return handle


def tunnel_address_requests(index: int, own: IPv4Address) -> list[Message]:
    """Build the requests that route the nodes' tunnel addresses through device `index`."""
    return [
        rtnetlink.add_address(index, f"{tunnel_address(own)}/{SEALED.prefixlen}"),
        # Without the device, they must be unreachable and never routed to the underlay.
        rtnetlink.add_route(str(SEALED), metric=4096, route_type=7),  # RTN_UNREACHABLE
    ]


def drop_unencrypted(numbers: Iterable[int]) -> None:
    """Accept VXLAN frames with these VNIs only from `seal0`. Raises NetlinkError."""
    vnis = sorted(numbers)
    messages: list[Message] = [nft.add_table(*TABLE), nft.delete_table(*TABLE)]
    if vnis:
        # The VXLAN header holds the VNI in the top three bytes of its second word (RFC 7348).
        elements = [nft.Element((number << 8).to_bytes(4, "big")) for number in vnis]
        messages += [
            nft.add_table(*TABLE),
            nft.add_set(*TABLE, "networks", [(4, 4)], identifier=1),
            nft.add_elements(*TABLE, "networks", elements),
            nft.add_chain(*TABLE, "in-clear", kind="filter", hook="prerouting", priority=-300),
            nft.add_rule(
                *TABLE, "in-clear",
                [
                    expr.meta("iifname"), expr.cmp(nft.key(DEVICE).ljust(16, b"\0"), differs=True),
                    expr.meta("l4proto"), expr.cmp(b"\x11"),
                    expr.payload("transport", 2, 2), expr.cmp(struct.pack("!H", 4789)),
                    expr.payload("transport", 12, 4), expr.lookup("networks"),
                    expr.counter(), expr.verdict(nft.DROP),
                ],
            ),
        ]  # fmt: skip
    with nft.open_socket() as sock:
        nft.commit(sock, messages)


def remove() -> None:
    """Remove the device, route and rules when the host leaves its last encrypted network."""
    drop_unencrypted(())
    index = rtnetlink.index_of(DEVICE)
    with NetlinkSocket() as sock:
        if index:
            sock.send([rtnetlink.delete_link(index)])
        sock.send([rtnetlink.delete_route(str(SEALED), metric=4096)])


# -- the process ----------------------------------------------------------------------------------


class _EspTunnel:
    """The packet loop that encrypts from the TUN device and decrypts from the underlay."""

    def __init__(self, own: IPv4Address) -> None:
        self._local_address = own.packed
        self._device = _open_device(own)
        self._wire = socket.socket(socket.AF_INET, socket.SOCK_RAW, _ESP)
        self._wire.setblocking(False)
        for option in (_SO_RCVBUFFORCE, _SO_SNDBUFFORCE):  # buffer bursts while the CPU is busy
            with contextlib.suppress(OSError):
                self._wire.setsockopt(socket.SOL_SOCKET, option, 8 << 20)
        self._outbound: dict[tuple[bytes, bytes], Outbound] = {}
        self._inbound = Inbound(self._local_address)
        self._keys: Keys = {}
        self._stdin_buffer = b""

    def set_keys(self, keys: dict[str, dict[str, str]]) -> None:
        """Replace all keys."""
        self._keys = {
            int(vni): {int(epoch): base64.b64decode(key) for epoch, key in epochs.items()}
            for vni, epochs in keys.items()
        }
        self._inbound.set_keys(self._keys)
        self._outbound.clear()

    def run(self, successor: socket.socket, host: int | None) -> None:
        """Relay packets until a successor connects or the host exits.

        `host` is a pidfd. If it is None, stop when labkitd exits instead.
        """
        with selectors.DefaultSelector() as selector:
            selector.register(self._device, selectors.EVENT_READ, self._encrypt_outbound)
            selector.register(self._wire, selectors.EVENT_READ, self._decrypt_inbound)
            selector.register(sys.stdin.fileno(), selectors.EVENT_READ, self._read_keys)
            selector.register(successor, selectors.EVENT_READ, lambda: _is_successor(successor))
            if host is not None:
                selector.register(host, selectors.EVENT_READ, lambda: True)
            while True:
                for ready, _ in selector.select():
                    if not ready.data():
                        continue
                    if ready.fd != sys.stdin.fileno() or host is None:
                        return
                    selector.unregister(ready.fd)

    def _read_keys(self) -> bool:
        """Read new keys from stdin, and return whether it has reached EOF."""
        data = os.read(sys.stdin.fileno(), 1 << 16)
        *lines, self._stdin_buffer = (self._stdin_buffer + data).split(b"\n")
        if lines:
            self.set_keys(json.loads(lines[-1]))
        return not data

    def _encrypt_outbound(self) -> None:
        for _ in range(_BURST):
            try:
                packet = os.read(self._device, 65535)
            except BlockingIOError:
                return
            # Bytes 12 to 15 of an IPv4 header are the source, 16 to 19 the destination (RFC 791).
            target, vni = packet[16:20], packet[_VNI_AT]
            association = self._outbound.get((target, vni))
            if association is None or association.is_exhausted:
                association = self._association(target, vni)
                if association is None:
                    continue
            node = self._node_behind(target)
            # Drop the packet if the queue is full or there is no route.
            with contextlib.suppress(OSError):
                self._wire.sendto(association.seal(packet), (socket.inet_ntoa(node), 0))

    def _node_behind(self, tunnel: bytes) -> bytes:
        """Invert `tunnel_address`. All nodes are in one /16, so this node supplies the prefix."""
        return self._local_address[:2] + tunnel[2:]

    def _association(self, target: bytes, vni: bytes) -> Outbound | None:
        epochs = self._keys.get(int.from_bytes(vni, "big"))
        if not epochs or len(vni) < 3:
            return None
        # The middle of the three epochs is current; the others allow for clock skew.
        epoch = sorted(epochs)[len(epochs) // 2]
        association = Outbound(epochs[epoch], epoch, self._local_address, self._node_behind(target))
        self._outbound[target, vni] = association
        return association

    def _decrypt_inbound(self) -> None:
        for _ in range(_BURST):
            try:
                packet = self._wire.recv(65535)
            except BlockingIOError:
                return
            size = (packet[0] & 15) * 4  # a raw socket includes the IP header; IHL counts words
            plain = self._inbound.open(packet[12:16], packet[size:])
            if plain is not None:
                with contextlib.suppress(OSError):
                    os.write(self._device, plain)


def _is_successor(listener: socket.socket) -> bool:
    """Return whether the caller is a successor process, not a container on the host network."""
    caller, _ = listener.accept()
    pid, _, _ = struct.unpack("3i", caller.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
    with contextlib.suppress(OSError):
        if os.readlink(f"/proc/{pid}/ns/pid") == os.readlink("/proc/self/ns/pid"):
            caller.detach()  # the successor waits until this process exits and closes it
            return True
    caller.close()
    return False


def _take_over() -> socket.socket:
    """Stop the previous process and listen for a successor, on a per-namespace abstract socket."""
    with socket.socket(socket.AF_UNIX) as predecessor, contextlib.suppress(ConnectionRefusedError):
        predecessor.settimeout(_HANDOVER_TIMEOUT_S)
        predecessor.connect(_NAME)
        predecessor.recv(1)  # returns when that process exits
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(_NAME)
    listener.listen()
    return listener


def _main() -> None:
    options: dict[str, Any] = json.loads(sys.stdin.buffer.readline())
    enter(options["namespace"])
    listener = _take_over()
    sealing = _EspTunnel(IPv4Address(options["address"]))
    sealing.set_keys(options["keys"])
    print("ready", flush=True)
    sealing.run(listener, options["host"])


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        _main()
