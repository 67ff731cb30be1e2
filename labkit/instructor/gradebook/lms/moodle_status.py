"""The status in Moodle's worksheet, such as "Submitted for grading - 1 day 2 hours late"."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from functools import cache

DAY_S = 86_400
_DASH = re.compile(r"\s[-–—]\s")
_YEAR = re.compile(r"(?<!\d)\d{4}(?!\d)")
_LATE = re.compile(
    r"\b(late|spät|später|verspätet|retard|tard|tarde|después|retraso|ritardo|laat|atrasado)\b"
)
_AMOUNT = re.compile(r"(\d+) ([^\W\d]+)")
_CLOCK = re.compile(r"(\d{1,2}):(\d\d)(?:\s*([AP])M)?", re.IGNORECASE)
_DAY = re.compile(r"(?<![\d:])\d{1,2}(?![\d:])")
_WORD = re.compile(r"[^\W\d]+")
_LANGUAGES = "en de fr es it pt nl ca sv da nb fi pl cs sk hu ro tr el ru uk id"
"""The languages whose months are read. In others, times can only be told apart."""
_UNITS = (
    # How a unit begins in the languages of `_LATE`, its seconds, and those of the next smaller one.
    (("year", "jahr", "an", "año", "jaar", "jaren"), 365 * DAY_S, DAY_S),
    (("day", "tag", "jour", "dia", "día", "die", "giorn", "dag"), DAY_S, 3600),
    (("hour", "stunde", "heure", "hor", "or", "uur", "uren"), 3600, 60),
    (("min",), 60, 1),
    (("s",), 1, 1),
)


def delay_text(statuses: Iterable[str]) -> str:
    """Return the part of a status that gives a length of time, in any language, or "".

    The only other part with digits is the date of an extension, which has a year.
    """
    parts = (part for status in statuses for part in _DASH.split(status)[1:])
    timed = (part for part in parts if re.search(r"\d", part) or says_late(part))
    # Moodle may end a status with a dash, where it has nothing more to say.
    return next((part for part in timed if not _YEAR.search(part)), "").rstrip(" -–—")


def says_late(text: str) -> bool:
    """Return whether a text has a word for "late" that we know."""
    return _LATE.search(text.casefold()) is not None


def delay_range(text: str, time: str = "", due: str = "") -> tuple[int, int] | None:
    """Return the least and the most seconds that a delay can mean, or None if it gives none.

    Moodle prints two units and drops the rest, so "1 day" is anything from 24 hours to just under
    25. The submission's `time` in the worksheet and the ISO deadline `due` supply the minutes.
    """
    amounts = []
    for number, word in _AMOUNT.findall(text.casefold()):
        unit = next((unit for unit in _UNITS if word.startswith(unit[0])), None)
        if unit is None:
            return None
        amounts.append((int(number) * unit[1], unit[2]))
    if not amounts:
        return None
    least = sum(seconds for seconds, _ in amounts)
    most = least + amounts[0][1] - 1
    submitted, deadline = _seconds_of_day(time), _seconds_of_day(due)
    if submitted is not None and deadline is not None:
        exact = least - least % DAY_S + (submitted - deadline) % DAY_S
        if least <= exact <= most and most - least > 60:  # else Moodle had another deadline
            return exact, exact
    return least, most


@cache
def parse_time(text: str) -> str:
    """Return "Tuesday, 3 November 2026, 2:00 PM" as "2026-11-03 14:00", or "" if it is no time."""
    year, day, seconds = _YEAR.search(text), _DAY.search(text), _seconds_of_day(text)
    if not year or not day or seconds is None:
        return ""
    words = _WORD.findall(text.casefold())
    for months in map(_months, _LANGUAGES.split()):
        for word in filter(months.__contains__, words):
            clock = f"{seconds // 3600:02}:{seconds // 60 % 60:02}"
            time = f"{year[0]}-{months[word]:02}-{int(day[0]):02} {clock}"
            with suppress(ValueError):
                return time if datetime.fromisoformat(time).year > 1970 else ""
    return ""


@cache
def _months(language: str) -> dict[str, int]:
    from babel.dates import get_month_names

    return {
        _WORD.findall(name.casefold())[-1]: number
        for context in ("format", "stand-alone")
        for number, name in get_month_names("wide", context, language).items()
    }


def _seconds_of_day(text: str) -> int | None:
    if not (match := _CLOCK.search(text)):
        return None
    hour = int(match[1])
    if match[3]:
        hour = hour % 12 + 12 * (match[3].upper() == "P")
    return hour * 3600 + int(match[2]) * 60
