"""A why question as a kernel displays it. Each choice gets its feedback at once."""

from __future__ import annotations

from typing import Any

from labkit.lessons.outline.why import Why
from labkit.lessons.progress.store import store_judged_choice
from labkit.lessons.tutor.predictions import Question
from labkit.views.common.style import as_code


def why_html(why: Why) -> str:
    """Return the question for a page without a kernel, where each choice unfolds its feedback."""
    lines = [f"<p><strong>{as_code(why.question)}</strong></p>"]
    for choice, verdict in why.verdicts.items():
        summary = f"<summary>{as_code(choice)}</summary>"
        lines.append(f"<details>{summary}<p>{as_code(verdict)}</p></details>")
    return "\n".join(lines)


class WhyQuestion(Question):
    """A why question. The learner may try every choice, but only the first counts for review."""

    def __init__(self, why: Why, key: str = "") -> None:
        super().__init__(key or why.question, why.question, why.choices, why.names)
        self.verdicts = why.verdicts
        self._why = why

    def _html(self) -> str:
        return why_html(self._why)

    def _store_answer(self, change: Any) -> None:
        store_judged_choice(self.key, self.names.name_of(change["new"]))

    def text(self) -> str:
        return "\n".join([self.question, *(f"  ( ) {choice}" for choice in self.choices)])
