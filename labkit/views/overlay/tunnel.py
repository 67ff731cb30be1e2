"""A tunnel that a user has built between two bridges: its pieces, and which of them are broken.

An *end* is a row of GET /v1/tunnels/ends. The pieces come from the nodes' configuration, so they
are drawn even where no packet has passed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from labkit.base.types import JsonDict

DEFAULT_MAC = "00:00:00:00:00:00"


class Fault(NamedTuple):
    """What is wrong with a VTEP, as a label in its box and as a sentence."""

    label: str
    sentence: str


class TunnelPath(NamedTuple):
    """The way from a container at one end of a tunnel to a container at another."""

    near: JsonDict
    far: JsonDict
    source: str
    target: str

    @property
    def sender(self) -> str:
        return str(self.near["containers"][self.source])

    @property
    def receiver(self) -> str:
        return str(self.far["containers"][self.target])

    def stations(self) -> list[JsonDict]:
        """Return every station from the sender to the receiver."""
        outbound = _stations(self.near, self.source, self.far, _fault(self.near))
        fault = _fault(self.far, self.near)
        return outbound + _stations(self.far, self.target, self.near, fault)[::-1]


def path_between(ends: Sequence[JsonDict], source: str, target: str) -> TunnelPath | None:
    """Return the path between two addresses, or None unless they are at different ends."""
    for near in ends:
        for far in ends:
            is_pair = near["node"] != far["node"] and near["subnets"][0] == far["subnets"][0]
            if is_pair and source in near["containers"] and target in far["containers"]:
                return TunnelPath(near, far, source, target)
    return None


def unbuilt_path(ends: Sequence[JsonDict], container: str) -> TunnelPath | None:
    """Return a path from `NODE/NAME` or `NAME`, if no end of its tunnel has a VXLAN device yet."""
    for near in ends:
        group = [end for end in ends if end["subnets"][0] == near["subnets"][0]]
        for source, name in near["containers"].items():
            is_named = container in (name, f"{near['context']}/{name}")
            if is_named and not any(end["device"] for end in group):
                for far in group:
                    if far is not near and far["containers"]:
                        return TunnelPath(near, far, source, next(iter(far["containers"])))
    return None


def default_hosts(end: JsonDict) -> list[str]:
    """Return the destinations of the default entry in an end's forwarding database."""
    return [entry["host"] for entry in end["entries"] if entry["mac"] == DEFAULT_MAC]


def settings_of(end: JsonDict) -> tuple[object, ...]:
    """Return what a user has set at an end. The entries that the VTEP has learned are left out."""
    keys = ("device", "vni", "port", "is_up", "is_attached")
    return *(end[key] for key in keys), default_hosts(end)


def _stations(end: JsonDict, address: str, peer: JsonDict, fault: Fault | None) -> list[JsonDict]:
    """Return the stations of one node, from the container outwards."""
    node = {"owner": end["node"], "node": end["node"]}
    names = {end["host"]: end["node"], peer["host"]: peer["node"]}
    destinations = ", ".join(names.get(host, host) for host in default_hosts(end))
    vtep = {
        "name": "VTEP",
        "kind": "vtep",
        "label": end["device"],
        "note": f"VNI {end['vni']}, to {destinations}",
        "destinations": destinations,
        "is_detached": not end["is_attached"],
        "lacks_default": not default_hosts(end),
        "fault": fault.label if fault else "",
        "cause": fault.sentence if fault else "",
    }
    container = {"owner": end["containers"][address], "address": address}
    return [
        node | container | {"name": "eth0", "kind": "own"},
        node | {"name": "bridge", "kind": "bridge", "label": end["bridge"]},
        node | vtep,
        node | {"name": "eth0", "kind": "underlay", "address": end["host"]},
    ]


def _fault(end: JsonDict, sending_end: JsonDict | None = None) -> Fault | None:
    """Return the first thing that is wrong with an end's VTEP."""
    device = f"{end['device']} on {end['node']}"
    if not end["device"]:
        return Fault("missing", f"{end['node']} has no VXLAN device for {end['bridge']}.")
    if not end["is_up"]:
        return Fault("switched off", f"{device} is switched off.")
    if not end["is_attached"]:
        return Fault("detached", f"{device} is not attached to {end['bridge']}.")
    for key, name in (("vni", "VNI"), ("port", "UDP port")):
        if sending_end and sending_end["device"] and end[key] != sending_end[key]:
            sentence = f"{device} accepts {name} {end[key]}, not {sending_end[key]}."
            return Fault(f"{name} {end[key]}", sentence)
    if not default_hosts(end):
        return Fault("no default entry", f"The FDB of {device} has no default entry.")
    return None
