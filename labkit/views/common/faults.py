"""The effects of the `chaos` commands that the views of Raft and of a swarm offer."""

from __future__ import annotations

from collections.abc import Iterable

from labkit.views.common.actions import Effect

Link = tuple[str, str]


def switched_off(node: str, *, is_paused: bool = False) -> Effect:
    """Return the effect of `chaos kill`, which also ends a pause."""
    undo = {f"power {node}": [f"labkit nodes start {node}"]}
    if is_paused:
        undo |= resumed(node).undo
    return Effect(f"switched {node} off", f"{node} to run", undo)


def switched_on(node: str) -> Effect:
    """Return the effect of `chaos restart` on a node that is off."""
    return Effect(f"switched {node} on", undo={f"power {node}": [f"labkit chaos kill {node}"]})


def paused(node: str) -> Effect:
    """Return the effect of `chaos pause`."""
    undo = {f"pause {node}": [f"labkit chaos resume {node}"]}
    return Effect(f"paused {node}", f"{node} to run", undo)


def resumed(node: str) -> Effect:
    """Return the effect of `chaos resume`."""
    return Effect(f"resumed {node}", undo={f"pause {node}": [f"labkit chaos pause {node}"]})


def cut(links: list[Link], side: str = "") -> Effect:
    """Return the effect of `chaos partition` on the `links` that work. It may isolate a `side`."""
    undo = _for_each_link("heal", links)
    if side:
        return Effect(f"cut {side} off from the rest", "the nodes to reach each other", undo)
    between = " and ".join(sorted(links[0]))
    return Effect(f"cut the link between {between}", "those two to reach each other", undo)


def mended(links: list[Link]) -> Effect | None:
    """Return the effect of `chaos heal` on the `links` that are cut. Without any, it has none."""
    if not links:
        return None
    subject = "all links" if links[1:] else f"the link between {' and '.join(sorted(links[0]))}"
    return Effect(f"repaired {subject}", undo=_for_each_link("partition", links))


def isolated(node: str) -> Effect:
    """Return the effect of `chaos partition NODE`, for a view that does not know single links."""
    undo = {f"links {node}": [f"labkit chaos heal {node}"]}
    return Effect(f"cut {node} off from the rest", f"{node} to reach the others", undo)


def reconnected(node: str) -> Effect:
    """Return the effect of `chaos heal NODE`, which cancels that of `isolated`."""
    return Effect(f"repaired the links of {node}", undo={f"links {node}": []})


def _for_each_link(verb: str, links: Iterable[Link]) -> dict[str, list[str]]:
    ends = [" ".join(sorted(link)) for link in links]
    return {f"link {pair}": [f"labkit chaos {verb} {pair}"] for pair in ends}
