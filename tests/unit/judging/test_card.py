"""The order of a verdict, what it folds, and the choice of its hint."""

from types import SimpleNamespace

import pytest

from labkit.judging.card import Card, Remark, Row
from labkit.judging.checklist import Checklist
from labkit.judging.checks import Check, CheckResult, Verdict
from labkit.tutor.feedback import wrong_answer_card
from tests.unit.grading.reports.pages import parse, texts

GONE = Row("hello still exists", "unmet", "", ["observed: none"], hints=["Keep it.", "Name it."])
PROXY = SimpleNamespace(source="%docker run --name proxy -v ./proxy.conf:/a.conf nginx")


def cell(source):
    return SimpleNamespace(source=source, title=f"`{source}`")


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
    rows = [*[Row("fine", "met")] * 4, Row("builds", "unmet", log="step\n" * 9), GONE]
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
    row = Row(text, "unmet", "", [text], text, [text])
    remarks = [Remark(text, text, download=text), Remark(text, text, is_folded=True)]
    card = Card("unmet", text, [row, row], text, remarks)
    assert "<img" not in card.html
    assert "\x1b" not in card.text


@pytest.mark.parametrize(
    ("mistake", "skipped", "own", "hint"),
    [
        ("Known.", "%%writefile proxy.conf", "Own.", "Known."),
        ("", "%%writefile proxy.conf", "Own.", "which creates `proxy.conf`"),
        ("", "%%writefile other.conf", "Own.", "Own."),
        ("", "%docker run --name proxy nginx", "", "General."),
    ],
)
def test_the_most_specific_hint_wins_and_a_skipped_cell_is_named(mistake, skipped, own, hint):
    result = CheckResult(Check("a", bool, "a"), "failed", 0, (Verdict(False, "1", "2", hint=own),))
    report = Checklist((result,))
    card = wrong_answer_card(PROXY, "Not yet.", report, [cell(skipped)], mistake, ["General."])
    assert hint in card.hint
    assert card.text.count("Hint:") == card.text.count(skipped) == 1
