"""Marking one written question across the class, without names."""

from __future__ import annotations

from dataclasses import replace

from labkit.base.errors import NotFound
from labkit.instructor.gradebook.operations.cases import mark_answers
from labkit.instructor.gradebook.pages.marking_page import AnswerGroup, marking_notes
from labkit.instructor.gradebook.review.visit import Reply, Visit

_LETTERS = "abdefghilmopqrstvwxyz"
"""The keys of the comments to reuse. The others belong to the page."""
_QUEUE_REACH = 60


def show_first_answer(visit: Visit) -> Reply:
    groups = visit.unmarked or [group for each in visit.questions.values() for group in each]
    if not groups:
        return visit.go("")
    query = f"?did={visit.values['did']}" if visit.values.get("did", "").isdecimal() else ""
    return visit.go(f"answers/{groups[0].key}{query}")


def _find(visit: Visit) -> tuple[list[AnswerGroup], int]:
    for groups in visit.questions.values():
        for index, group in enumerate(groups):
            if group.key == visit.values["answer"]:
                return groups, index
    raise NotFound("this answer or its question has changed since the page was loaded")


def show_answer(visit: Visit) -> Reply:
    groups, index = _find(visit)
    with visit.directory.reading():
        notes = marking_notes(groups, index, visit.directory.record)
    first = max(index - _QUEUE_REACH, 0)
    return visit.page(
        "answer",
        groups=groups,
        queue=groups[first : first + 2 * _QUEUE_REACH],
        group=groups[index],
        number=index + 1,
        previous=groups[index - 1],
        following=groups[(index + 1) % len(groups)],
        notes=notes,
        letters=_LETTERS,
    )


def mark_answer(visit: Visit) -> Reply:
    groups, index = _find(visit)
    answer, points, comment = groups[index].answer, visit.typed("points"), visit.typed("comment")
    # A button carries its points and comment, since a colleague may add others meanwhile.
    if reused := visit.typed("reuse"):
        added = "" if comment == answer.comment else comment
        points, _, comment = reused.partition(" ")
        comment = f"{comment} {added}".strip()
    elif not points and answer.score is not None:
        points = str(answer.score)
    outcome = mark_answers(
        visit.directory,
        groups[index].rows,
        answer,
        points,
        comment,
        everywhere="everywhere" in visit.form,
    )
    later = (group for group in groups[index + 1 :] + groups[:index] if not group.is_marked)
    following = next(later, None)
    page = f"answers/{following.key}" if following else visit.refreshed().next_page
    if "everywhere" not in visit.form:
        outcome = replace(outcome, changes=[])  # they would name the student
    return visit.done(f"Answer {index + 1} got {points} of {answer.points:g}", outcome, page)
