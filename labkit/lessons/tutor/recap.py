"""The card at the end of a route of parts: what the learner built and broke, and their results.

It has only what their progress records, so a step that they skipped is missing.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from html import escape
from pathlib import Path
from typing import NamedTuple

from labkit.lessons.outline.index import lesson_of
from labkit.lessons.outline.lesson import Lesson, Step
from labkit.lessons.outline.navigation import Navigation, part_address
from labkit.lessons.outline.question import question_before
from labkit.lessons.progress.store import counted_predictions, finished, steps_done
from labkit.lessons.tutor.banner import Note
from labkit.lessons.tutor.cards import verdict_card
from labkit.views.common.style import as_code, read_css

_CSS = read_css(Path(__file__).with_suffix(".css"))

DEEDS = (
    (("444befcc", "an image of your application"), ("03eb87e9", "a program, for want of Flask")),
    (("951287ac", "a container, from system calls"), ("9c7b1376", "out of a `chroot`")),
    (
        ("84fc1a0f", "a layer, from a running container"),
        ("d539a149", "a container's file, which its twin kept"),
    ),
    (("10cf8c28", "a swarm that elects its leader"), ("b42582e6", "its quorum")),
    (("b150ad0f", "a service on every node"), ("44ea76d1", "a worker with running tasks")),
    (("9345d213", "a tunnel between two machines"), ("3267217f", "its far end")),
    (("ee2a8e60", "a Pod with a sidecar"), ("da0e5cd2", "its web server, which came back")),
    (("8c11c35c", "a replica, as the control plane"), ("3ff1fbae", "a node of that cluster")),
)
"""What each workshop chapter builds and breaks, each with the ID of the step that does it."""


class _Answer(NamedTuple):
    question: str
    chosen: str
    expected: str

    @property
    def is_right(self) -> bool:
        return self.chosen == self.expected


class _Record:
    """What a learner has done and answered in the parts of their route."""

    def __init__(self, navigation: Navigation) -> None:
        self.parts_finished: list[bool] = []
        self.open_parts: dict[str, str] = {}
        """The address of each part that is not finished, by its name."""
        self.steps: set[str] = set()
        self.predictions: list[_Answer] = []
        self.causes: list[_Answer] = []
        self._choices = counted_predictions()
        for number in navigation.numbers:
            lesson, done = lesson_of(navigation.chapters[number]), steps_done(number)
            parts = navigation.required_parts(lesson)
            for part in parts:
                self.parts_finished.append(finished(lesson, part, done))
                if not self.parts_finished[-1]:
                    name = f"part {part.number} of chapter {number}, {part.title}"
                    self.open_parts[name] = part_address(navigation.chapters[number], part.number)
            for step in lesson.steps:
                if step.id in done and any(part.number == step.part for part in parts):
                    self._add(lesson, step)

    def _add(self, lesson: Lesson, step: Step) -> None:
        self.steps.add(step.id)
        if step.question and step.expected:
            key, question, _, names = question_before(lesson, step)
            if chosen := names.chosen(self._choices.get(key)):
                self.predictions.append(_Answer(question, chosen, step.expected))
        why = step.why
        if why and (chosen := why.names.chosen(self._choices.get(lesson.why_key(why)))):
            self.causes.append(_Answer(why.question, chosen, why.expected))

    def figures(self) -> list[tuple[str, str]]:
        """Return counts such as "3 of 4", each with what it counts."""
        results = {
            "parts finished": self.parts_finished,
            "predictions right": [answer.is_right for answer in self.predictions],
            "causes at the first try": [answer.is_right for answer in self.causes],
        }
        return [(f"{sum(hits)} of {len(hits)}", name) for name, hits in results.items() if hits]

    def deeds(self) -> list[list[str]]:
        """Return rows of what was built and what was broken. One of the two may be empty."""
        rows = []
        for pair in DEEDS:
            row = [text if step_id in self.steps else "" for step_id, text in pair]
            if any(row):
                rows.append(row)
        return rows


def recap(navigation: Navigation) -> Note:
    """Return the card for the learner's route."""
    record = _Record(navigation)
    state = "finished" if all(record.parts_finished) else "last part finished"
    title = f"✓ {navigation.route.title}: {state}"
    figures, deeds = record.figures(), record.deeds()
    surprises = [answer for answer in record.predictions if not answer.is_right]

    lines = [title, ", ".join(f"{count} {name}" for count, name in figures)]
    lines += [f"Still open: {name}." for name in record.open_parts]
    for verb, texts in zip(("built", "broke"), zip(*deeds, strict=True), strict=False):
        lines += [f"You {verb} {text}." for text in texts if text]
    html = f'<div class="lk-title lk-spoken">{escape(title)}</div><div class="lk-figures">'
    html += "".join(f"<div><b>{count}</b> {name}</div>" for count, name in figures)
    html += f"</div>{_open_parts(record.open_parts)}{_table(deeds)}{_surprises(surprises)}"
    return Note("\n".join(lines), f"<style>{_CSS}</style>{verdict_card(html, 'met', 'lk-recap')}")


def _open_parts(addresses: Mapping[str, str]) -> str:
    links = [f'<a href="{escape(url)}">{as_code(name)}</a>' for name, url in addresses.items()]
    return f"<p>Still open: {'; '.join(links)}.</p>" if links else ""


def _table(deeds: Sequence[Sequence[str]]) -> str:
    if not deeds:
        return ""
    rows = ["<tr><th>You built</th><th>You broke</th></tr>"]
    for built, broken in deeds:
        rows.append(f"<tr><td>{as_code(built)}</td><td>{as_code(broken)}</td></tr>")
    return f"<table>{''.join(rows)}</table>"


def _surprises(answers: Sequence[_Answer]) -> str:
    if not answers:
        return ""
    html = f"<details><summary>What surprised you ({len(answers)})</summary>"
    for question, chosen, expected in answers:
        html += (
            f"<p>{as_code(question)}<br>You predicted: {as_code(chosen)}. "
            f"<b>The answer: {as_code(expected)}.</b></p>"
        )
    return f"{html}</details>"
