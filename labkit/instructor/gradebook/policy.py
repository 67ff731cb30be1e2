"""A course's policy: late penalties, extensions and bonus points. See docs/gradebook.md.

Suppose that Ada earned 8 of 10, and Moodle says "2 days 1 hour late". She has an extension of one
day, which leaves 25 hours, or two days that have begun. At 10 % of the maximum for each, her mark
is 6. Her row keeps the 8 as `earned`, and the -2 in `adjustments`.

Canvas says that a file is late, but not how late. Nothing is deducted then, and the student is
listed for review until the instructor gives the days in [days_late].
"""

from __future__ import annotations

import math
import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook.lms.roster import fold

_DAY_S = 86_400
# The beginnings of Moodle's units, in the languages whose lateness the roster reads.
_UNITS_S = (
    (("year", "jahr", "an", "jaar", "jaren"), 365 * _DAY_S),
    (("day", "tag", "jour", "dia", "giorn", "dag"), _DAY_S),
    (("hour", "stunde", "heure", "hora", "or", "uur", "uren"), 3600),
    (("min",), 60),
    (("s",), 1),
)
_TABLES = ("extensions", "days_late", "bonus")


@dataclass(frozen=True)
class LateRule:
    """The table [late]. Every day that has begun costs `percent_per_day` of `percent_of`."""

    percent_per_day: float = 0.0
    percent_of: str = "maximum"
    max_percent: float = 100.0
    grace_minutes: float = 0.0
    zero_after_days: float = math.inf

    def penalty(self, days: int, score: float, maximum: float) -> float:
        """Return the points that `days` of lateness cost, which are at most the `score`."""
        if days > self.zero_after_days:
            return score
        percent = min(days * self.percent_per_day, self.max_percent)
        base = maximum if self.percent_of == "maximum" else score
        return min(percent / 100 * base, score)


@dataclass(frozen=True)
class Policy:
    """A policy. Its tables give days or points by any name of a student or group."""

    late: LateRule | None = None
    extensions: Mapping[str, float] = field(default_factory=dict)
    days_late: Mapping[str, float] = field(default_factory=dict)
    bonus: Mapping[str, float] = field(default_factory=dict)

    def doubts(self, row: Result, due: str) -> list[ReviewReason]:
        """Return the reasons to review a row's lateness, which the policy cannot decide."""
        days = self._days(row, due)
        if days == 0:
            return []
        if self.late is None:
            return late_doubts(row)
        if days is not None:
            return []
        text = f"late by an unknown time; give it in the policy's [days_late] ({row.origin.late})"
        return [ReviewReason(ReasonKind.LATE, text)]

    def apply(self, row: Result, due: str) -> None:
        """Change a row's score, and keep the earned mark and each adjustment beside it."""
        if row.score is None:
            return
        adjustments = {}
        days = self._days(row, due)
        if self.late and days:
            unit = "days" if days > 1 else "day"
            beyond = " beyond the extension" if _lookup(self.extensions, row) else ""
            penalty = round(self.late.penalty(days, row.score, row.max), 6)
            adjustments[f"{days} {unit} late{beyond}"] = -penalty or 0.0  # never -0.0
        if bonus := _lookup(self.bonus, row):
            adjustments["bonus"] = bonus
        if adjustments:
            row.earned, row.adjustments = row.score, adjustments
            row.score = round(row.score + sum(adjustments.values()), 6)

    def require_students(self, grades: Sequence[Result], name: str) -> None:
        """Raise InvalidParameter for a name that is nobody's, or that two students have."""
        for table in _TABLES:
            for key in getattr(self, table):
                owners = {
                    row.submitted_as if key == row.submitted_as else row.student
                    for row in grades
                    if key in _names(row)
                }
                if len(owners) != 1:
                    raise InvalidParameter(
                        f"{name}: {key!r} in [{table}] fits {len(owners)} students",
                        hint="use a name from grades.csv, an email address or a group's name",
                    )

    def _days(self, row: Result, due: str) -> int | None:
        """Return the begun days of lateness that count, or None if their number is unknown."""
        if (stated := _lookup(self.days_late, row)) is not None:
            seconds: float | None = stated * _DAY_S
        else:
            seconds = _seconds_late(row, due)
        if seconds is None:
            return None
        seconds -= (_lookup(self.extensions, row) or 0) * _DAY_S
        is_on_time = seconds <= (self.late.grace_minutes * 60 if self.late else 0)
        return 0 if is_on_time else math.ceil(seconds / _DAY_S)


def late_doubts(row: Result) -> list[ReviewReason]:
    """Return the reason to review a late row that no rule covers."""
    text = f"handed in {row.origin.late}; no points were deducted"
    return [ReviewReason(ReasonKind.LATE, text)] if row.origin.late else []


def _names(row: Result) -> tuple[str, ...]:
    origin = row.origin
    names = (row.student, row.listed_as, origin.email, origin.login, origin.name, row.submitted_as)
    return tuple(filter(None, names))


def _lookup(table: Mapping[str, float], row: Result) -> float | None:
    return next((table[name] for name in _names(row) if name in table), None)


def _seconds_late(row: Result, due: str) -> float | None:
    """Return the delay from the two times, or else from a text such as "1 day 2 hours late"."""
    if not row.origin.late:
        return 0.0
    if due and row.origin.submitted:
        delay = datetime.fromisoformat(row.origin.submitted) - datetime.fromisoformat(due)
        return delay.total_seconds()
    amounts = []
    for number, unit in re.findall(r"(\d+) ([^\W\d]+)", row.origin.late):
        unit_s = next((size for names, size in _UNITS_S if fold(unit).startswith(names)), None)
        if unit_s is None:
            return None
        amounts.append(int(number) * unit_s)
    return sum(amounts) if amounts else None


def parse_policy(data: bytes, name: str) -> Policy:
    """Parse the content of the file `name`. Raises InvalidParameter."""
    try:
        document = tomllib.loads(decode(data, name))
    except tomllib.TOMLDecodeError as error:
        raise InvalidParameter(f"{name}: {error}") from error
    _require_known(document, ("late", *_TABLES), name)
    for table, values in document.items():
        if not isinstance(values, dict):
            raise InvalidParameter(f"{name}: {table} must be a table, [{table}]")
        for key, value in values.items():
            if (table, key) == ("late", "percent_of"):
                is_valid, expected = value in ("maximum", "earned"), '"maximum" or "earned"'
            else:
                is_valid = type(value) in (int, float) and 0 <= value < 1e6
                expected = "a number from 0, and put a student's name in quotes"
            if not is_valid:
                raise InvalidParameter(
                    f"{name}: {key} in [{table}] cannot be {value!r}", hint=f"give {expected}"
                )
    late = document.pop("late", None)
    _require_known(late or {}, [setting.name for setting in fields(LateRule)], name)
    return Policy(None if late is None else LateRule(**late), **document)


def _require_known(table: Mapping[str, Any], known: Sequence[str], name: str) -> None:
    for key in table.keys() - known:
        raise InvalidParameter(f"{name}: unknown key {key!r}", hint=f"known: {', '.join(known)}")
