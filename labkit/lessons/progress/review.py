"""Spaced repetition of wrong answers and unsolved drills, and strength by topic.

A question has no stored card until it is reviewed: the stored answer is compared with the one
that its chapter expects.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from labkit.lessons.outline.index import chapters, lesson_of
from labkit.lessons.outline.lesson import Step
from labkit.lessons.outline.question import question_before
from labkit.lessons.outline.why import Why
from labkit.lessons.progress.store import (
    TOPICS,
    choice_times,
    counted_predictions,
    stored_cards,
    update_card,
)
from labkit.lessons.progress.upgrade import was_expected
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files

DAY_S = 86400
DRILL_KEY = "drill:"
"""The prefix of a fault's name in the key of its review card."""
INTERVALS_DAYS = (1, 3, 7, 16, 35)
"""The days until the next review, by the number of right answers since the last wrong one."""


@dataclass(frozen=True, slots=True)
class ReviewCard:
    """What is known about one question (`step`) or one kind of drill.

    `streak` counts the right answers in a row. `due` is a Unix time, or None if the learner was
    never wrong or has passed every review. `has_recovered` marks a right answer that followed a
    wrong one too soon to count for the streak. `needed_hints` marks a drill that was solved, but
    returns for review. With `why`, the question is that one, and not the step's prediction.
    """

    key: str
    topic: str
    streak: int = 0
    due: float | None = None
    chapter: str = ""
    step: Step | None = None
    has_recovered: bool = False
    needed_hints: bool = False
    why: Why | None = None

    @property
    def was_right(self) -> bool:
        """Whether the last answer was right."""
        return self.streak > 0 or self.has_recovered


def _read_card(key: str, value: object) -> ReviewCard | None:
    match value:
        case {
            "topic": str(topic),
            "streak": int(streak),
            "due": int() | float() | None as due,
            **rest,
        }:
            if streak >= 0 and (due is None or 0 <= due < 1e11):
                card = ReviewCard(
                    key, topic, streak, due, has_recovered=rest.get("recovered") is True
                )
                return replace(card, needed_hints=rest.get("hints") is True)
    return None


def _stored_cards() -> dict[str, ReviewCard]:
    stored = (_read_card(key, value) for key, value in stored_cards().items())
    return {card.key: card for card in stored if card}


def _prediction_cards(course: Path) -> Iterator[ReviewCard]:
    predictions, topics = counted_predictions(), load_course(course).topics
    due_times = {key: at + INTERVALS_DAYS[0] * DAY_S for key, at in choice_times().items()}
    for chapter in chapters(course) if predictions else ():
        lesson, topic = lesson_of(chapter), topics.get(chapter.number, "")
        for step in lesson.steps:
            if step.question and step.expected:
                question = question_before(lesson, step)
                if isinstance(answer := predictions.get(question.key), str) and answer:
                    if chosen := question.names.chosen(answer):
                        is_right = chosen == step.expected
                    else:
                        is_right = was_expected(question.key, answer)
                    due = None if is_right else due_times.get(question.key, 0)
                    yield ReviewCard(question.key, topic, int(is_right), due, chapter.number, step)
            if step.why:
                key = lesson.why_key(step.why)
                if chosen := step.why.names.chosen(predictions.get(key)):
                    is_right = chosen == step.why.expected
                    due = None if is_right else due_times.get(key, 0)
                    yield ReviewCard(
                        key, topic, int(is_right), due, chapter.number, step, why=step.why
                    )


def cards(course: Path) -> list[ReviewCard]:
    """Return a card for every answered question and every kind of drill that was tried."""
    by_key = _stored_cards()
    for card in _prediction_cards(course):
        reviewed = by_key.get(card.key, card)
        by_key[card.key] = replace(
            reviewed, topic=card.topic, chapter=card.chapter, step=card.step, why=card.why
        )
    return list(by_key.values())


def due_cards(now: float) -> list[ReviewCard]:
    """Return the cards that are due, the longest overdue first."""
    due = [card for card in cards(course_files()) if card.due is not None and card.due <= now]
    return sorted(due, key=lambda card: card.due or 0)


def record_result(
    card: ReviewCard, *, is_right: bool, now: float, needed_hints: bool = False
) -> ReviewCard:
    """Store one result, and return the card with the time of its next review."""

    def change(_: object) -> dict[str, object]:
        nonlocal card
        card = _after_result(_stored_cards().get(card.key, card), is_right, now)
        card = replace(card, needed_hints=needed_hints)
        stored = {"topic": card.topic, "streak": card.streak, "due": card.due}
        return {**stored, "recovered": card.has_recovered, "hints": needed_hints}

    update_card(card.key, change)
    return card


def _after_result(card: ReviewCard, is_right: bool, now: float) -> ReviewCard:
    if is_right and card.due is not None and card.due > now:
        # A repetition before its time says little about long-term memory, so the date stays.
        return replace(card, has_recovered=not card.streak)
    streak = card.streak + 1 if is_right else 0
    is_learned = is_right and (card.due is None or streak >= len(INTERVALS_DAYS))
    due = None if is_learned else now + INTERVALS_DAYS[streak] * DAY_S
    return replace(card, streak=streak, due=due, has_recovered=False)


def strengths(known: list[ReviewCard]) -> dict[str, tuple[int, int]]:
    """Return for each practiced topic how many of its cards were right last time, of how many."""
    by_topic = {topic: [card for card in known if card.topic == topic] for topic in TOPICS}
    return {
        topic: (sum(card.was_right for card in members), len(members))
        for topic, members in by_topic.items()
        if members
    }


def topic_results(known: list[ReviewCard]) -> dict[str, tuple[float, str]]:
    """Return each practiced topic's strength from 0 to 1, and its results in words.

    A drill that was solved with hints counts half.
    """
    results = {}
    for topic, (right, total) in strengths(known).items():
        helped = sum(card.needed_hints for card in known if card.topic == topic)
        remark = f" ({helped} with hints)" if helped else ""
        results[topic] = (right + helped / 2) / total, f"{right + helped} of {total} right{remark}"
    return results
