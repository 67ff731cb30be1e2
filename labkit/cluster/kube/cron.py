"""Cron schedules such as `*/5 8-17 * * mon-fri` and `@daily`, with time zones."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta, tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

_NAMED = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_MONTHS = {
    "jan": 1, "feb": 2, "mar": 3, "apr": 4, "may": 5, "jun": 6,
    "jul": 7, "aug": 8, "sep": 9, "oct": 10, "nov": 11, "dec": 12,
}  # fmt: skip
_DAYS = {"sun": 0, "mon": 1, "tue": 2, "wed": 3, "thu": 4, "fri": 5, "sat": 6}
_FIELDS: tuple[tuple[str, int, int, Mapping[str, int]], ...] = (
    ("minute", 0, 59, {}),
    ("hour", 0, 23, {}),
    ("day of month", 1, 31, {}),
    ("month", 1, 12, _MONTHS),
    ("day of week", 0, 6, _DAYS),
)
_YEARS = 8
"""How many years ahead to search. The next 29 February can be this far away."""


class Schedule(NamedTuple):
    """The minutes, hours, days and months that a cron expression matches."""

    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    any_day: bool
    """True if one day field is `*`. Otherwise a day matches if either day field does."""

    def _is_day(self, at: datetime) -> bool:
        if at.month not in self.months:
            return False
        by_month, by_week = at.day in self.days, at.isoweekday() % 7 in self.weekdays
        return (by_month and by_week) if self.any_day else (by_month or by_week)

    def after(self, when: float, place: tzinfo = UTC) -> float | None:
        """Return the first scheduled time after `when`, or None if the date never occurs."""
        start = datetime.fromtimestamp(when, place).replace(second=0, microsecond=0)
        day = start.replace(hour=0, minute=0)
        for _ in range(366 * _YEARS):
            if self._is_day(day):
                for hour in sorted(self.hours):
                    for minute in sorted(self.minutes):
                        at = day.replace(hour=hour, minute=minute).timestamp()
                        if at > when:
                            return at
            day = (day.replace(tzinfo=None) + timedelta(days=1)).replace(tzinfo=place)
        return None


def zone(name: str | None) -> tzinfo:
    """Return the time zone with this name. Raises ValueError if it is unknown."""
    if not name:
        return UTC
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, OSError) as error:
        raise ValueError(f"unknown time zone {name}") from error


def parse(text: str) -> Schedule:
    """Parse a cron expression. Raises ValueError with the messages of Kubernetes' cron parser."""
    tokens = _NAMED.get(text.strip(), text).split()
    if len(tokens) != len(_FIELDS):
        raise ValueError(f"expected exactly 5 fields, found {len(tokens)}: [{' '.join(tokens)}]")
    values = [_parse_field(token, *field) for token, field in zip(tokens, _FIELDS, strict=True)]
    any_day = any(tokens[index].startswith(("*", "?")) for index in (2, 4))
    return Schedule(values[0], values[1], values[2], values[3], values[4], any_day)


def _parse_field(
    text: str, field_name: str, low: int, high: int, names: Mapping[str, int]
) -> frozenset[int]:
    values: set[int] = set()
    for part in text.split(","):
        span, _, step_text = part.partition("/")
        step = _number(step_text, {}) if step_text else 1
        if span in ("*", "?"):
            first, last = low, high
        else:
            begin, dash, end = span.partition("-")
            first = _number(begin, names)
            last = _number(end, names) if dash else (high if step_text else first)
        if last > high:
            raise ValueError(f"end of range ({last}) above maximum ({high}): {part}")
        if first < low or first > last or step < 1:
            raise ValueError(f"{part!r} is not a {field_name} from {low} to {high}")
        values.update(range(first, last + 1, step))
    return frozenset(values)


def _number(text: str, names: Mapping[str, int]) -> int:
    if text.lower() in names:
        return names[text.lower()]
    if not text.isdecimal():
        raise ValueError(
            f'failed to parse int from {text}: strconv.Atoi: parsing "{text}": invalid syntax'
        )
    return int(text)
