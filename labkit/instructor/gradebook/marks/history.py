"""A student's history: every fact that their mark depends on, as a sentence."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.record import facts
from labkit.instructor.gradebook.record.facts import Action, Fact
from labkit.instructor.gradebook.record.record import Record
from labkit.lessons.checks.report import format_points


@dataclass(frozen=True, kw_only=True)
class Event:
    """A line of a history. `reversible` is the number of a decision that can be taken back."""

    at: str
    text: str
    reversible: int = 0
    is_reversed: bool = False


def history(row: Grade, record: Record) -> list[Event]:
    """Return the events of a student and their group, and those of the class since the first."""
    listed = row.listed_as or row.student.removesuffix(" (roster)")
    own = [fact for name in {*row.names, listed} for fact in record.about(name)]
    first = min((fact.number for fact in own), default=0)
    known = [fact for fact in record.of_class if fact.number > first] + own
    works: dict[str, int] = {}
    events: list[Event] = []
    for fact in sorted(known, key=lambda fact: fact.number):
        if isinstance(fact, facts.Upload):
            works.setdefault(fact.work, len(works) + 1)
        if text := _describe(fact, works, row):
            is_reversed = fact.number in record.reversed
            is_open = isinstance(fact, facts.REVERSIBLE) and not is_reversed
            time = fact.at and f"{datetime.fromisoformat(fact.at):%Y-%m-%d %H:%M %Z}"
            events.append(
                Event(at=time, text=text, reversible=fact.number * is_open, is_reversed=is_reversed)
            )
    return events


def _describe(fact: Fact, works: dict[str, int], row: Grade) -> str:
    match fact:
        case facts.Upload(origin=origin):
            when = origin.submitted and f"submitted {origin.submitted}"
            details = filter(None, ("" if fact.is_missing else fact.attempt, when, origin.late))
            return f"Upload {works[fact.work]} was read: {', '.join(details) or fact.problem}"
        case facts.UngradedFile():
            return f"{fact.path} was not graded: {fact.reason}"
        case facts.Replay(result=result, is_rewording=False):
            mark = "no mark" if result.score is None else format_points(result.score)
            why = result.reason if result.score is None else fact.cause
            return f"Upload {works[fact.work]} got {mark}{why and f': {why}'}"
        case facts.Replay():
            return f"The texts for upload {works[fact.work]} were brought up to date"
        case facts.Decision():
            whose = f" for {fact.student}" if fact.student == row.submitted_as else ""
            comment = f" Comment: {fact.comment}" if fact.comment else ""
            return f"{_decision(fact)}{whose}.{comment}"
        case facts.WrittenMark():
            return f"You gave a written answer {format_points(fact.points)}. {fact.comment}"
        case facts.Reversal():
            return "You took a decision back"
        case facts.UploadChoice():
            return f"You chose upload {works.get(fact.work, '')} to count"
        case facts.Allowance():
            return _allowance(fact)
        case facts.Status():
            return _status(fact)
    return _describe_for_class(fact, row)


def _describe_for_class(fact: Fact, row: Grade) -> str:
    match fact:
        case facts.Checks():
            return "The class was graded with this version of the exercise and these options"
        case facts.Deadline():
            zone = fact.timezone or (fact.utc_offset and f"UTC{fact.utc_offset}")
            return f"The deadline is {fact.due} {zone}" if fact.due else "No deadline"
        case facts.ClassList():
            return "A roster was given"
        case facts.Rules():
            return "A policy was applied"
        case facts.LatePolicy():
            return "You set the late rule" if fact.rule else "You removed the late rule"
        case facts.Exported() if row.student in fact.marks:
            return f"The mark {format_points(fact.marks[row.student] or 0)} was exported"
    return ""


def _status(fact: facts.Status) -> str:
    words = ["a draft" if fact.is_draft else "", fact.late or "not late", fact.time]
    says = "no submission" if fact.has_work is False else ", ".join(filter(None, words))
    source = "An older worksheet" if fact.is_outdated else "Moodle's worksheet"
    return f"{source} says: {says}"


def _allowance(fact: facts.Allowance) -> str:
    value = format_points(fact.value)
    days = f"{value} {'day' if fact.value == 1 else 'days'}"
    return {
        "extension": f"You gave an extension of {days}",
        "days_late": f"You counted the work as {days} late",
        "bonus": f"You gave a bonus of {value}",
        "waiver": "You waived the late penalty" if fact.value else "You ended the waiver",
    }[fact.term]


def _decision(fact: facts.Decision) -> str:
    points = format_points(fact.points or 0)
    return {
        Action.POINTS: f"You set the mark to {points}",
        Action.OFFER: f"You gave the saved or earlier mark, {points}",
        Action.REPLAYED: "You accepted the checks' points",
        Action.KEEP: "You accepted the mark",
        Action.COMMENT: "You saved a comment",
    }[fact.action]
