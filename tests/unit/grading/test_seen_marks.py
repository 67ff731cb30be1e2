"""A replay that gives another mark than the student saw. The replay's mark never changes."""

import pytest

from labkit.grading.replay.added_goals import list_added_goals
from labkit.grading.replay.saved_outputs import SavedCheck
from labkit.grading.review_reason import ReasonKind
from labkit.grading.seen_marks import SeenMarks, compare_with_seen, seen_marks
from labkit.grading.submissions.receipt import Receipt
from labkit.grading.submissions.upgrade import upgrade_hand_in
from labkit.lessons.checks.checks import Check, CheckResult, Verdict
from labkit.lessons.checks.report import Report
from labkit.records.course.judged_by import JudgedBy
from tests.support.tables import table
from tests.unit.grading.results import BEFORE_CORRECTION as OLD
from tests.unit.grading.results import TODAY, UNRECORDED, replayed, saw
from tests.unit.instructor.gradebook.records import Book

MISMATCH, EARLIER = ReasonKind.MISMATCH, ReasonKind.EARLIER_MARK
CELL = {"cells": [{"cell": 4, "is_failure": False}]}


@table(
    ("saved_by", "receipt_by", "current", "before_correction"),
    {
        "all by today's checks": (TODAY, TODAY, [1, 2.5, 3], ()),
        "0.9.0 recorded no checks": (UNRECORDED, UNRECORDED, [1, 2.5, 3], ()),
        "corrected between Check and Hand in": (OLD, TODAY, [2.5, 3], (1,)),
        "corrected after Hand in": (OLD, OLD, [], (1, 2.5, 3)),
    },
)
def test_which_marks_a_replay_should_repeat(saved_by, receipt_by, current, before_correction):
    receipt = Receipt(3, 4, last_check={"web": 2.2, "db": 0.3}, judged_by=receipt_by)
    seen = seen_marks([SavedCheck(1, {}, judged_by=saved_by)], receipt, TODAY)
    scores = [check.score for check in seen.checks] + ([seen.receipt_score] if seen.receipt else [])
    assert (scores, seen.before_correction) == (current, before_correction)


@table(
    # The replay's visible points. It also earns the hidden check's 1, which `offered` includes.
    ("visible", "seen", "reasons", "offered"),
    {
        "nothing was seen": (2, saw(), [], None),
        "as much as Check and Hand in": (2, saw(2, hand_in=2), [], None),
        "more than Check": (3, saw(2), [], None),
        "less than Check": (3.5, saw(4), [MISMATCH], 5),
        "less than the best of several Checks": (1, saw(1, 3, 2), [MISMATCH], 4),
        "less than the receipt's last Check": (1, saw(last_check=2.5), [MISMATCH], 3.5),
        "less than Hand in": (2.5, saw(hand_in=3), [MISMATCH], 4),
        "less than both": (2, saw(3, hand_in=3), [MISMATCH, MISMATCH], 4),
        "less than both, and Check showed more": (1, saw(3, hand_in=2), [MISMATCH, MISMATCH], 4),
        "less than a forged Check": (2, saw(99), [MISMATCH], 5),
        "less than a forged receipt": (2, saw(hand_in=99), [MISMATCH], 5),
        "less than a receipt of 0.9.0": (2, saw(hand_in=3, by=UNRECORDED), [MISMATCH], 4),
        "more than Hand in": (3, saw(hand_in=2), [MISMATCH], None),
        "more than a receipt of 0.9.0": (3, saw(hand_in=2, by=UNRECORDED), [], None),
        "corrected: as much": (3, saw(3, hand_in=3, by=OLD), [], None),
        "corrected: more": (4, saw(3, hand_in=3, by=OLD), [], None),
        "corrected: less than Check": (2.5, saw(2, 3, by=OLD), [EARLIER], 4),
        "corrected: half a point less": (2, saw(2.5, by=OLD), [EARLIER], 3.5),
        "corrected: less than the last Check": (2, saw(last_check=3, by=OLD), [EARLIER], 4),
        "corrected: less than Hand in": (1, saw(2, hand_in=3, by=OLD), [EARLIER], 4),
        "corrected: the maximum has fallen": (2, saw(hand_in=9, by=OLD), [EARLIER], 5),
        "checked again after the correction": (2, SeenMarks(saw(2).checks, None, (4,)), [], None),
    },
)
def test_what_is_reviewed_and_which_mark_is_offered(visible, seen, reasons, offered):
    replay = replayed(visible)
    result = compare_with_seen(replay, seen)
    assert result.score == visible + 1
    assert [reason.kind for reason in result.review] == reasons
    assert result.saved_score == offered
    assert Book(result).grades()[0].is_undecided == (offered is not None)
    assert replay == replayed(visible)


@pytest.mark.parametrize("seen", [saw(4, hand_in=4), saw(4, hand_in=4, by=OLD)])
def test_a_replay_without_a_mark_is_compared_with_nothing(seen):
    result = compare_with_seen(replayed(2, status="not-gradable-here"), seen)
    assert (result.review, result.notes, result.saved_score) == ([], [], None)


@table(
    ("seen", "note"),
    {
        "Check": (
            saw(3),
            (
                "the saved %check shows 3 points, but the same checks give 2 when the notebook is "
                "run from the top"
            ),
        ),
        "Hand in": (
            saw(hand_in=3),
            "the receipt shows 3 of 4 points, but the visible checks give 2 here",
        ),
        "a correction": (
            saw(3, by=OLD),
            (
                "the checks were corrected after this work was done: the visible ones gave 3 "
                "points then, and give 2 now"
            ),
        ),
    },
)
def test_the_student_and_the_instructor_read_both_figures(seen, note):
    result = compare_with_seen(replayed(2, notes=["another"]), seen)
    assert (result.notes, result.review) == (["another", note], [note])


def test_a_correction_that_changes_nothing_is_not_mentioned():
    assert compare_with_seen(replayed(2), saw(2, by=OLD)).notes == []


@table(
    ("seen", "is_blamed"),
    {
        "as much as the student saw": (saw(2, hand_in=2), False),
        "less than Check": (saw(3, hand_in=2), True),
        "less than Hand in": (saw(2, hand_in=3), True),
        "Hand in is still running": (saw(last_check=2), True),
        "the checks were corrected": (saw(4, hand_in=4, by=OLD), False),
    },
)
def test_a_cell_with_another_output_is_blamed_only_for_a_difference(seen, is_blamed):
    evidence = compare_with_seen(replayed(2, evidence=CELL), seen).evidence
    assert evidence.get("cells", []) == CELL["cells"] * is_blamed
    assert is_blamed or evidence == {}


def test_the_review_names_the_checks_that_give_less_than_the_receipts_last_check():
    receipt = Receipt(last_check={"web": 3, "safe": 0.1}, judged_by=TODAY)
    replay = replayed(2)
    replay.report["images"] = {"redis": "sha256:1"}  # the receipt names no images
    result = compare_with_seen(replay, seen_marks([], receipt, TODAY))
    assert result.review[0].split("; ")[1:] == ["“web runs” gives 2, not 3"]
    assert result.evidence == {"scores": {"web": 3, "safe": 0.1}, "warnings": []}


def test_the_review_names_outside_work_on_an_object_that_a_failed_check_names():
    replay = replayed(2, 0)
    replay.checks[0]["losses"] = [{"expected": "a volume", "found": "no pg-data"}]
    warnings = {"create pg-data": ("pg-data",), "pull x": ("x",), "start web": ("web",)}
    saved = SavedCheck(3, {}, {"web": 3}, tuple(warnings), warnings)
    [reason] = compare_with_seen(replay, SeenMarks((saved,))).review
    assert reason.split("; ")[1:] == [
        "“web runs” gives 2, not 3",
        "the lab recorded work outside the notebook: create pg-data",
        "the lab recorded work outside the notebook: start web",
    ]


def test_only_an_image_that_differs_from_the_students_is_noted():
    replay = replayed(2)
    replay.report["images"] = dict.fromkeys(("redis", "nginx", "busybox"), "sha256:" + "1" * 64)
    theirs = {"redis": "sha256:" + "2" * 64, "nginx": "sha256:" + "1" * 64}
    result = compare_with_seen(replay, SeenMarks((SavedCheck(2, theirs),)))
    note = "redis was sha256:222222222222 in the student's lab and sha256:111111111111 here"
    assert (result.notes, result.review) == ([note], [])


def failed(points, score, *added_goals):
    """Return a check's result, with a loss for each tuple of goals that were added since."""
    losses = tuple(Verdict(False, "", "", added_goals=goals) for goals in added_goals)
    return CheckResult(Check("a", bool, "a", points), "failed", score, losses)


def with_added_goals(*checks, release="0.9.0", visible=1, **fields):
    result = replayed(visible, **fields)
    provenance = upgrade_hand_in(None, [JudgedBy(labkit=release)])
    list_added_goals(result, Report("07", checks), provenance)
    return result


@table(
    ("checks", "offered"),
    {
        "only an added goal fails": ([failed(3, 0.5, ("new",))], 4.5),
        "it fails in two checks": ([failed(1, 0, ("new",)), failed(1.5, 0, ("new",))], 4.5),
        "another check fails for another reason": ([failed(1, 0, ()), failed(2, 0, ("new",))], 4),
        "an old goal fails in the same check": ([failed(3, 0, ("new",), ())], None),
    },
)
def test_work_that_predates_a_goal_is_offered_its_mark_without_it(checks, offered):
    result = with_added_goals(*checks)
    assert (result.score, result.saved_score) == (2, offered)
    assert [reason.kind for reason in result.review] == [EARLIER] * bool(offered)


@pytest.mark.parametrize(
    ("release", "origin"),
    [
        ("0.8.0", "whose hand-ins record no variant, like this one"),
        ("0.9.0", "with which it was done"),
    ],
)
def test_the_reason_names_the_release_and_each_added_goal_once(release, origin):
    result = with_added_goals(failed(1, 0, ("A", "B")), failed(2, 0, ("A",)), release=release)
    assert result.review == [
        (
            f"earns less than with labkit {release}, {origin}; the repair loses 3 points only "
            "because of what was added since: “A”, “B”"
        )
    ]
    assert result.notes == [
        f"the repair fails only on what was added after labkit {release}: “A”, “B”"
    ]


@table(
    ("seen", "reasons"),
    {
        "it explains Check and Hand in": (saw(3, hand_in=3), [EARLIER]),
        "it explains a mark from before a correction": (saw(3, by=OLD), [EARLIER]),
        "Check showed even more": (saw(3.5), [EARLIER, MISMATCH]),
        "Hand in showed even more": (saw(hand_in=3.5), [EARLIER, MISMATCH]),
        "earlier checks gave even more": (saw(4, by=OLD), [EARLIER, EARLIER]),
    },
)
def test_an_added_goal_is_the_only_reason_if_it_explains_the_difference(seen, reasons):
    result = compare_with_seen(with_added_goals(failed(2, 0, ("new",)), evidence=CELL), seen)
    assert [reason.kind for reason in result.review] == reasons
    assert MISMATCH in reasons or result.evidence == {}


def test_an_added_goal_explains_only_its_own_points_in_work_that_has_none_left():
    result = compare_with_seen(with_added_goals(failed(2, 0, ("new",)), visible=0), saw(3))
    assert [reason.kind for reason in result.review] == [EARLIER, MISMATCH]
