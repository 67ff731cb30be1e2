"""The packet matches that nftables lacks in the kernels of WSL2 and Docker Desktop.

Those kernels have the equivalent iptables matches, which work only in tables of one IP version.
There, such a table sets a bit of the connection mark, and the lab's `inet` rules test that bit.
"""

from __future__ import annotations

import errno
import functools
import struct
from dataclasses import dataclass

from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.netlink.sockets import NetlinkError

_NEW = struct.pack("=I", 1 << 3)
_MANGLE = -150
"""The chain priority between connection tracking and destination NAT."""


@dataclass(frozen=True, slots=True)
class Match:
    """A match in nftables' own expressions, and the iptables match that can replace it."""

    native: tuple[bytes, ...]
    iptables: bytes
    table: str
    families: tuple[str, ...]
    hooks: tuple[str, ...]
    mark: int


LOCAL_DESTINATION = Match(
    native=(expr.fib_daddr_type(), expr.cmp(struct.pack("=I", 2))),
    # -m addrtype --dst-type LOCAL, as a struct xt_addrtype_info_v1.
    iptables=expr.iptables_match("addrtype", 1, struct.pack("=HHI", 0, 1 << 2, 0)),
    table="labkit-local",
    families=("ip", "ip6"),
    hooks=("prerouting", "output"),
    mark=1,
)
LOCAL_SOCKET = Match(
    native=(expr.socket(),),
    # -m socket --nowildcard, as a struct xt_socket_mtinfo2.
    iptables=expr.iptables_match("socket", 2, struct.pack("=B7x", 2)),
    table="labkit-socket",
    families=("ip",),
    hooks=("prerouting",),
    mark=2,
)


def prepare_match(match: Match) -> tuple[bytes, ...]:
    """Return the expressions of `match` for NAT chains in this thread's network namespace.

    Raises NetlinkError if the kernel has neither form.
    """
    if _is_supported(match.native):
        return match.native
    mark = struct.pack("=I", match.mark)
    is_new = [expr.ct("state"), expr.bits(_NEW), expr.cmp(bytes(4), differs=True)]
    rule = [*is_new, match.iptables, expr.ct("mark"), expr.set_bits(mark), expr.set_ct_mark()]
    messages = []
    for family in match.families:
        table = family, match.table
        messages += [nft.add_table(*table), nft.delete_table(*table), nft.add_table(*table)]
        for hook in match.hooks:
            messages.append(nft.add_chain(*table, hook, kind="filter", hook=hook, priority=_MANGLE))
            messages.append(nft.add_rule(*table, hook, rule))
    with nft.open_socket() as sock:
        nft.commit(sock, messages)
    return expr.ct("mark"), expr.bits(mark), expr.cmp(mark)


@functools.cache
def _is_supported(expressions: tuple[bytes, ...]) -> bool:
    table = "inet", "labkit-probe"
    messages = [
        nft.add_table(*table),
        nft.add_chain(*table, "probe"),
        nft.add_rule(*table, "probe", expressions),
        nft.delete_table(*table),
    ]
    try:
        with nft.open_socket() as sock:
            nft.commit(sock, messages)
    except NetlinkError as error:
        if error.code not in (errno.ENOENT, errno.EOPNOTSUPP):
            raise
        return False
    return True
