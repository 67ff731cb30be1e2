"""The results of requirements that must all be met, as in a task, a drill or a milestone."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from labkit.lessons.checks.card import Card, Remark, RequirementRow, printable, rows_html
from labkit.lessons.checks.checks import Check, CheckResult, Outcome, Verdict, evaluate

_MAX_COMMANDS = 3


@dataclass(frozen=True)
class Checklist:
    """The results of a list of requirements, in order."""

    results: tuple[CheckResult, ...]

    @property
    def outcome(self) -> Outcome:
        """The outcome of the whole list. One unmet requirement decides it."""
        if self.first_unmet:
            return "unmet"
        if self.results and all(result.outcome == "met" for result in self.results):
            return "met"
        return "not judged"

    @property
    def first_unmet(self) -> CheckResult | None:
        return next((result for result in self.results if result.outcome == "unmet"), None)

    @property
    def first_not_judged(self) -> CheckResult | None:
        return next((result for result in self.results if result.outcome == "not judged"), None)

    @property
    def rows(self) -> list[RequirementRow]:
        return [row_of(result) for result in self.results]

    def card(self, result: str, remarks: Sequence[Remark] = ()) -> Card:
        """Return the card that states `result`, with these requirements as its evidence."""
        return Card(self.outcome, result, self.rows, remarks=remarks)

    @property
    def text(self) -> str:
        return "\n".join(row.text for row in self.rows)

    @property
    def html(self) -> str:
        return rows_html(self.rows)

    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        return self.card(f"{self.outcome.capitalize()}.").html


def evaluate_all(checks: Iterable[Check], world: object, *, stop: bool = False) -> Checklist:
    """Evaluate checks in order.

    After the first that is not met, no `wait_s` is spent: a later one that needs time and is not
    met at once counts as not checked. With `stop`, the later ones do not run at all.
    """
    results = []
    all_met = True
    for definition in checks:
        skipped = CheckResult(definition, "skipped", 0.0)
        if all_met:
            result = evaluate(definition, world)
            all_met = result.outcome == "met"
        elif stop:
            result = skipped
        else:
            result = evaluate(definition, world, wait=False)
            if definition.wait_s and result.may_become_met:
                result = skipped
        results.append(result)
    return Checklist(tuple(results))


def transcript(result: CheckResult) -> str:
    """Return the last commands of a check that is not met, with their output."""
    if result.outcome == "met":
        return ""
    return printable("\n".join(map(str, result.commands[-_MAX_COMMANDS:])))


def row_of(result: CheckResult, points: str = "") -> RequirementRow:
    """Return a check's result as a row of a card."""
    title = result.check.title
    error = "\n".join(loss.found for loss in result.losses if loss.is_error)
    observations = describe_losses(title, (loss for loss in result.losses if not loss.is_error))
    if result.outcome == "not judged":
        observations = [f"could not be judged, which is not your fault: {result.problem}"]
    return RequirementRow(
        title, result.outcome, points, observations, transcript(result), result.hints, error
    )


def describe_losses(title: str, losses: Iterable[Verdict]) -> list[str]:
    """Return what the failed verdicts of the requirement `title` expected and observed."""
    rows = []
    for loss in losses:
        if loss.expected != title:
            rows.append(("expected:", loss.expected))
        rows.append(("observed:", loss.found or "nothing"))
        if loss.look:
            rows.append(("see with:", loss.look))
    return [f"{label} " + text.replace("\n", "\n" + " " * 10) for label, text in rows]
