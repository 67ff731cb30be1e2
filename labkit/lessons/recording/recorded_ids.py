"""Translation of the IDs that a student pasted into a cell to the IDs in the grader's lab.

A student who copies `3f2a9c1b7d4e` from `docker ps` and runs `%docker rm -f 3f2a9c1b7d4e` has
written a cell that fails in every other lab. So when that cell runs, `describe_pasted` looks the
word up in the student's lab, and the kernel saves a record with the cell's output: this is the
container named `web`. Before the grader runs the cell, `RecordedIds` finds the container `web` in
its own lab, and substitutes that ID.

Generated names, such as a Pod's, are treated alike. An object with a random name is described by
its `group` and its `rank` instead (`judging.state.inventory.Item`).

A record is untrusted. It can only replace a word in the student's own cell by the ID of an object
in the student's own sandbox, which the cell could also have looked up. A word is replaced only if
the record identifies one object, because a guess could make a wrong answer right.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from labkit.lessons.checks.state.inventory import LAB_HOST, UNUSED, Item
from labkit.lessons.recording.incident_lines import starts_again

_WORD = re.compile(r"\w(?:[\w-]*\w)?")
_TAKES_IDS = re.compile(r"\bdocker\b(?!.* (?:run|create|build) )")
# The text before an operand that can only be a container, however short or numeric it is.
_BEFORE_CONTAINER = re.compile(
    r"\bdocker (container )?((rm|stop|kill|start|restart|pause|unpause|wait)( -[fv]+| -t \d+| \w+)*"
    r"|(rename|exec|logs|inspect|top|cp|commit|export|diff|port)( -[dit]+)*) $"
)
_MAX_COMMAND = 200
_TAKES_NODES = re.compile(r"\bdocker +node\b|\bnode\.hostname\b")
_FIELDS = ("text", "id", "kind", "name", "group")
_MAX_RECORDS = 200
_UNMISTAKABLE = 8


def _words(source: str, host_names: Collection[str]) -> Iterator[re.Match[str]]:
    """Yield the words that may be IDs. A short one is an ID only as an argument of Docker's.

    The machine's name, such as `ubuntu`, counts only in a line about nodes.
    """
    offset = 0
    for line in source.splitlines(keepends=True):
        takes_ids = _TAKES_IDS.search(line) is not None
        for match in _WORD.finditer(source, offset, offset + len(line)):
            word = match[0]
            around = (
                source[match.start() - 1 : match.start()] + source[match.end() : match.end() + 1]
            )
            is_argument = takes_ids and not around.strip() and len(word) >= 3 + word.isdecimal()
            start = max(offset, match.start() - _MAX_COMMAND)
            if takes_ids and _BEFORE_CONTAINER.search(source[start : match.start()]):
                is_argument = True
            if word in host_names:
                if _TAKES_NODES.search(line):
                    yield match
            elif is_argument or len(word) >= _UNMISTAKABLE or "-" in word or "_" in word:
                yield match
        offset += len(line)


def without_replaced(known: Iterable[Item], live: Collection[Item]) -> list[Item]:
    """Return `known` without the removed objects whose name now belongs to a newer one.

    A record of such an object would lead the replay to the newer one.
    """
    holders = {(item.kind, item.name): item.id for item in live if item.name}
    return [item for item in known if holders.get((item.kind, item.name), item.id) == item.id]


def _is_identifiable(item: Item, items: Iterable[Item]) -> bool:
    """Return False for an anonymous volume that a replay could not tell from the others."""
    if not item.kind.startswith("volume") or item.name:
        return True
    alike = [other for other in items if (other.kind, other.group) == (item.kind, item.group)]
    return bool(item.group) and (item.group != UNUSED or len(alike) == 1)


def _is_replica(item: Item) -> bool:
    return item.kind.startswith(("pod", "task")) or (item.is_managed and bool(item.name))


def describe_pasted(source: str, items: Collection[Item]) -> list[dict[str, Any]]:
    """Return a record for each word of `source` that is an ID, its prefix or a generated name.

    `items` are the lab's objects.
    """
    by_name = {item.name: item for item in items}
    records = []
    host_names = {item.name for item in items if item.group == LAB_HOST}
    for word in dict.fromkeys(match[0] for match in _words(source, host_names)):
        if word in by_name:
            is_chosen = re.search(rf"--name[= ]{word}\b", source)
            matches = [by_name[word]] if by_name[word].group and not is_chosen else []
        else:
            matches = [item for item in items if " " not in item.id and item.id.startswith(word)]
            if len(word) < 3 + word.isdecimal():
                matches = [item for item in matches if item.kind.startswith("container")]
        if len(matches) == 1 and _is_identifiable(matches[0], items):
            item = matches[0]
            # The notebook holds as much of the ID as was pasted. A join token is a secret.
            described = (word, item.id[:12] + item.id[-4:], item.kind, item.name, item.group)
            records.append({**dict(zip(_FIELDS, described, strict=True)), "rank": item.rank})
    return records[:_MAX_RECORDS]


class RecordedIds:
    """The replacement of recorded IDs in one replay. `inventory` lists the replay's objects."""

    def __init__(
        self,
        records: Sequence[Any],
        inventory: Callable[[], Mapping[str, Item]],
        given: Collection[str] = (),
    ) -> None:
        self._records: dict[str, dict[str, Any]] = {}
        for record in records:
            is_valid = isinstance(record, dict) and isinstance(record.get("rank"), int)
            is_valid = is_valid and all(isinstance(record.get(field), str) for field in _FIELDS)
            if is_valid and len(self._records) < _MAX_RECORDS:
                self._records.setdefault(record["text"], record)
        self._inventory = inventory
        self._given = given
        self._earlier: dict[str, Item] = {}
        self._mapped: dict[str, Item] = {}
        self._has_restarted = False

    def rewrite(self, source: str) -> str:
        """Return `source` with the replay's IDs. Call it before every cell."""
        if self._has_restarted:  # the objects of that incident are new
            remaining = self._inventory()
            self._mapped = {key: item for key, item in self._mapped.items() if item.id in remaining}
            self._earlier.clear()
        self._has_restarted = starts_again(source)
        live: Mapping[str, Item] = {}
        if any(record["id"] not in self._mapped for record in self._records.values()):
            live = self._inventory()
            self._earlier.update(live)
        if source in self._given or not self._records:
            return source
        pieces, position = [], 0
        host_names = {r["name"] for r in self._records.values() if r["group"] == LAB_HOST}
        for match in _words(source, host_names):
            if (record := self._records.get(match[0])) and (item := self._find(record, live)):
                word = match[0]
                replacement = item.name if word == record["name"] else item.id[: len(word)]
                if len(word) < _UNMISTAKABLE and word != record["name"]:
                    replacement = item.id[:12]  # so short a prefix may be ambiguous here
                pieces += [source[position : match.start()], replacement]
                position = match.end()
        return "".join([*pieces, source[position:]])

    def learn(self, source: str, replay_text: str) -> None:
        """Do nothing. The record and the lab's inventory make a cell's output unnecessary."""

    def _find(self, record: Mapping[str, Any], live: Mapping[str, Item]) -> Item | None:
        if record["id"] in self._mapped:
            return self._mapped[record["id"]]
        taken = {item.id for item in self._mapped.values()}
        for items in (live.values(), self._earlier.values()):
            of_kind = [item for item in items if item.kind == record["kind"]]
            # A name that a cell has computed is the same in every lab.
            same = [item for item in of_kind if item.id[:12] + item.id[-4:] == record["id"]]
            named = [item for item in of_kind if item.name and item.name == record["name"]]
            grouped = [i for i in of_kind if i.group == record["group"] != "" and i.id not in taken]
            # The replicas of a workload are interchangeable. Any other container must have the same
            # rank.
            grouped = [i for i in grouped if _is_replica(i) or i.rank == record["rank"]]
            grouped = [item for item in grouped if _is_identifiable(item, of_kind)]
            if candidates := same or named or grouped:
                item = min(candidates, key=lambda item: abs(item.rank - record["rank"]))
                return self._mapped.setdefault(record["id"], item)
        return None
