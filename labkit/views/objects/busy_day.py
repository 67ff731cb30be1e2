"""The scores of the busy days in a ReplicaSet's history.

`labkit control churn` disturbs a ReplicaSet in `ROUNDS` rounds: first with the controllers off, and
again when they are on. A round ends when the ReplicaSet has exactly the Pods that it wants, all
ready. It earns `ROUND_POINTS`, less one for each second that this took, and nothing after
`ROUND_S`. For example, five rounds of four seconds score 80 of 100.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from labkit.views.objects.records import counted_pods, kind_of
from labkit.views.objects.state import CHURN, Moment

ROUNDS, ROUND_POINTS, ROUND_S = 5, 20, 12
PATIENCE_S = 300.0
"""How long after a learner's day `churn` waits for another, or for the controllers."""
START = "Start the day"
_ANNOUNCEMENT_S = 2.0
"""The age at which a countdown is out of date, because the command was killed."""


@dataclass
class Round:
    """One disturbance, and how long it took to repair."""

    label: str
    start: float
    took_s: float | None = None
    """None while it lasts, and if it was not repaired in time."""

    @property
    def points(self) -> int:
        return 0 if self.took_s is None else round(ROUND_POINTS - self.took_s)


@dataclass
class Day:
    """One busy day, with the rounds that have begun."""

    is_manual: bool
    rounds: list[Round] = field(default_factory=list)
    is_running: bool = True

    @property
    def points(self) -> int:
        return sum(each.points for each in self.rounds)

    @property
    def player(self) -> str:
        return "You" if self.is_manual else "The controllers"

    def result(self) -> str:
        """Return the day's result as a sentence."""
        repaired = sum(each.took_s is not None for each in self.rounds)
        return (
            f"{self.player} repaired {repaired} of {len(self.rounds)} changes in time, "
            f"and scored {self.points} of {ROUNDS * ROUND_POINTS}."
        )


class Scoreboard:
    """The busy days up to a moment. `advance` takes the moments in order."""

    def __init__(self) -> None:
        self.days: list[Day] = []
        self.phase = ""
        """One of ready, preparing, countdown, clock, over and again, or "" without `churn`."""
        self.seconds_left = 0
        """Of the countdown, or of the round."""
        self.announced_at = 0.0
        self.is_shown = False
        """Whether the scores are on the board. They stay until the learner does something else."""
        self._announcement, self._now = "", 0.0

    @property
    def countdown(self) -> int:
        """The seconds until a day begins, or 0 if none is about to."""
        is_current = self._now - self.announced_at < _ANNOUNCEMENT_S
        return self.seconds_left if self.phase == "countdown" and is_current else 0

    def start_label(self, now: float) -> str:
        """Return the label of the button for which `churn` waits, or "" if it does not."""
        if self.phase == "over" and now < self.announced_at + PATIENCE_S:
            return "Play again"
        return START if self.phase == "ready" else ""

    @property
    def running_day(self) -> Day | None:
        return self.days[-1] if self.days and self.days[-1].is_running else None

    def advance(self, moment: Moment) -> None:
        """Take in the next moment."""
        self._read_announcement(moment)
        day = self.running_day
        if day and (self.phase != "clock" or day.is_manual != moment.is_manual):
            day.is_running, day = False, None
        if moment.actor == CHURN and self.phase == "clock":
            if day is None:
                day = Day(moment.is_manual)
                self.days.append(day)
            day.rounds.append(Round(_label_of(moment), moment.at))
        if day and day.rounds[-1].took_s is None and _is_healthy(moment):
            took_s = moment.at - day.rounds[-1].start
            day.rounds[-1].took_s = took_s if took_s <= ROUND_S else None
        has_moved_on = moment.is_command or (moment.verdict and not self.phase)
        if has_moved_on and not day and self.phase != "ready":
            self.is_shown = False

    def _read_announcement(self, moment: Moment) -> None:
        announcements = (obj["facts"].get("busy_day") for obj in moment.objects.values())
        announcement, self._now = next(filter(None, announcements), ""), moment.at
        if announcement != self._announcement:
            self._announcement, self.announced_at = announcement, moment.at
            self.phase, _, seconds = announcement.partition(" ")
            self.seconds_left = int(seconds) if seconds.isdecimal() else 0
            self.is_shown = bool(announcement or self.days)


def days_of(history: Iterable[Moment]) -> list[Day]:
    """Return the days that have begun, oldest first."""
    scoreboard = Scoreboard()
    for moment in history:
        scoreboard.advance(moment)
    return scoreboard.days


def _label_of(moment: Moment) -> str:
    changed = moment.objects.get(moment.changed)
    if changed and kind_of(changed) == "ReplicaSet":
        return f"wants {changed['facts']['wanted']}"
    return "Pod lost"


def _is_healthy(moment: Moment) -> bool:
    for owner in moment.objects.values():
        if owner["facts"].get("busy_day"):
            pods = counted_pods(owner, moment.objects)
            is_ready = all(pod["facts"]["ready"] for pod in pods)
            return is_ready and len(pods) == owner["facts"]["wanted"]
    return False
