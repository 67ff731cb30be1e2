"""The busy days in a ReplicaSet's history, and how well it was kept in each.

`labkit control churn` disturbs a ReplicaSet for `DAY_S`: first with the controllers off, and again
when they are on. A day's result is the share of its time in which the ReplicaSet had exactly the
Pods that it wanted, all ready. For example, if that held for 5 of the 20 seconds, it is 25 %.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from labkit.views.objects.records import counted_pods, kind_of
from labkit.views.objects.state import CHURN, Moment

DAY_S = 20.0
_LAST_CHANGE_S = DAY_S - 2
"""A disturbance that comes later than this after a day's first belongs to the next day."""


@dataclass
class Day:
    """One busy day. It is measured up to `until`, which is its end unless it `is_running`."""

    is_manual: bool
    start: float
    until: float
    is_running: bool = True
    kept_s: float = 0.0

    @property
    def percent(self) -> int:
        """The share of the day so far in which the ReplicaSet was as it should be."""
        return round(100 * self.kept_s / max(self.until - self.start, 0.001))

    @property
    def player(self) -> str:
        return "You" if self.is_manual else "The controllers"

    def result(self) -> str:
        """Return the day's result as a sentence."""
        seconds = round(self.until - self.start)
        return f"{self.player} kept the right Pods ready for {self.percent} % of {seconds} seconds."


def days_of(history: Sequence[Moment], now: float) -> list[Day]:
    """Return the days that have begun, oldest first. `now` ends the last moment."""
    days: list[Day] = []
    for moment, following in pairwise([*history, history[-1]._replace(at=now)]):
        day = days[-1] if days else None
        if day and day.is_manual != moment.is_manual:
            day.is_running = False
        is_in_day = day and day.is_running and moment.at < day.start + _LAST_CHANGE_S
        if moment.actor == CHURN and not is_in_day:
            day = Day(moment.is_manual, moment.at, moment.at)
            days.append(day)
        if day and day.is_running:
            day.until = min(following.at, day.start + DAY_S)
            day.kept_s += max(0, day.until - moment.at) if _is_kept(moment) else 0
            day.is_running = day.until < day.start + DAY_S
    return days


def _is_kept(moment: Moment) -> bool:
    for owner in moment.objects.values():
        if kind_of(owner) == "ReplicaSet":
            pods = counted_pods(owner, moment.objects)
            is_ready = all(pod["facts"]["ready"] for pod in pods)
            if len(pods) != owner["facts"]["wanted"] or not is_ready:
                return False
    return True
