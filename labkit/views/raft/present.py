"""The present of a live Raft cluster: the actions on it, and what has just changed and why."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import product
from typing import Any

from labkit.base.output.listing import join_names
from labkit.base.types import JsonDict
from labkit.views.common import faults
from labkit.views.common.actions import Effect, action
from labkit.views.raft.trace import quorum, role_of

_FAULTS = {
    "crash": "{} has stopped.",
    "boot": "{} has started.",
    "pause": "{} is paused.",
    "resume": "{} runs again.",
}
_NETWORK = 0
"""The node of an event that belongs to no server."""
_SENTENCES_MAX = 3


class Present:
    """The servers' latest states, from the pieces of a live trace."""

    def __init__(self, piece: Mapping[str, Any]) -> None:
        self._states = {int(node): dict(state) for node, state in piece["base"].items()}
        self._names: dict[int, str] = {}
        self._step = -1
        self._news: dict[int, str] = {}
        """The latest fault, and then what each server has done since."""
        self._cuts: set[frozenset[int]] = set()
        for cut in piece.get("cuts", ()):
            self._cut(cut)
        self.extend(piece)

    def extend(self, piece: Mapping[str, Any]) -> None:
        """Take in the events of a piece that are new."""
        self._names |= {int(node): name for node, name in piece["meta"].get("names", {}).items()}
        for event in piece["events"]:
            if event["step"] > self._step:
                self._step = event["step"]
                self._take(event)

    def news(self) -> str:
        """Return sentences on the latest fault, and on the servers' reactions to it.

        They are sent with the events that they tell of, so that the picture cannot be older.
        """
        news = list(self._news.items())
        del news[1 : 1 - _SENTENCES_MAX]
        return " ".join(sentence for _, sentence in news)

    def actions(self) -> list[JsonDict]:
        """Return the faults and the repairs that apply now. They are attached to servers' names.

        `control` names the picture's button for the same action.
        """
        offered: list[JsonDict] = []
        for node in self._members():
            offered += self._power_actions(node)
            offered += self._link_actions(node) if self._states[node]["up"] else ()
        if cut := sorted((self._name(first), self._name(second)) for first, second in self._cuts):
            offered.append(
                action("Repair all links", ["labkit", "chaos", "heal"], faults.mended(cut))
            )
        return offered

    def _action(
        self, node: int, label: str, words: list[str], effect: Effect | None, control: str = ""
    ) -> JsonDict:
        name = self._name(node)
        return action(
            label, ["labkit", "chaos", *words], effect, on=name, group=name, control=control
        )

    def _power_actions(self, node: int) -> Iterator[JsonDict]:
        state, name, target = self._states[node], self._name(node), self._target(node)
        power = f"power {name}"
        if not state["up"]:
            effect = faults.switched_on(name)
            yield self._action(node, "Switch on", ["restart", name], effect, control=power)
            return
        effect = faults.switched_off(name, is_paused=state["paused"])
        yield self._action(node, "Switch off", ["kill", target], effect, control=power)
        if state["paused"]:
            yield self._action(node, "Resume", ["resume", name], faults.resumed(name))
        else:
            yield self._action(node, "Pause", ["pause", target], faults.paused(name))

    def _link_actions(self, node: int) -> Iterator[JsonDict]:
        name, target = self._name(node), self._target(node)
        others = [other for other in self._members() if other != node]
        linked = [other for other in others if frozenset((node, other)) not in self._cuts]
        for other in others:
            link = (name, self._name(other))
            control = f"link {name} {link[1]}"
            if other not in linked:
                label, words = f"Mend the link to {link[1]}", ["heal", *sorted(link)]
                yield self._action(node, label, words, faults.mended([link]), control=control)
                continue
            # The leader comes first, whichever end the learner has chosen.
            ends = sorted((target, self._target(other)), key=lambda end: (end != "leader", end))
            label, words = f"Cut the link to {link[1]}", ["partition", *ends]
            yield self._action(node, label, words, faults.cut([link]), control=control)
        if len(linked) > 1:
            effect = faults.cut(self._links_from([node]), name)
            yield self._action(node, "Cut all its links", ["partition", target], effect)
        for other in linked if len(others) > 2 else ():
            partner = self._name(other)
            effect = faults.cut(self._links_from([node, other]), f"{name} and {partner}")
            label, words = f"Cut it and {partner} from the rest", ["partition", f"{name},{partner}"]
            yield self._action(node, label, words, effect)

    def _links_from(self, side: list[int]) -> list[faults.Link]:
        """Return the working links between some servers and the rest."""
        rest = [node for node in self._members() if node not in side]
        links = [link for link in product(side, rest) if frozenset(link) not in self._cuts]
        return [(self._name(near), self._name(far)) for near, far in links]

    def _members(self) -> list[int]:
        nodes = [
            n for n, state in self._states.items() if "role" in state and not state.get("left")
        ]
        return sorted(nodes, key=lambda node: (len(self._name(node)), self._name(node)))

    def _name(self, node: int) -> str:
        return self._names.get(node) or f"S{node}"

    def _target(self, node: int) -> str:
        """Return a server as a command names it. A lesson's cell cannot know the leader's name."""
        leaders = [other for other in self._members() if role_of(self._states[other]) == "leader"]
        return "leader" if leaders == [node] else self._name(node)

    def _listed(self, nodes: Iterable[int]) -> str:
        return join_names(sorted(map(self._name, nodes))) or "no server"

    def _cut(self, cut: Mapping[str, Any]) -> None:
        self._cuts |= {frozenset((a, b)) for a in cut["from"] for b in cut["to"]}

    def _take(self, event: Mapping[str, Any]) -> None:
        node, kind, detail = int(event["node"]), event["kind"], event["detail"]
        before = self._states.get(node, {})
        if node and event["state"]:
            self._states[node] = before | event["state"]
        if kind == "cut":
            self._cut(detail)
            sides = f"{self._listed(detail['from'])} is cut off from {self._listed(detail['to'])}."
            self._news = {_NETWORK: sides if len(detail["from"]) == 1 else "The network is split."}
        elif kind == "heal":
            self._cuts.clear()
            for cut in detail.get("remaining", ()):
                self._cut(cut)
            self._news = {_NETWORK: "A link works again." if self._cuts else "All links work."}
        elif "role" not in before or self._states[node].get("left"):
            return  # a server that joins or leaves
        elif kind in _FAULTS:
            self._news = {node: _FAULTS[kind].format(self._name(node))}
        elif reaction := self._reaction(node, before, kind):
            self._news[node] = reaction
        elif "role" in event["state"] and self._states[node]["role"] == "follower":
            self._news.pop(node, None)  # it has lost to another candidate

    def _reaction(self, node: int, before: JsonDict, kind: str) -> str:
        """Return what a server has done in an event and why, or "" if it is not worth telling."""
        now, name = self._states[node], self._name(node)
        role, count = now["role"], len(now["config"][0])
        if role == "leader" and before["role"] != "leader" and count > 1:
            voters = self._listed(voter for voter in now["votes"] if voter != node)
            return (
                f"{name} won term {now['term']}, because {voters} voted for it: "
                f"{len(now['votes'])} of {count} votes with its own."
            )
        if role == "follower" and before["role"] == "leader":
            reason = "it heard from no quorum" if kind == "tick" else "it learned of a newer term"
            return f"{name} stepped down, because {reason}."
        if role == "pre_candidate" and before["role"] == "follower":
            needed = f"{quorum(now['config'])} of {count}"
            return f"{name} hears no leader, so it asks for votes. It needs {needed}."
        if role == "follower" and now.get("leader") and not before.get("leader"):
            has_returned = node in self._news or _NETWORK in self._news
            if has_returned and now["leader"] not in self._news:
                return (
                    f"{name} hears the heartbeats of {self._name(now['leader'])}, and follows it."
                )
        return ""
