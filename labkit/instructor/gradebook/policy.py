"""A course's policy: late penalties, extensions and bonus points. See docs/gradebook.md."""

from __future__ import annotations

import math
import tomllib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode
from labkit.grading.submissions.origin import Origin

_TABLES = ("extensions", "days_late", "bonus")
TERMS = {"extension": "extensions", "days_late": "days_late", "bonus": "bonus", "waiver": ""}
"""What can be set for one student, and its table in a policy file."""
_WORDS = {"percent_of": ("maximum", "earned"), "deducted_by": ("labkit", "platform")}


@dataclass(frozen=True)
class LateRule:
    """The table [late]. Every day that has begun costs `percent_per_day` of `percent_of`."""

    percent_per_day: float = 0.0
    percent_of: str = "maximum"
    max_percent: float = 100.0
    grace_minutes: float = 0.0
    zero_after_days: float = math.inf
    deducted_by: str = ""
    """Who deducts where Canvas or Moodle can: "labkit" or "platform"."""

    def penalty(self, days: int, score: float, maximum: float) -> float:
        """Return the points that `days` of lateness cost, which are at most the `score`."""
        if days > self.zero_after_days:
            return score
        percent = min(days * self.percent_per_day, self.max_percent)
        base = maximum if self.percent_of == "maximum" else score
        return min(percent / 100 * base, score)


@dataclass(frozen=True, kw_only=True)
class Terms:
    """What a policy says for one student."""

    late: LateRule | None
    extension: float = 0.0
    days_late: float | None = None
    bonus: float = 0.0
    waiver: float = 0.0
    """Not 0 if no lateness of theirs counts."""
    days_late_at: int = 0
    """The number of the fact that gave `days_late`."""


@dataclass(frozen=True, kw_only=True)
class Policy:
    """A policy. Its tables give days or points by any name of a student or group."""

    late: LateRule | None = None
    extensions: Mapping[str, float] = field(default_factory=dict)
    days_late: Mapping[str, float] = field(default_factory=dict)
    bonus: Mapping[str, float] = field(default_factory=dict)

    def entries(self, names: Sequence[str]) -> dict[str, float]:
        """Return the `TERMS` that the tables have for the student with these `policy_names`."""
        found = {}
        for term, heading in TERMS.items():
            table = getattr(self, heading, {})
            for name in filter(table.__contains__, reversed(names)):
                found[term] = table[name]
        return found

    def require_students(self, owners: Mapping[str, Collection[str]], name: str) -> None:
        """Raise InvalidParameter for a name that has no `owners`, or several."""
        for table in _TABLES:
            for key in getattr(self, table):
                if (count := len(owners.get(key, ()))) != 1:
                    raise InvalidParameter(
                        f"{name}: {key!r} in [{table}] fits {count} students",
                        hint="use a name from grades.csv, an email address or a group's name",
                    )


def policy_names(student: str, listed_as: str, origin: Origin, group: str) -> list[str]:
    """Return what a policy may call a student, the most personal name first."""
    return list(filter(None, (student, listed_as, origin.email, origin.login, origin.name, group)))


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
            require_valid(key if table == "late" else "", value, f"{name}: {key} in [{table}]")
    late = document.pop("late", None)
    _require_known(late or {}, [setting.name for setting in fields(LateRule)], name)
    return Policy(late=None if late is None else LateRule(**late), **document)


def require_valid(setting: str, value: object, subject: str) -> None:
    """Raise InvalidParameter if a setting cannot have this value."""
    if words := _WORDS.get(setting):
        is_valid, expected = value in words, '"{}" or "{}"'.format(*words)
    else:
        is_valid = isinstance(value, int | float) and type(value) is not bool and 0 <= value < 1e6
        expected = "a number from 0" + ("" if setting else ", and put a student's name in quotes")
    if not is_valid:
        raise InvalidParameter(f"{subject} cannot be {value!r}", hint=f"give {expected}")


def _require_known(table: Mapping[str, Any], known: Sequence[str], name: str) -> None:
    for key in table.keys() - known:
        raise InvalidParameter(f"{name}: unknown key {key!r}", hint=f"known: {', '.join(known)}")
