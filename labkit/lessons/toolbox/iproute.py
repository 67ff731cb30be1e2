"""pyroute2's `IPRoute` on a node of the lab, for networks built by hand.

    left = IPRoute("left")
    left.link("add", ifname="vxlan42", kind="vxlan", vxlan_id=42, vxlan_port=4789, state="up")
    left.fdb("dump")

The notebook's own process is on another network, and may not change it. So each call is forwarded
to the node, where pyroute2 executes it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from labkit.lessons.toolbox.box import BoxError, connect

if TYPE_CHECKING:
    from labkit.client import LabClient


_COLUMNS = (
    "index", "ifname", "kind", "vxlan_id", "vxlan_local", "vxlan_port", "mtu", "lladdr", "address",
    "prefixlen", "dst", "gateway", "dev", "bridge",
)  # fmt: skip
"""The columns shown in a table. The rows contain all other attributes too."""


class NetlinkReply(list[Any]):
    """A netlink reply: one dictionary per object, displayed as a table."""

    def __repr__(self) -> str:
        rows = [entry for entry in self if isinstance(entry, Mapping)]
        if not rows:
            return list.__repr__(self)
        columns = [name for name in _COLUMNS if any(name in row for row in rows)]
        cells = [columns, *([str(row.get(name, "")) for name in columns] for row in rows)]
        widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
        return "\n".join(
            "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
            for row in cells
        )


class IPRoute:
    """A netlink client for one node. Methods are pyroute2's: link, addr, route, neigh, fdb, rule,
    tc; and `wireguard("set", NAME, …)`, which is `WireGuard().set` there.
    """

    def __init__(self, node: str = "default", *, client: LabClient | None = None) -> None:
        """Connect to `node`, as listed by `%lab nodes`; `default` is the lab host."""
        self._client = client if client is not None else connect()
        self.node = node

    def __getattr__(self, method: str) -> Callable[..., NetlinkReply | None]:
        if method.startswith("_"):
            raise AttributeError(method)

        def call(*args: Any, **kwargs: Any) -> NetlinkReply | None:
            body = {"node": self.node, "method": method, "words": list(args), "named": kwargs}
            reply = self._client.json("POST", "/v1/netlink", body=body)
            if not reply["ok"]:
                raise BoxError(reply["error"], errno=int(reply["errno"]))
            is_query = method.endswith("lookup") or args[:1] in (("dump",), ("get",))
            return NetlinkReply(reply["answer"]) if is_query else None

        return call

    def __repr__(self) -> str:
        return f"<IPRoute on {self.node}>"
