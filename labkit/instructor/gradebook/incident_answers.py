"""The written answer on an incident: what its marker needs, and the signs of a copy."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace

from labkit.base.output.listing import abbreviate
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.written import WrittenAnswer
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import debrief, hint_texts
from labkit.practice.drills.incident_solution import model_explanation
from labkit.records.course.incident_question import ANSWER_ID

_RUN_WORDS = 4
_MOSTLY = 0.6
_MAX_NAMED = 10


def marker_notes(own: Drill) -> str:
    """Return a student's variant, and the other causes that they might rule out, as plain text."""
    explanation = re.sub(r"\*\*|\n```", "", model_explanation(own))
    others = [drill for drill in _all_variants(own) if drill != own]
    causes = "\n".join(f"- {drill.fill(drill.variant.cause)}" for drill in others)
    return f"Variant: {own.names[0]}\n\n{explanation}\n\nThe other variants' causes:\n{causes}"


def shown_texts(name: str, own: Drill) -> list[str]:
    """Return the debriefs and hints of every variant, since classmates may pass theirs on."""
    texts = []
    for drill in _all_variants(own):
        texts += [debrief(name, drill), *hint_texts(name, drill)]
        texts += hint_texts(name, drill, for_evidence=True)
    return texts


def _all_variants(own: Drill) -> list[Drill]:
    assert own.incident is not None
    return [replace(own, names=(name,)) for name in own.incident.variants]


def answer_text(answers: Sequence[WrittenAnswer]) -> str:
    """Return the answer on the incidents, or ""."""
    return next((answer.text for answer in answers if answer.id == ANSWER_ID), "")


def quoted_share(answer: str, sources: Sequence[str]) -> float:
    """Return the share of an answer's words that are in passages of the `sources`."""
    runs = {run for source in sources for run in _runs(_words(source))}
    words, quoted = _words(answer), set[int]()
    for start, run in enumerate(_runs(words)):
        if run in runs:
            quoted.update(range(start, start + _RUN_WORDS))
    return len(quoted) / len(words) if words else 0.0


def answer_doubts(results: Sequence[Result]) -> Iterator[tuple[Result, ReviewReason]]:
    """List an answer that is mostly quoted, or that was also given for a different fault."""
    authors: dict[tuple[str, ...], list[Result]] = defaultdict(list)
    for result in results:
        if result.quoted_share >= _MOSTLY:
            text = (
                "the written answer is mostly the incident's debrief or hints; "
                f"{result.quoted_share:.0%} of its words come from them"
            )
            yield result, ReviewReason(ReasonKind.COPYING, text, source="debrief")
        if result.variants and (words := _words(answer_text(result.written))):
            authors[tuple(words)].append(result)
    for same in authors.values():
        for result in same:
            others = sorted(
                f"{other.student} ({', '.join(other.variants)})"
                for other in same
                if set(result.variants).isdisjoint(other.variants)
            )
            if others:
                text = (
                    "the same written answer was given for a different fault; this student had "
                    f"{', '.join(result.variants)}, unlike {abbreviate(others, _MAX_NAMED)}"
                )
                yield result, ReviewReason(ReasonKind.COPYING, text, source="classmate")


def _words(text: str) -> list[str]:
    """Return a text's words, with "0" for each that has a digit: those differ from seed to seed."""
    return re.findall(r"\w+", re.sub(r"\b\w*\d\w*", "0", text.casefold()))


def _runs(words: Sequence[str]) -> list[tuple[str, ...]]:
    starts = range(len(words) - _RUN_WORDS + 1)
    return [tuple(words[start : start + _RUN_WORDS]) for start in starts]
