"""The functions that set up each station of a packet's path, as names in source/steps.toml."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

_SET_UP = {
    "own": ["veth", "connect"],
    "bridge": ["bridge"],
    "host": ["load-balancing", "service-rules"],
    "port": ["service-rules"],
    "vtep": ["forwarding-table", "vtep"],
    "underlay": ["underlay"],
    "seal": ["ipsec"],
}
"""By the kind of station. The kernel moves the packet, so labkit's code has run long before."""
OVERLAY_STEPS = [*(name for names in _SET_UP.values() for name in names), "encrypt", "decrypt"]


def station_code(station: Mapping[str, Any], *, is_out: bool) -> list[tuple[str, list[str]]]:
    """Return the panel's labelled groups for a step on one of the swarm's overlays."""
    if station["kind"] == "seal" and station["name"] != "IPsec":
        return [("Code:", ["encrypt" if is_out else "decrypt"])]
    if station["kind"] not in _SET_UP:
        return [("No code of labkit takes part in this step.", [])]
    return [("The kernel does this, as set up by:", _SET_UP[station["kind"]])]
