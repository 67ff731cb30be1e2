"""What a learner can do to a hand-made tunnel in the overlay view, and what has been done to it."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common.actions import Effect, action
from labkit.views.overlay.tunnel import DEFAULT_MAC, TunnelPath, default_hosts, settings_of

PING = "ping"
"""The name of the button that sends a ping along the path."""


class _Switch(NamedTuple):
    """A command that breaks or mends a piece of a tunnel, with its name in two tenses."""

    label: str
    did: str
    argv: list[str]


class _Piece(NamedTuple):
    is_intact: bool
    breaking: _Switch
    mending: _Switch


def piece_control(node: str, number: int) -> str:
    """Return the name of the button on a VTEP, on its cable, or on its default entry."""
    return f"piece {node} {number}"


def tunnel_actions(path: TunnelPath, seen_intact: set[tuple[str, int]]) -> list[JsonDict]:
    """Return the ways to break one piece of the tunnel, or else to mend it, and to send a ping.

    `seen_intact` collects the pieces that the view has seen working. Only those can be mended: a
    fault that was there before may be an exercise's.
    """
    breaks, repairs = [], []
    for end, peer in ((path.near, path.far), (path.far, path.near)):
        node, run = end["node"], ["labkit", "host", "--node", end["context"]]
        pieces = _pieces(end, peer) if end["device"] else ()
        for number, (is_intact, breaking, mending) in enumerate(pieces):
            switch, inverse = (breaking, mending) if is_intact else (mending, breaking)
            effect = Effect(
                f"{switch.did} on {node}",
                "the tunnel to work" if is_intact else "",
                {f"tunnel {node} {number}": [shlex.join([*run, *inverse.argv])]},
            )
            command, control = [*run, *switch.argv], piece_control(node, number)
            offer = action(
                switch.label, command, effect, on=f"{node}:vtep", group=node, control=control
            )
            if is_intact:
                seen_intact.add((node, number))
                breaks.append(offer)
            elif (node, number) in seen_intact:
                repairs.append(offer)
    return [*(repairs or breaks), *_pings(path)]


def _pings(path: TunnelPath) -> Iterator[JsonDict]:
    """Yield a captured ping from the sender to each container at the other end."""
    node = path.near["context"]
    capture = ["labkit", "capture", "--overlay", "--all-hops", f"{node}/{path.sender}"]
    capture += ["icmp", "or", "arp", "--"]
    ping = ["docker", "--context", node, "exec", path.sender, "ping", "-c", "1", "-W", "3"]
    for address, name in path.far["containers"].items():
        on, control = f"{path.far['node']}:{name}", PING if address == path.target else ""
        label = f"Ping {name} from {path.sender}"
        yield action(label, [*capture, *ping, address], on=on, control=control)


def _pieces(end: JsonDict, peer: JsonDict) -> Iterator[_Piece]:
    device, bridge = end["device"], end["bridge"]
    link = ["ip", "link", "set", device]
    yield _Piece(
        end["is_up"],
        _Switch(f"Switch off {device}", f"switched {device} off", [*link, "down"]),
        _Switch(f"Switch on {device}", f"switched {device} on", [*link, "up"]),
    )
    yield _Piece(
        end["is_attached"],
        _Switch(f"Detach {device} from {bridge}", f"detached {device}", [*link, "nomaster"]),
        _Switch(f"Attach {device}", f"attached {device}", [*link, "master", bridge]),
    )
    fdb, entry = ["bridge", "fdb"], [DEFAULT_MAC, "dev", device, "dst", peer["host"]]
    yield _Piece(
        peer["host"] in default_hosts(end),
        _Switch("Delete the default entry", "deleted the default entry", [*fdb, "del", *entry]),
        _Switch("Add the default entry", "added the default entry", [*fdb, "append", *entry]),
    )


def tunnel_change(before: Sequence[JsonDict], after: Sequence[JsonDict]) -> JsonDict | None:
    """Return the keys of the pieces that differ and a sentence about them, or None if none does.

    The engines leave a user's devices alone, so only a command can have changed one.
    """
    keys, sentences = [], []
    for old, new in zip(before, after, strict=True):
        if old["device"] and not new["device"]:  # that also happens when the lab stops
            keys.append(f"{new['node']}:vtep")
            sentences.append(f"{old['device']} is gone, so {new['node']} has no VTEP.")
        elif settings_of(old) != settings_of(new):
            keys.append(f"{new['node']}:vtep")
            sentences.append(f"A command on {new['node']} has {_difference(old, new)}.")
        for name in set(new["containers"].values()) - set(old["containers"].values()):
            keys.append(f"{new['node']}:{name}")
            sentences.append(f"{name} has joined the bridge {new['bridge']} on {new['node']}.")
    return {"keys": keys, "say": " ".join(sentences)} if keys else None


def _difference(old: JsonDict, new: JsonDict) -> str:
    device, bridge = new["device"], new["bridge"]
    if not old["device"]:
        return f"created {device}, with VNI {new['vni']}"
    if old["is_up"] != new["is_up"]:
        return f"switched {device} {'on' if new['is_up'] else 'off'}"
    if old["is_attached"] != new["is_attached"]:
        if new["is_attached"]:
            return f"attached {device} to the bridge {bridge}"
        return f"detached {device} from the bridge {bridge}"
    if default_hosts(old) != default_hosts(new):
        verb = "set" if default_hosts(new) else "deleted"
        return f"{verb} the default entry in the FDB of {device}"
    return f"replaced {device}, which now has VNI {new['vni']} and UDP port {new['port']}"
