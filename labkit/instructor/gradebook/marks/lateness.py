"""How late an attempt is, and what that costs.

Suppose that Ada earned 8 of 10, and Moodle says "2 days 1 hour late". She has an extension of one
day, which leaves 25 hours, or two days that have begun. At 10 % of the maximum for each, her mark
is 6. Canvas says that a file is late, but not how late. Nothing is deducted then, and the mark is
undecided until the instructor gives the days.
"""

from __future__ import annotations

import math
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from zoneinfo import ZoneInfo

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.lms.moodle_status import DAY_S, delay_range, says_late
from labkit.instructor.gradebook.policy import LateRule, Terms
from labkit.instructor.gradebook.record.facts import Deadline

_TIMED_PLATFORMS = ("blackboard", "brightspace")
_DEDUCTING_PLATFORMS = {"canvas": "Canvas", "moodle": "Moodle"}


@dataclass(frozen=True, kw_only=True)
class Lateness:
    """The begun `days` that count, or None if their number is unknown. `text` describes them."""

    days: int | None = 0
    text: str = ""
    is_unreadable: bool = False


def in_course_time(origin: Origin, deadline: Deadline) -> Origin:
    """Return an origin with its time of submission as the course's clocks showed it."""
    if origin.utc_offset and deadline.utc_offset:
        with suppress(ValueError, OverflowError):  # a student can write timestamp.txt
            zone = datetime.fromisoformat(deadline.due + deadline.utc_offset).tzinfo
            moment = datetime.fromisoformat(origin.submitted + origin.utc_offset)
            moment = moment.astimezone(ZoneInfo(deadline.timezone) if deadline.timezone else zone)
            submitted = str(moment.replace(tzinfo=None))
            return replace(origin, submitted=submitted, utc_offset=f"{moment:%z}")
    return origin


def lateness(
    origin: Origin, time: str, deadline: Deadline, terms: Terms, stated_days: float | None
) -> Lateness:
    """Return how late an upload is. `time` is that of its submission in Moodle's worksheet."""
    text, is_unreadable = origin.late, False
    delay: tuple[float, float] | None = (0, 0)
    if deadline.due and origin.submitted:
        delay = _delay(origin, deadline)
        text = text or (f"late, at {origin.submitted}" if delay is None or delay[0] > 0 else "")
    elif deadline.due and origin.platform in _TIMED_PLATFORMS:
        text, is_unreadable, delay = "a date in another language", True, None
    elif text:
        is_unreadable = not says_late(text)
        delay = None if is_unreadable else delay_range(text, time, deadline.due)
    if terms.waiver:
        return Lateness(text=text)
    if stated_days is not None:
        delay, is_unreadable = (stated_days * DAY_S,) * 2, False
    if delay is None:
        return Lateness(days=None, text=text, is_unreadable=is_unreadable)
    least, most = (_begun_days(seconds, terms) for seconds in delay)
    return Lateness(days=least if least == most else None, text=text)


def _delay(origin: Origin, deadline: Deadline) -> tuple[float, float] | None:
    """Return the seconds after the deadline by the course's clocks, like a platform's own."""
    try:
        delay = datetime.fromisoformat(origin.submitted) - datetime.fromisoformat(deadline.due)
    except ValueError:
        return None
    return (delay.total_seconds(),) * 2


def _begun_days(seconds: float, terms: Terms) -> int:
    seconds -= terms.extension * DAY_S
    is_on_time = seconds <= (terms.late.grace_minutes * 60 if terms.late else 0)
    return 0 if is_on_time else math.ceil(seconds / DAY_S)


def penalty(late: Lateness, rule: LateRule | None, score: float, maximum: float) -> float:
    """Return the points that labkit deducts. An unknown delay costs none."""
    if rule is None or not late.days or rule.deducted_by == "platform":
        return 0.0
    return round(rule.penalty(late.days, score, maximum), 6)


def late_reasons(
    late: Lateness, rule: LateRule | None, platform: str, deducted: float
) -> list[ReviewReason]:
    """Return the reasons to review an attempt's lateness."""
    if late.days == 0 or (rule is not None and rule.deducted_by == "platform"):
        return []
    if late.is_unreadable:
        text = f"cannot tell whether this is late: {late.text}"
        return [ReviewReason(ReasonKind.PENALTY, text, status=late.text)]
    if rule is None:
        text = f"handed in {late.text or 'late'}, and no late rule is set"
        return [ReviewReason(ReasonKind.LATE, text, days=late.days)]
    if late.days is None:
        words = "" if late.text == "late" else f" ({late.text})"
        text = f"late by an unknown time{words}"
        return [ReviewReason(ReasonKind.PENALTY, text, days=None)]
    if deducted and not rule.deducted_by and platform in _DEDUCTING_PLATFORMS:
        name = _DEDUCTING_PLATFORMS[platform]
        text = f"{name} may deduct for lateness too, and the late rule does not say who deducts"
        return [ReviewReason(ReasonKind.PENALTY, text, platform=platform)]
    return []
