"""The order of a verdict, what it folds, and the choice of its hint."""

from types import SimpleNamespace

import pytest

from labkit.lessons.checks.card import Card, Remark, RequirementRow
from labkit.lessons.checks.checklist import Checklist, evaluate_all
from labkit.lessons.checks.checks import Check, CheckResult, Verdict
from labkit.lessons.checks.expectations import expect_output
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.tutor.feedback import wrong_answer_card
from labkit.lessons.tutor.obstacles import missing_package
from tests.unit.instructor.gradebook.pages.pages import parse, texts

GONE = RequirementRow(
    "hello still exists", "unmet", "", ["observed: none"], hints=["Keep it.", "Name it."]
)


def test_the_result_comes_first_then_one_hint_then_the_evidence():
    card = Card("unmet", "Not yet.", [GONE])
    assert card.text.splitlines() == [
        "… Not yet.",
        "Hint: Keep it.",
        "  ✗ hello still exists: not met",
        "      observed: none",
    ]
    parts = ["Not yet.", "Keep it.", "not met: hello still exists", "observed: none"]
    assert sorted(parts, key=card.html.index) == parts


def test_long_logs_later_problems_and_many_met_requirements_are_folded():
    rows = [
        *[RequirementRow("fine", "met")] * 4,
        RequirementRow("builds", "unmet", log="step\n" * 9),
        GONE,
    ]
    card = Card("unmet", "Not yet.", rows, output="a\n" * 40)
    page = parse(f"<body>{card.html}</body>")
    assert texts(page, ".//summary") == [
        "What the check ran",
        "Details",
        "4 other requirements, 4 of them met",
        "Show all 40 lines of output",
    ]


@pytest.mark.parametrize("lines", [1, 9])
def test_every_field_stays_text(lines):
    text = '"><img>\x1b[2J\n' * lines
    row = RequirementRow(text, "unmet", "", [text], text, [text])
    remarks = [Remark(text, text, download=text), Remark(text, text, is_folded=True)]
    card = Card("unmet", text, [row, row], text, remarks)
    assert "<img" not in card.html
    assert "\x1b" not in card.text


@pytest.mark.parametrize(
    ("mistake", "own", "hint"),
    [("Known.", "Own.", "Known."), ("", "Own.", "Own."), ("", "", "General.")],
)
def test_the_most_specific_hint_wins(mistake, own, hint):
    result = CheckResult(Check("a", bool, "a"), "failed", 0, (Verdict(False, "1", "2", hint=own),))
    card = wrong_answer_card("Not yet.", Checklist((result,)), mistake, ["General."])
    assert hint in card.hint
    assert card.text.count("Hint:") == 1


FAILED_BUILD = """\
#6 [3/3] RUN npm ci && make
#6 0.912 added 3 packages in 1s
#6 0.950 /bin/sh: 1: make: not found
#6 ERROR: process "/bin/sh -c npm ci && make" did not complete successfully: exit code: 127
------
 > [3/3] RUN npm ci && make:
0.912 added 3 packages in 1s
0.950 /bin/sh: 1: make: not found
------
ERROR: failed to solve: process "/bin/sh -c npm ci && make" did not complete successfully
"""


def test_a_failed_commands_own_error_comes_before_the_hint():
    verdict = expect_output(ExecResult(1, "", FAILED_BUILD), hint="Install it.")
    card = evaluate_all([Check("a", lambda _: verdict, "it builds")], None).card("Not yet.")
    for text in (card.text, card.html):
        parts = ["Not yet.", "make: not found", "in the step [3/3]", "Install it.", "it builds"]
        assert sorted(parts, key=text.index) == parts
        assert "exit status" not in text


@pytest.mark.parametrize(
    ("error", "is_ours"),
    [
        ("ERROR: No matching distribution found for Flask", True),
        ("ERROR: No matching distribution found for flsk", False),
        ("ERROR: No matching distribution found for flask==99", False),
        ("RUN apt-get update && apt-get install make\nE: Unable to locate package make", True),
        ("RUN apt-get install make\nE: Unable to locate package make", False),
        ("npm error code EAI_AGAIN", True),
        ("npm error code EUSAGE", False),
    ],
)
def test_a_failed_download_is_told_from_a_mistake(error, is_ours):
    lesson = SimpleNamespace(
        steps=[SimpleNamespace(source="RUN pip install flask && apt-get install -y make")]
    )
    assert bool(missing_package(lesson, error)) == is_ours
