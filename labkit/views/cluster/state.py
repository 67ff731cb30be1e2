"""A swarm's history as captioned moments, built from the changes in its store.

`ClusterHistory` accumulates the responses of GET /v1/views/cluster. Changes that are close in time
form one moment, so that starting twenty tasks does not take a hundred steps.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from labkit.base.output.listing import abbreviate, join_names
from labkit.views.cluster.causes import News, news_of
from labkit.views.cluster.rows import Row, Rows, node_name, of_kind

_COALESCE_S = 0.25
_MOMENTS_MAX = 160
_NAMES_MAX = 3


@dataclass(frozen=True, slots=True)
class Moment:
    """A snapshot of the swarm after a batch of changes."""

    number: int
    """An increasing number, which stays the same while changes are merged into the moment."""
    began: float
    """Wall clock in seconds."""
    rows: Rows
    news: Mapping[str, Mapping[str, None]]
    """The names of the affected objects by message template, in order."""
    leader: str = ""
    lost: tuple[str, ...] = ()
    """The nodes whose managers are unreachable."""
    faults: Mapping[str, str] = field(default_factory=dict)
    """What has really happened to nodes, by name. The swarm may not know it yet."""
    changed: frozenset[str] = frozenset()
    """The keys of the rows that `news` is about."""

    @property
    def sentence(self) -> str:
        """Who has changed what since the previous moment, and why."""
        return " ".join(f"{_format_change(what, list(who))}." for what, who in self.news.items())


def _format_change(template: str, subjects: list[str]) -> str:
    subjects.sort(key=lambda name: (len(name), name))  # web.2 before web.10
    is_long = len(subjects) > _NAMES_MAX
    listed = abbreviate(subjects, _NAMES_MAX) if is_long else join_names(subjects)
    return template.replace("{}", listed, 1)


class ClusterHistory:
    """The history of one swarm, as a sequence of moments."""

    def __init__(self) -> None:
        self.cluster = ""
        self.revision = -1
        self.moments: deque[Moment] = deque(maxlen=_MOMENTS_MAX)
        self._number = 0

    def apply_response(self, answer: Mapping[str, Any]) -> None:
        """Apply the changes since `revision`."""
        if answer["base"] is not None or answer["cluster"] != self.cluster:
            self.moments.clear()
            self.cluster = answer["cluster"]
            self._begin(answer["base"] or {}, {}, 0.0)
        revision = 0
        for revision_now, key, row in answer["changes"]:
            self._change(key, row, is_new=revision_now != revision)
            revision = revision_now
        self.revision = answer["revision"]
        self._managers(answer["leader"], tuple(answer["lost"]), answer["now"])
        self._faults(answer.get("faults", {}), answer["now"])

    def _faults(self, faults: Mapping[str, str], at: float) -> None:
        last = self.moments[-1]
        if faults == last.faults:
            return
        news: Mapping[str, Mapping[str, None]] = {}
        changed: list[str] = []
        for name in sorted({*faults, *last.faults}):
            if faults.get(name) == last.faults.get(name):
                continue
            template = "The lab has repaired {}"
            if name in faults:
                template = f"The lab reports {{}} as {faults[name]}, but does not tell the managers"
            news = _merge_summary(news, News(template, name))
            nodes = of_kind(last.rows, "nodes").items()
            changed += [f"nodes/{key}" for key, node in nodes if node["name"] == name]
        self._begin(last.rows, news, at, changed)
        self.moments[-1] = replace(self.moments[-1], faults=faults)

    def _begin(
        self,
        rows: Rows,
        changes: Mapping[str, Mapping[str, None]],
        at: float,
        changed: Iterable[str] = (),
    ) -> None:
        self._number += 1
        last = self.moments[-1] if self.moments else None
        leader, lost, faults = (last.leader, last.lost, last.faults) if last else ("", (), {})
        if last is not None and not last.news:
            self.moments.pop()  # drop the empty snapshot
        self.moments.append(
            Moment(self._number, at, rows, changes, leader, lost, faults, frozenset(changed))
        )

    def _change(self, key: str, row: Row | None, *, is_new: bool) -> None:
        last = self.moments[-1]
        at = row["at"] if row is not None else last.began
        before = last.rows.get(key)
        rows = {
            name: existing for name, existing in last.rows.items() if name != key or row is not None
        }
        if row is not None:
            rows[key] = row
        news = news_of(key, before, row, rows)
        # Each step of one task has another actor, and a node's change is the cause of what follows.
        is_consequence = key in last.changed or (
            key.startswith("tasks/") and not all(k.startswith("tasks/") for k in last.changed)
        )
        is_later = at - last.began > _COALESCE_S
        if news and is_new and last.news and (is_consequence or is_later):
            self._begin(rows, _merge_summary({}, news), at, changed={key})
            return
        self.moments[-1] = replace(
            last,
            began=last.began if last.news else at,
            rows=rows,
            news=_merge_summary(last.news, news),
            changed=last.changed | {key} if news else last.changed,
        )

    def _managers(self, leader: str, lost: tuple[str, ...], at: float) -> None:
        """Record the leader on the latest moment; the store has no history of it."""
        last = self.moments[-1]
        if (leader, lost) == (last.leader, last.lost):
            return
        if last.leader or last.lost:
            news = News("The managers elected {}", node_name(last.rows, leader))
            if not leader:
                news = News("The managers have {}", "no leader")
            if leader == last.leader:
                news = News("The leader reaches {}", "not all managers" if lost else "all managers")
            self._begin(last.rows, _merge_summary({}, news), at, [f"nodes/{leader}"])
            last = self.moments[-1]
        self.moments[-1] = replace(last, leader=leader, lost=lost)


def _merge_summary(
    changes: Mapping[str, Mapping[str, None]], news: News | None
) -> Mapping[str, Mapping[str, None]]:
    if news is None:
        return changes
    return {**changes, news.template: {**changes.get(news.template, {}), news.subject: None}}
