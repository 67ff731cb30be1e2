"""What a learner can do to a hand-made tunnel in the overlay view, and what has been done to it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labkit.base.types import JsonDict
from labkit.views.common.actions import action
from labkit.views.overlay.tunnel import DEFAULT_MAC, TunnelPath, default_hosts, settings_of

__all__ = ["tunnel_actions", "tunnel_change"]


def tunnel_actions(path: TunnelPath, seen_intact: set[tuple[str, int]]) -> list[dict[str, str]]:
    """Return the ways to break one piece of the tunnel, or else to mend it, and to send a ping.

    `seen_intact` collects the pieces that the view has seen working. Only those can be mended: a
    fault that was there before may be an exercise's.
    """
    breaks, repairs = [], []
    for end, peer in ((path.near, path.far), (path.far, path.near)):
        switches = _switches(end, peer) if end["device"] else ()
        for number, (is_intact, label, argv) in enumerate(switches):
            command = ["labkit", "host", "--node", end["context"], *argv]
            if is_intact:
                seen_intact.add((end["node"], number))
                breaks.append(action(f"{end['node']}: {label}", command, menu="Break"))
            elif (end["node"], number) in seen_intact:
                repairs.append(action(f"Mend {end['node']}: {label}", command))
    node = path.near["context"]
    capture = ["labkit", "capture", "--overlay", "--all-hops", f"{node}/{path.sender}"]
    capture += ["icmp", "or", "arp", "--"]
    ping = ["docker", "--context", node, "exec", path.sender, "ping", "-c", "1", "-W", "3"]
    return [*(repairs or breaks), action("Send a ping", [*capture, *ping, path.target])]


def _switches(end: JsonDict, peer: JsonDict) -> Iterator[tuple[bool, str, list[str]]]:
    """Yield whether each piece of an end is intact, and the label and command that change that."""
    device, bridge = end["device"], end["bridge"]
    link = ["ip", "link", "set", device]
    if end["is_up"]:
        yield True, f"switch {device} off", [*link, "down"]
    else:
        yield False, f"switch {device} on", [*link, "up"]
    if end["is_attached"]:
        yield True, f"detach {device} from {bridge}", [*link, "nomaster"]
    else:
        yield False, f"attach {device}", [*link, "master", bridge]
    entry = [DEFAULT_MAC, "dev", device, "dst", peer["host"]]
    if peer["host"] in default_hosts(end):
        yield True, "delete the default entry", ["bridge", "fdb", "del", *entry]
    else:
        yield False, "add the default entry", ["bridge", "fdb", "append", *entry]


def tunnel_change(before: Sequence[JsonDict], after: Sequence[JsonDict]) -> JsonDict | None:
    """Return the keys of the VTEPs that differ and a sentence about them, or None if none does.

    The engines leave a user's devices alone, so only a command can have changed one.
    """
    keys, sentences = [], []
    for old, new in zip(before, after, strict=True):
        if settings_of(old) != settings_of(new):
            keys.append(f"{new['node']}:vtep")
            sentences.append(f"A command on {new['node']} has {_difference(old, new)}.")
    return {"keys": keys, "say": " ".join(sentences)} if keys else None


def _difference(old: JsonDict, new: JsonDict) -> str:
    device, bridge = new["device"], new["bridge"]
    if not device:
        return f"deleted {old['device']}, so that node has no VTEP"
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
