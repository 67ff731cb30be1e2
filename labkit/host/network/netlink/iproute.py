"""pyroute2's IPRoute in a chosen network namespace, with replies converted to plain data.

Students use it to build an overlay by hand. The lab's own networks use rtnetlink.py.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.errors import InvalidParameter, Unsupported

METHODS = frozenset(
    {"addr", "fdb", "link", "link_lookup", "neigh", "route", "rule", "tc", "wireguard"}
)
_LINK_KINDS = (
    "bridge", "veth", "vxlan", "dummy", "bond", "geneve", "gre", "gretap", "ifb", "ipip", "ipvlan",
    "macvlan", "macvtap", "sit", "tuntap", "vlan", "vrf", "wireguard", "netem", "tbf", "htb",
)  # fmt: skip
"""The kinds of links and queueing disciplines that Linux has, to tell a typo from a missing one."""
_OWN_KERNEL = "the lab's own kernel has it (labkit up --kernel own)"
_OMITTED_FIELDS = frozenset(
    {"header", "attrs", "event", "__pad", "af_spec", "cacheinfo", "stats", "stats64"}
)


class NetlinkRefusal(Exception):
    """The kernel or pyroute2 refused a request; `errno` is 0 when it was never sent."""

    def __init__(self, reason: str, errno: int = 0) -> None:
        super().__init__(reason)
        self.errno = errno


def call_iproute(method: str, words: Sequence[Any], named: Mapping[str, Any]) -> list[Any]:
    """Call `IPRoute().METHOD(*words, **named)` in the calling thread's network namespace.

    The method `wireguard` calls `WireGuard().set(…)`. Raises NetlinkRefusal or InvalidParameter.
    """
    if method not in METHODS:
        raise InvalidParameter(
            f"IPRoute has no {method} here", hint=f"the IPRoute method {method} is not supported"
        )
    try:
        from pyroute2 import IPRoute, NetlinkError, WireGuard
    except ImportError as error:
        raise Unsupported("pyroute2 is not installed", hint="pip install pyroute2") from error
    is_wireguard = method == "wireguard"
    if is_wireguard:
        method, *words = words or ("",)
        if method != "set":
            raise InvalidParameter('the first argument of wireguard must be "set"')
    with WireGuard() if is_wireguard else IPRoute() as routes:
        try:
            return [
                _flatten_message(reply) for reply in getattr(routes, method)(*words, **named) or ()
            ]
        except NetlinkError as error:
            reason, code = str(error.args[-1]), int(error.code or 0)
            if code == errno.EOPNOTSUPP and (kind := named.get("kind")):
                if kind in _LINK_KINDS:
                    reason = f"{reason}: this kernel has no {kind}; {_OWN_KERNEL}"
                else:
                    reason = f"unknown kind {kind!r}; common ones are {', '.join(_LINK_KINDS[:4])}"
            raise NetlinkRefusal(reason, code) from error
        except Exception as error:  # pyroute2 raises many types for invalid arguments
            raise NetlinkRefusal(f"{type(error).__name__}: {error}") from error


def _flatten_message(message: Any) -> Any:
    """Flatten a netlink message's header fields and attributes into one dictionary."""
    if not isinstance(message, Mapping):
        return message
    fields = {
        name: value
        for name, value in message.items()
        if name not in _OMITTED_FIELDS and _is_scalar(value)
    }
    for attribute in message.get("attrs") or ():
        # Use the names of the request arguments: NDA_LLADDR is `lladdr`, IFLA_VXLAN_ID `vxlan_id`.
        name, value = attribute[0].partition("_")[2].lower().removeprefix("info_"), attribute[1]
        if isinstance(value, Mapping):
            fields |= _flatten_message(value)
        elif name not in _OMITTED_FIELDS and _is_scalar(value):
            fields[name] = value
    for field in ("ifindex", "master"):
        if index := fields.get(field):
            try:
                fields["dev" if field == "ifindex" else "bridge"] = socket.if_indextoname(index)
            except OSError:
                continue  # the interface has been removed
    return fields


def _is_scalar(value: Any) -> bool:
    return isinstance(value, str | int | float | bool)
