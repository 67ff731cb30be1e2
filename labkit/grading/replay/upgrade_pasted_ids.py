"""Translation of pasted IDs in notebooks of 0.2.0 and earlier, which have no record of them.

`recording.recorded_ids` explains the problem, and solves it for later notebooks. This module has to
guess: if a cell printed one ID for the student and another in the replay, later cells get the
second in place of the first.
"""

from __future__ import annotations

import re
from collections import defaultdict

from labkit.grading.replay.saved_outputs import saved_texts
from labkit.records.course.notebook_file import Notebook

# A join token, a container ID or an anonymous volume's name, and a Swarm ID.
_ID = re.compile(r"\b(?:SWMTKN-1-[0-9a-z]+-[0-9a-z]+|[0-9a-f]{64}|[0-9a-f]{12}|[0-9a-z]{25})\b")
_PASTED = re.compile(r"\b(?:SWMTKN-1-[0-9a-z]+-[0-9a-z]+|[0-9a-z]{6,64})\b")
_CONTAINER_LIST = re.compile(r"\bdocker\b.* (?:ps|container ls)\b")
_LEADING_CONTAINER_ID = re.compile(r"^(?:[0-9a-f]{64}|[0-9a-f]{12})\b", re.MULTILINE)
_MAX_IDS = 1000


def upgrade_pasted_ids(notebook: Notebook, given: list[str]) -> PastedIds:
    """Return the translation for a notebook without a record. `given` is the exercise's code."""
    return PastedIds(saved_texts(notebook), "\n".join(given))


class PastedIds:
    """The IDs of one replay, learned by comparing each cell's output with its saved output.

    `docker ps` lists the newest container first, so its IDs are paired in order. Other lists, such
    as that of `docker volume ls -q`, have no such order, and their IDs are not replaced.
    """

    def __init__(self, saved_texts: dict[str, list[str]], given_text: str = "") -> None:
        self._given_text = given_text
        self._saved_texts = saved_texts
        self._replay_ids: dict[str, str] = {}

    def learn(self, source: str, replay_text: str) -> None:
        """Pair the new IDs that the cell with this source printed, then and now."""
        if not self._saved_texts.get(source) or len(self._replay_ids) > _MAX_IDS:
            return
        saved_text = self._saved_texts[source].pop(0)
        saved = _ids_by_context(saved_text, {*self._replay_ids, *_ID.findall(replay_text)})
        replay = _ids_by_context(
            replay_text, {*self._replay_ids.values(), *_ID.findall(saved_text)}
        )
        for context, ids in saved.items():
            if len(ids) == len(replay.get(context, ())) == 1:
                self._replay_ids[ids.pop()] = replay[context].pop()
        if _CONTAINER_LIST.search(source):
            self._pair_in_order(saved_text, replay_text)

    def _pair_in_order(self, saved_text: str, replay_text: str) -> None:
        saved, replay = (
            dict.fromkeys(_LEADING_CONTAINER_ID.findall(text)) for text in (saved_text, replay_text)
        )
        known = {*self._replay_ids, *self._replay_ids.values(), *(saved.keys() & replay.keys())}
        old, new = ([id_ for id_ in ids if id_ not in known] for ids in (saved, replay))
        self._replay_ids.update(zip(old[:_MAX_IDS], new, strict=False))

    def rewrite(self, source: str) -> str:
        """Return `source` with each pasted ID, or prefix of one, replaced by the replay's."""
        return _PASTED.sub(self._replacement, source) if self._replay_ids else source

    def _replacement(self, match: re.Match[str]) -> str:
        pasted = match[0]
        if pasted in self._given_text:  # an edited output must not rewrite the given cells
            return pasted
        ids = {
            new[: len(pasted)] for old, new in self._replay_ids.items() if old.startswith(pasted)
        }
        return ids.pop() if len(ids) == 1 else pasted


def _ids_by_context(text: str, excluded: set[str]) -> dict[tuple[int, int, str], set[str]]:
    """Group IDs by their length, their position in the line, and the line's last other word."""
    groups = defaultdict(set)
    for line in text.splitlines():
        last_word = "".join(_ID.sub("", line).split()[-1:])
        for position, id_ in enumerate(_ID.findall(line)):
            if id_ not in excluded:
                groups[len(id_), position, last_word].add(id_)
    return groups
