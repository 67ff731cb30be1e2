"""The pages on which one written question is marked across the class.

Names are folded away, and the order is that of the answers' digests, so marking is blind. Students
with the same answer, such as a group or all who wrote nothing, are marked together.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from string import ascii_lowercase

from labkit.grading.reports.page import page, shortened, table, text
from labkit.grading.reports.report import format_points
from labkit.grading.reports.result import Result
from labkit.grading.reports.written_marks import WrittenMarks
from labkit.grading.submissions.written import WrittenAnswer

__all__ = ["AnswerGroup", "answer_groups", "marking_overview", "render_marking"]

_EMPTY = "(no answer)"


@dataclass
class AnswerGroup:
    """An answer, and the students who gave it."""

    answer: WrittenAnswer
    rows: list[Result] = field(default_factory=list)


def answer_groups(grades: Sequence[Result]) -> dict[str, list[AnswerGroup]]:
    """Return the different answers to each question, by its ID."""
    questions: dict[str, dict[str, AnswerGroup]] = {}
    for row in grades:
        for answer in row.written:
            groups = questions.setdefault(answer.id, {})
            if row.score is None and not answer.text:
                continue
            group = groups.setdefault(answer.digest, AnswerGroup(answer))
            group.rows.append(row)
            if answer.score is None:  # a latecomer reopens the group
                group.answer = answer
    result = {}
    for question, groups in questions.items():
        if groups:
            result[question] = [groups[digest] for digest in sorted(groups)]
    return result


def marking_overview(grades: Sequence[Result], *, is_served: bool) -> Iterator[str]:
    """Yield the review page's part for each question."""
    for number, groups in enumerate(answer_groups(grades).values(), 1):
        unmarked = [group for group in groups if group.answer.score is None]
        first = (unmarked or groups)[0].answer
        yield f"<h2>Written question {number}</h2><blockquote>{text(first.question)}</blockquote>"
        if is_served:
            focus = " autofocus" if unmarked else ""
            link = f'<a href="answers/{first.digest}"{focus}>Mark the answers</a>'
            yield f"<p>{link}: {_progress(groups)}.</p>"
        else:
            yield f"<p>{_progress(groups)}. Use <code>labkit gradebook review</code>.</p>"
            rows = [(_names(g), text(g.answer.text or _EMPTY), *_mark(g.answer)) for g in groups]
            yield table(("Students", "Answer", "Points", "Comment"), rows)


def render_marking(
    title: str, groups: Sequence[AnswerGroup], index: int, marks: WrittenMarks, reference: str
) -> str:
    """Return the page for the answer `groups[index]`. `reference` is the solution's answer."""
    group = groups[index]
    answer = group.answer
    previous, following = groups[index - 1].answer, groups[(index + 1) % len(groups)].answer
    parts = [
        f'<p><a href="../">Back to the review</a> · {_progress(groups)}</p>',
        f'<div class="columns"><article><h2>Answer {index + 1} of {len(groups)}</h2>',
        f"<blockquote>{text(answer.text or _EMPTY)}</blockquote>",
    ]
    earlier = next(filter(None, (marks.get(row, answer) for row in group.rows)), None)
    if earlier is not None and answer.score is None:
        subject = "An earlier version" if earlier.digest != answer.digest else "The same answer"
        parts.append(
            f"<p>{subject} got {format_points(earlier.points)}. {text(earlier.comment)}</p>"
        )
    rubric = dict(zip(ascii_lowercase, marks.rubric(answer.id), strict=False))
    parts += [
        f'<p><a href="{previous.digest}">Previous</a> · ',
        f'<a href="{following.digest}">Next</a></p>',
        *_form(answer, rubric),
        f"<details><summary>Students: {len(group.rows)}</summary>{_names(group)}</details>",
        f"</article><div><h2>Question</h2><blockquote>{text(answer.question)}</blockquote>",
    ]
    if reference:
        parts.append(f"<h2>Your solution</h2><blockquote>{text(reference)}</blockquote>")
    rows = []
    for other in groups:
        start = text(shortened(other.answer.text or _EMPTY, 120))
        rows.append((f'<a href="{other.answer.digest}">{start}</a>', *_mark(other.answer)))
    parts += ["</div></div><h2>All answers</h2>", table(("Answer", "Points", "Comment"), rows)]
    return page(f"Written answers: {title}", parts)


def _form(answer: WrittenAnswer, rubric: dict[str, tuple[float, str]]) -> Iterator[str]:
    score = "" if answer.score is None else format_points(answer.score)
    # The form carries what its letters mean, since a colleague may add comments meanwhile.
    yield f"""<form method="post">
<input type="hidden" name="rubric" value="{text(json.dumps(rubric))}">
<input type="hidden" name="shown" value="{text(answer.comment)}">
<p class="decide"><label>Points <input name="points" size="4" placeholder="{score}" autofocus
autocomplete="off"> of {format_points(answer.points)}</label></p>
<p class="decide"><label>Comment <input name="comment" size="32" value="{text(answer.comment)}">
</label><button>Save</button></p>"""
    if answer.comment:
        yield '<p><label><input type="checkbox" name="everywhere"> '
        yield "Change every answer that has these points and this comment</label></p>"
    yield "<p>Enter saves and opens the next unmarked answer.</p>"
    if rubric:
        yield "<p>To reuse a comment with its points, type its letter as the points:</p>"
    for letter, (points, comment) in rubric.items():
        yield f'<p class="decide"><button name="letter" value="{letter}">{letter}</button>'
        yield f"<b>{format_points(points)}</b> {text(comment)}</p>"
    yield "</form>"


def _progress(groups: Sequence[AnswerGroup]) -> str:
    marked = sum(group.answer.score is not None for group in groups)
    return f"{marked} of {len(groups)} different answers are marked"


def _names(group: AnswerGroup) -> str:
    return text(", ".join(row.student for row in group.rows))


def _mark(answer: WrittenAnswer) -> tuple[str, str]:
    return "?" if answer.score is None else format_points(answer.score), text(answer.comment)
