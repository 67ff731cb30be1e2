"""Moodle's words for a delay. The phrases are those of its language packs."""

import pytest

from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.lms.moodle_status import delay_text
from labkit.instructor.gradebook.marks.lateness import lateness
from labkit.instructor.gradebook.policy import LateRule, Terms
from labkit.instructor.gradebook.record.facts import Deadline
from tests.support.tables import table

TERMS = Terms(late=LateRule(10), extension=0, days_late=None, bonus=0)
DUE = "2026-11-03 23:59:59"


def read(status, time="", due=""):
    return lateness(Origin(late=delay_text([status])), time, Deadline(due=due), TERMS, None)


@pytest.mark.parametrize(
    "status",
    [
        "Submitted for grading - 1 day 2 hours late - Graded",
        "Enviado para calificar - 1 día 2 horas después",
        "Zur Bewertung abgegeben - 1 Tag 2 Stunden später",
        "Zur Bewertung abgegeben - 1 Tag 2 Stunden zu spät",
        "Enviado para avaliação - '1 dia 2 horas' atrasado",
        "Tramesa - 1 dia 2 hores tard",
        "Submitted - Extension granted until: 4 November 2026, 9:00 AM - 1 day 2 hours late",
    ],
)
def test_a_delay_that_we_can_read(status):
    assert read(status).days == 2


@pytest.mark.parametrize(
    "status",
    [
        "Gönderildi - 1 gün 2 saat sonrası",
        "已提交 - 1 天 2 小时之后",
        "Отправлено - Срок выполнения закончился 1 день 2 ч. назад",
    ],
)
def test_a_delay_in_another_language_is_never_punctual(status):
    assert (read(status).days, read(status).is_unreadable) == (None, True)


@pytest.mark.parametrize(
    "status",
    [
        "Gönderildi",
        "Submitted - Graded",
        "Gönderildi - Ek süre: 4 Kasım 2026, 09:00",
        "已提交 - 2026年11月4日",
    ],
)
def test_a_status_without_a_length_of_time_is_punctual(status):
    assert read(status).days == 0


@table(
    ("time", "due", "days"),
    {
        "24 hours and 50 minutes": ("Thursday, 5 November 2026, 12:49 AM", DUE, 2),
        "on a 24-hour clock": ("Donnerstag, 5. November 2026, 00:49", DUE, 2),
        "in the deadline's own minute": ("Wednesday, 4 November 2026, 11:59 PM", DUE, 1),
        "without a deadline": ("Thursday, 5 November 2026, 12:49 AM", "", None),
        "without a time": ("", DUE, None),
        "Moodle had another deadline": ("Thursday, 5 November 2026, 12:49 PM", DUE, None),
    },
)
def test_one_day_may_be_the_beginning_of_the_second(time, due, days):
    assert read("Submitted - 1 day late", time, due).days == days
