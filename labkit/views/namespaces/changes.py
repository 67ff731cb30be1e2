"""What has just changed in the namespaces view: the rooms to mark, and who did it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.output.listing import join_names
from labkit.base.types import JsonDict
from labkit.views.namespaces.contents import WORDS
from labkit.views.namespaces.walls import ROOT_KEY, room_key

_CONTENT_SENTENCES = {
    "uts": "A process called sethostname, which changed the name only in its own UTS namespace.",
    "mnt": "A process changed the mounts, but only in its own mount namespace.",
}
_ROOT_SENTENCES = {
    "below": "{} has another root directory: one of the host’s directories. No wall was built.",
    "apart": "{} has another root directory, at the top of its own mounts.",
    "host": "{} has the host’s root directory again, and so it can reach all of the host’s files.",
}
_SAME_STEP_S = 2.0
"""For so long, a new namespace stays the news while its process goes on to set it up."""

State = Mapping[str, Any]
Group = Mapping[str, Any]


class Changes:
    """The latest difference between the states that a view has shown."""

    def __init__(self) -> None:
        self._groups: dict[str, Group] | None = None
        self._contents: Mapping[str, Any] = {}
        self._change: JsonDict | None = None
        self._walls_changed_at = -_SAME_STEP_S

    def update(self, state: State, groups: Sequence[Group], now_s: float) -> JsonDict | None:
        """Compare `groups` with those of the previous call, and return the latest change."""
        current = {group["id"]: group for group in groups}
        if self._groups is not None:
            change = _root_change(self._groups, current)
            if change := change or _wall_change(state, self._groups, current):
                self._change, self._walls_changed_at = change, now_s
            elif now_s - self._walls_changed_at >= _SAME_STEP_S:
                self._change = self._content_change(state, groups) or self._change
        self._groups, self._contents = current, state["contents"]
        return self._change

    def _content_change(self, state: State, groups: Sequence[Group]) -> JsonDict | None:
        for group in groups:
            for tile in group["tiles"]:
                if tile["kind"] not in _CONTENT_SENTENCES or tile["state"] == "host":
                    continue
                key = f"{tile['kind']}:{tile['inode']}"
                before, after = self._contents.get(key), state["contents"].get(key)
                if before and after and before != after:
                    keys = [room_key(tile["kind"], tile["inode"])]
                    return _change(group, keys, _CONTENT_SENTENCES[tile["kind"]])
        return None


def _change(group: Group, keys: list[str], say: str) -> JsonDict:
    """Return a change. The picture turns to the group that it concerns."""
    return {"keys": keys, "say": say, "group": group["id"]}


def _root_change(before: Mapping[str, Group], after: Mapping[str, Group]) -> JsonDict | None:
    # A box that is made again under its name replaces the old one.
    places = {group["name"]: group["root"]["place"] for group in before.values() if group["root"]}
    for group in after.values():
        place = group["root"] and group["root"]["place"]
        if group["kind"] == "box" and place and places.get(group["name"], "host") != place:
            is_new = group["id"] not in before or before[group["id"]]["main"] != group["main"]
            if place != "host" or not is_new:
                say = _ROOT_SENTENCES[place].format(f"The box {group['name']}")
                return _change(group, [ROOT_KEY], say)
    return None


def _wall_change(
    state: State, before: Mapping[str, Group], after: Mapping[str, Group]
) -> JsonDict | None:
    for key, group in after.items():
        if key not in before:
            return _start(group)
        old = before[key]["namespaces"]
        kinds = [kind for kind in WORDS if group["namespaces"].get(kind) != old.get(kind)]
        if kinds and group["kind"] == "box":
            names = ", ".join(f'"{kind}"' for kind in kinds)
            say = (
                f"The box {group['name']} called unshare({names}), so the kernel gave it its own "
                f"{_listed(kinds)}."
            )
            return _change(group, _rooms(group, kinds), say)
    running = {group["id"] for group in state["groups"]}
    for key, group in before.items():
        if key not in running:
            say = f"{group['name']} has ended. The kernel removes a namespace with its last user."
            return _change(group, [], say)
    return None


def _start(group: Group) -> JsonDict:
    """Describe a new group by what it shares."""
    own = [tile["kind"] for tile in group["tiles"] if tile["state"] == "own"]
    if group["kind"] == "box":
        walls = f"has its own {_listed(own)}" if own else "is in all the host’s namespaces"
        return _change(group, _rooms(group, own), f"The new box {group['name']} {walls}.")
    partners: dict[str, list[str]] = {}
    for tile in group["tiles"]:
        # Docker's default is the host's user namespace, and on cgroup v1 its cgroup namespace too.
        if tile["state"] != "own" and tile["kind"] not in ("user", "cgroup"):
            partner = tile["with"][0] if tile["state"] == "shared" else "the host"
            partners.setdefault(partner, []).append(tile["kind"])
    started = f"{'The kubelet' if group['pod'] else 'Docker'} started {group['name']}"
    if not partners:
        return _change(group, _rooms(group, own), f"{started} with its own {_listed(own)}.")
    shared = [kind for kinds in partners.values() for kind in kinds]
    places = [f"{_listed(kinds)} with {partner}" for partner, kinds in partners.items()]
    say = f"{started}, and was asked to let it share the {', and the '.join(places)}."
    return _change(group, _rooms(group, shared), say)


def _rooms(group: Group, kinds: Sequence[str]) -> list[str]:
    return [room_key(kind, group["namespaces"][kind]) for kind in kinds]


def _listed(kinds: Sequence[str]) -> str:
    return join_names([WORDS[kind] for kind in kinds])
