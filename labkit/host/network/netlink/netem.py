"""Per-destination delay of outbound packets (tc-prio(8), tc-netem(8), tc-u32(8)).

The root qdisc has one band for undelayed traffic and one for each delayed address. A filter on the
destination selects the band. Constants are from linux/pkt_sched.h and pkt_cls.h.
"""

from __future__ import annotations

import errno
import ipaddress
import struct
from collections.abc import Mapping

from labkit.base.errors import InvalidParameter
from labkit.host.network.netlink.sockets import NLM_F_CREATE, NLM_F_EXCL, Message, attribute, nested

RTM_NEWQDISC, RTM_DELQDISC, RTM_NEWTFILTER = 36, 37, 44
_ROOT = 0xFFFFFFFF
_HANDLE = 1 << 16
_BANDS_MAX = 16
DELAYED_MAX = _BANDS_MAX - 1
_TCMSG = struct.Struct("=BBHiIII")
_QUEUE_PACKETS = 1000
_LATENCY64 = 10
_U32_CLASSID, _U32_SEL, _U32_TERMINAL = 1, 5, 1
_ETH_P_IP = 0x0800
_DESTINATION_OFFSET = 16


def _tc_header(index: int, handle: int, parent: int, info: int = 0) -> bytes:
    return _TCMSG.pack(0, 0, 0, index, handle, parent, info)


def messages(index: int, delays: Mapping[ipaddress.IPv4Address, float]) -> list[Message]:
    """Return the requests that replace the delays (in milliseconds) on interface `index`.

    Raises InvalidParameter for more than DELAYED_MAX addresses.
    """
    if len(delays) > DELAYED_MAX:
        raise InvalidParameter(
            f"cannot delay packets to {len(delays)} peers: the limit is {DELAYED_MAX}"
        )
    # The kernel's replies when the interface has only its default qdisc.
    ignored_errors = (errno.ENOENT, errno.EINVAL)
    requests = [
        Message(RTM_DELQDISC, 0, _tc_header(index, 0, _ROOT), "remove the queues", ignored_errors)
    ]
    if not delays:
        return requests
    flags = NLM_F_CREATE | NLM_F_EXCL
    # struct tc_prio_qopt. The map sends every priority to the first band, which has no delay.
    bands = struct.pack("=i16s", len(delays) + 1, bytes(16))
    body = _tc_header(index, _HANDLE, _ROOT) + attribute(1, "prio") + attribute(2, bands)
    requests.append(Message(RTM_NEWQDISC, flags, body, "create the prio qdisc"))
    for band, (address, delay_ms) in enumerate(sorted(delays.items()), 2):
        options = struct.pack("=6I", 0, _QUEUE_PACKETS, 0, 0, 0, 0)
        options += attribute(_LATENCY64, struct.pack("=q", int(delay_ms * 1e6)))
        body = _tc_header(index, (band << 4) << 16, _HANDLE | band)
        body += attribute(1, "netem") + attribute(2, options)
        requests.append(Message(RTM_NEWQDISC, flags, body, "create the netem qdisc"))
        requests.append(_filter(index, band, address))
    return requests


def _filter(index: int, band: int, address: ipaddress.IPv4Address) -> Message:
    # struct tc_u32_key (mask, value, offset), which follows a tc_u32_sel that announces one key.
    key = b"\xff\xff\xff\xff" + address.packed + struct.pack("=ii", _DESTINATION_OFFSET, 0)
    selector = struct.pack("=BBBxHHhhI", _U32_TERMINAL, 0, 1, 0, 0, 0, 0, 0) + key
    # The filter's priority in the high half, and its protocol, in network order, in the low half.
    info = (band << 16) | struct.unpack("=H", struct.pack("!H", _ETH_P_IP))[0]
    body = _tc_header(index, 0, _HANDLE, info) + attribute(1, "u32")
    body += nested(2, attribute(_U32_CLASSID, _HANDLE | band), attribute(_U32_SEL, selector))
    flags = NLM_F_CREATE | NLM_F_EXCL
    return Message(RTM_NEWTFILTER, flags, body, f"send packets to {address} to the queue")
