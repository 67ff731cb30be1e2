"""Late penalties, extensions and bonus points."""

from __future__ import annotations

from dataclasses import replace

import pytest

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import report_view
from labkit.instructor.gradebook.policy import parse_policy
from labkit.instructor.gradebook.record.facts import Deadline, Rules
from tests.support.tables import table
from tests.unit.instructor.gradebook.records import Book, mark, save, save_roster
from tests.unit.instructor.gradebook.test_grade_sheets import roster, run
from tests.unit.instructor.gradebook.test_gradebook import result

LATE, PENALTY = ReasonKind.LATE, ReasonKind.PENALTY
RULE = "[late]\npercent_per_day = 10\n"


def final(policy, late="", points=None, due="", submitted="", **changes):
    origin = Origin(email="ada@example.edu", late=late, submitted=submitted)
    book = Book(result(student="ada", score=8.0, max=10.0, origin=origin, **changes))
    if points is not None:
        mark(book, "ada", points)
    book.add(Deadline(due=due), Rules(policy))
    return book.grades()[0]


@table(
    # Ada has earned 8 of 10, and each day that has begun costs 10 % of the maximum.
    ("more", "late", "score"),
    {
        "on time": ("", "", 8),
        "a second": ("", "1 sec late", 7),
        "within the grace": ("grace_minutes = 15", "15 mins late", 8),
        "beyond the grace": ("grace_minutes = 15", "15 mins 1 sec late", 7),
        "the grace is not deducted": ("grace_minutes = 15", "1 day 5 mins late", 6),
        "almost a day": ("", "23 hours 59 mins late", 7),
        "a second day has begun": ("", "1 day 2 hours late", 6),
        "in German": ("", "2 Tage 3 Stunden zu spät", 5),
        "in French": ("", "en retard de 1 jour 4 heures", 6),
        "never below 0": ("", "300 days 1 hour late", 0),
        "a share of what was earned": ('percent_of = "earned"', "1 day 9 hours late", 6.4),
        "a share of the maximum": ('percent_of = "maximum"', "1 day 9 hours late", 6),
        "at most 30 %": ("max_percent = 30", "9 days 1 hour late", 5),
        "on the last day": ("zero_after_days = 2", "1 day 23 hours late", 6),
        "after the last day": ("zero_after_days = 2", "2 days 1 hour late", 0),
        "after the last day, despite a cap": (
            "zero_after_days = 0\nmax_percent = 5",
            "1 hour late",
            0,
        ),
        "within an extension": ('[extensions]\n"ada@example.edu" = 2', "1 day 2 hours late", 8),
        "beyond an extension": ("[extensions]\nada = 1", "1 day 2 hours late", 7),
        "a classmate's extension": ("[extensions]\nbo = 1", "1 hour late", 7),
        "the days are given": ("[days_late]\nada = 3", "late", 5),
        "she is excused": ("[days_late]\nada = 0", "3 days late", 8),
        "a bonus": ("[bonus]\nada = 3.5", "1 hour late", 10.5),
        "a bonus after a total loss": ("[bonus]\nada = 1", "300 days 1 hour late", 1),
    },
)
def test_the_policy_decides_the_final_mark(more, late, score):
    row = final(RULE + more, late)
    assert (row.score, row.review) == (pytest.approx(score), [])


DUE = "2026-11-03 23:59:59"


@table(
    ("submitted", "late", "score"),
    {
        "in the last second": (DUE, "", 8),
        "a second later": ("2026-11-04 00:00:00", "", 7),
        "the two times count, not the platform's text": ("2026-11-05 00:00:00", "9 days late", 6),
        "the platform's deadline was earlier": ("2026-11-03 12:00:00", "2 days late", 8),
        "the time is unknown, but the platform gives the delay": ("", "1 day 9 hours late", 6),
        "nothing is known": ("", "", 8),
    },
)
def test_a_deadline_of_the_instructors_own(submitted, late, score):
    row = final(RULE, late, due=DUE, submitted=submitted)
    assert (row.score, row.review) == (score, [])
    assert bool(row.origin.late) == (bool(late) or score < 8)


@table(
    ("policy", "late", "text"),
    {
        "on time": (RULE, "", ""),
        "one day": (RULE, "1 hour late", "earned: 8, 1 day late: -1"),
        "free days": ("[late]", "1 day 9 hours late", "earned: 8, 2 days late: -0"),
        "an extension": (
            f"{RULE}[extensions]\nada = 1",
            "2 days 9 hours late",
            "earned: 8, 2 days late beyond the extension: -2",
        ),
    },
)
def test_the_student_reads_what_was_deducted(policy, late, text):
    assert report_view(final(policy, late), "")["adjustments"] == text


@table(
    ("policy", "late", "kind", "reason"),
    {
        "no length": (
            RULE,
            "late",
            PENALTY,
            "late by an unknown time",
        ),
        "an unknown unit": (RULE, "2 dni 3 mins late", PENALTY, "late by an unknown time"),
        "an unknown word": (RULE, "1 day 3 mins", PENALTY, "cannot tell whether"),
        "24 to 25 hours": (RULE, "1 day late", PENALTY, "late by an unknown time"),
        "no rule": ("", "1 sec late", LATE, "handed in 1 sec late, and no late rule is set"),
        "no rule and no length": ("", "late", LATE, "handed in late, and no late rule is set"),
        "no rule, but an extension": ("[extensions]\nada = 1", "9 hours late", None, ""),
    },
)
def test_lateness_that_the_policy_cannot_price_costs_nothing_and_is_reviewed(
    policy, late, kind, reason
):
    row = final(policy, late)
    assert row.score == 8
    assert [(r.kind, r[: len(reason)]) for r in row.review] == [(kind, reason)] * bool(reason)


def test_the_policy_gives_no_mark_to_work_that_has_none():
    assert final(f"{RULE}[bonus]\nada = 1", "1 hour late", status="unreadable").score is None


def test_the_earned_mark_stays_apart_also_if_it_was_set_by_hand():
    policy = f"{RULE}[bonus]\nada = 0.5"
    row = final(policy, points=9, due="2026-11-03 23:59:59", submitted="2026-11-05 08:00:00")
    assert (row.score, row.earned) == (7.5, 9)
    assert report_view(row, "")["adjustments"] == "earned: 9, 2 days late: -2, bonus: +0.5"


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("[lates]", "known: late, extensions, days_late, bonus"),
        ("[late]\nper_day = 1", "known: percent_per_day, percent_of, max_percent"),
        ('[late]\npercent_of = "all"', 'give "maximum" or "earned"'),
        ('[bonus]\na = "1"', "give a number from 0"),
        ("[bonus]\na = -1", "give a number from 0"),
        ("[bonus]\na = 1e6", "give a number from 0"),
        ("[bonus]\nada.quill = 1", "give a number from 0, and put a student's name in quotes"),
        ("late = 1", ""),
        ("[", ""),
    ],
)
def test_a_mistake_in_the_policy_is_refused(text, hint):
    with pytest.raises(InvalidParameter, match=r"^policy\.toml: ") as caught:
        parse_policy(text.encode(), "policy.toml")
    assert (caught.value.hint or "").startswith(hint)


def test_a_policy_that_is_no_text_is_refused_by_its_name():
    with pytest.raises(InvalidParameter, match=r"policy\.toml"):
        parse_policy(b"\xff\xfe\x00", "policy.toml")


def give_bonus(directory, name):
    path = directory.path / "policy.toml"
    path.write_text(f"[bonus]\n{name} = 1")
    run("policy", directory, str(path))


def test_a_groups_name_counts_for_each_member(tmp_path):
    directory = GradeDirectory(tmp_path)
    save(directory, result(student="Red", score=2.0))
    save_roster(directory, roster("name,group\nada,Red\nbo,Red\n"))
    give_bonus(directory, "Red")
    assert [row.score for row in directory.grades()] == [3, 3]


def test_a_name_must_fit_one_student(tmp_path):
    directory, ada = GradeDirectory(tmp_path), result(student="Ada_1", origin=Origin(name="Ada"))
    save(directory, ada, replace(ada, student="Ada_2"))
    for name, count in (("Ada", 2), ("Adda", 0)):
        with pytest.raises(InvalidParameter, match=f"fits {count} students") as caught:
            give_bonus(directory, name)
        assert caught.value.hint.startswith("use a name from grades.csv")
