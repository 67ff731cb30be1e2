"""Predictions: a student's answer is stored, then shown beside the actual outcome."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, TypeVar

from labkit.lessons.progress.store import expected_for, record_choice
from labkit.lessons.tutor.cards import verdict_card
from labkit.records.course.choices import ChoiceNames
from labkit.views.common.style import as_code

_Displayable = TypeVar("_Displayable")
_OUTCOME_CLASSES = "lk-outcome lk-spoken"


class Question:
    """One question with its choices. Displays itself; without a browser, as text."""

    def __init__(
        self, key: str, question: str, choices: Sequence[str], names: ChoiceNames | None = None
    ) -> None:
        self.key = key
        self.question = question
        self.choices = tuple(choices)
        self.names = names or ChoiceNames({words: [words] for words in choices})
        self.verdicts: dict[str, str] = {}
        """The feedback to show at once on each choice. A prediction has none."""
        self._widget: Any = None

    def _repr_mimebundle_(self, **_: Any) -> dict[str, Any]:
        bundle: dict[str, Any] = {"text/plain": self.text(), "text/html": self._html()}
        widget = self._widget_bundle()
        if widget is not None:
            bundle.update(widget)
        return bundle

    def _html(self) -> str:
        """Return the question for a saved notebook, in which the widget is gone."""
        choices = "".join(f"<li>{as_code(choice)}</li>" for choice in self.choices)
        return f"<p><strong>Predict:</strong> {as_code(self.question)}</p><ul>{choices}</ul>"

    def _widget_bundle(self) -> dict[str, Any] | None:
        from labkit.views.prediction.view import PredictionWidget

        if self._widget is None:
            self._widget = PredictionWidget(
                question=self.question,
                choices=list(self.choices),
                chosen=self._stored(),
                verdicts=self.verdicts,
            )
            self._widget.observe(self._store_answer, names="chosen")
        bundle = self._widget._repr_mimebundle_()
        data = bundle[0] if isinstance(bundle, tuple) else bundle
        if not data:
            return None
        return {kind: value for kind, value in data.items() if kind != "text/plain"}

    def _stored(self) -> str:
        return self.names.chosen(expected_for(self.key)) or ""

    def _store_answer(self, change: Any) -> None:
        record_choice(self.key, self.names.name_of(change["new"]))

    def text(self) -> str:
        """Return the question as plain text, for terminals, screen readers and batch runs."""
        lines = [f"Before you run the next cell: {self.question}"]
        lines += [f"  ( ) {choice}" for choice in self.choices]
        return "\n".join(lines)

    def __repr__(self) -> str:
        return self.text()


class Outcome:
    """A prediction paired with the actual outcome."""

    def __init__(self, expected: str | None, happened: str) -> None:
        self.expected = expected
        self.happened = happened

    @property
    def text(self) -> str:
        if self.expected is None:
            return f"Result: {self.happened}."
        if self.expected == self.happened:
            return f"Result: {self.happened} — as you predicted."
        return f"Result: {self.happened} — not what you predicted ({self.expected})."

    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        if self.expected is None:
            return verdict_card(as_code(self.text), "not judged", _OUTCOME_CLASSES)
        if self.expected == self.happened:
            return verdict_card(f"<b>✓</b> {as_code(self.text)}", "met", _OUTCOME_CLASSES)
        return verdict_card(f"<b>≠</b> {as_code(self.text)}", "wrong", _OUTCOME_CLASSES)


def predict(key: str, question: str, *choices: str) -> Question | None:
    """Ask the learner to predict an experiment's result, and store the optional answer under `key`.

    In a notebook the question is displayed; elsewhere it is returned.
    """
    return _display_or_return(Question(key, question, choices))


def outcome(key: str, happened: str) -> Outcome | None:
    """Show what happened beside what was predicted under `key`. Returns as `predict` does."""
    return _display_or_return(Outcome(expected_for(key), happened))


def _display_or_return(displayable: _Displayable) -> _Displayable | None:
    from IPython import get_ipython

    if get_ipython() is None:
        return displayable
    from IPython.display import display

    display(displayable)
    return None
