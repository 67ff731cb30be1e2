"""The cards that a failed step shows, and the choice of the most specific hint."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labkit.client.diagnosis.findings import Finding
from labkit.lessons.checks.card import Card, Remark
from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.outline.lesson import Step
from labkit.lessons.tutor.obstacles import Obstacle


def unsolved_link(step: Step) -> Remark:
    """Return the remark that leads to an open gap above the cell."""
    return Remark(f"A step above is not solved yet: {step.title}.", cell=step.id)


def wrong_answer_card(
    result: str,
    report: Checklist | None,
    mistake: str = "",
    advice: Sequence[str] = (),
    *,
    causes: Sequence[Remark] = (),
) -> Card:
    """Return the card for a wrong answer, with one hint and any other possible `causes`.

    The hint is the most specific one that exists: the explanation of a known `mistake`, else the
    unmet requirement's hint, else the commands' general `advice`, which does not know the task.
    """
    unmet = report.first_unmet if report else None
    hint = next(filter(None, [mistake, *(unmet.hints if unmet else ()), *advice]), "")
    remarks = list(causes)
    if not mistake and (unused := [text for text in advice if text != hint]):
        remarks.append(Remark("General advice on the commands:", "\n".join(unused), is_folded=True))
    return Card("unmet", result, report.rows if report else (), hint, remarks)


def broken_step_card(
    step: Step, reason: str, report: Checklist | None, remarks: Sequence[Remark]
) -> Card:
    """Return the card for a failure that is not due to the learner's answer."""
    reason, newline, details = reason.partition("\n")
    result = f"This step did not go as planned: {reason}."
    if step.question:
        result += " Your prediction was not judged."
    rows = report.rows if report else ()
    return Card("not judged", result + newline + details, rows, remarks=remarks)


def failed_repeat_card(reason: str, way_back: Remark) -> Card:
    """Return the card for a cell that has worked once, and has failed when it was run again."""
    remarks = [
        Remark("Its first run still counts, so you can go on with the next cell."),
        Remark("Why it failed:", f"{reason}.", is_folded=True),
        way_back,
    ]
    return Card("not judged", "This cell does not work a second time.", remarks=remarks)


def obstacle_card(
    obstacle: Obstacle, report: Checklist | None, way_back: Remark, mistake: str = ""
) -> Card:
    """Return the card for an answer that failed, or may have failed, for another reason."""
    rows = [
        replace(row, outcome="not judged", hints=()) if row.outcome == "unmet" else row
        for row in (report.rows if report else ())
    ]
    result = f"Not judged: {obstacle.reason}. This does not count as a mistake."
    remedy = Remark(obstacle.remedy) if obstacle.remedy else way_back
    if obstacle.is_certain and obstacle.remedy:
        return Card("not judged", result, rows, obstacle.remedy)
    unmet = report.first_unmet if report else None
    hint = mistake or next(iter(unmet.hints if unmet else ()), "")
    return Card("not judged", result, rows, hint, [remedy])


def unapplied_card(findings: Sequence[Finding], lead: str = "Not yet: ") -> Card:
    """Return the card for files that differ from what runs. A hint would be about the old file."""
    result, _, reason = findings[0].text.partition(": ")
    remarks = [Remark(f"{reason[:1].upper()}{reason[1:]}.")]
    remarks += [Remark(f"{finding.text}.") for finding in findings[1:]]
    commands = "\n".join(dict.fromkeys(finding.next_command for finding in findings))
    remarks.append(Remark("Run this in the terminal or in a new cell, and check again:", commands))
    return Card("unmet", f"{lead}{result}.", remarks=remarks)


def not_judged_card(report: Checklist, way_back: Remark) -> Card:
    """Return the card for an answer whose requirements could not be evaluated."""
    result = "Your answer could not be judged, so it does not count as a mistake."
    return Card("not judged", result, report.rows, remarks=[way_back])
