"""When a CronJob is due."""

from datetime import UTC, datetime

import pytest

from labkit.cluster.kube.cron import parse, zone


def at(text, timezone=UTC):
    return datetime.fromisoformat(text).replace(tzinfo=timezone).timestamp()


@pytest.mark.parametrize(
    ("schedule", "after", "due"),
    [
        ("* * * * *", "2026-12-24T07:00:30", "2026-12-24T07:01:00"),
        ("*/15 8-17 * * mon-fri", "2026-12-25T17:45:00", "2026-12-28T08:00:00"),
        ("0 0 29 2 *", "2026-01-01T00:00:00", "2028-02-29T00:00:00"),
        ("0 0 13 * 5", "2026-12-12T00:00:00", "2026-12-13T00:00:00"),
        ("0 12 * * 0", "2026-12-24T00:00:00", "2026-12-27T12:00:00"),
        ("@hourly", "2026-12-24T07:59:59", "2026-12-24T08:00:00"),
    ],
)
def test_a_schedule_gives_its_next_run_time(schedule, after, due):
    assert parse(schedule).after(at(after)) == at(due)


def test_weekday_7_is_refused():
    with pytest.raises(ValueError, match=r"end of range \(7\) above maximum \(6\): 7"):
        parse("0 12 * * 7")


def test_a_schedule_is_evaluated_in_its_time_zone():
    berlin = zone("Europe/Berlin")
    next_run = parse("0 3 * * *").after(at("2026-07-01T00:00:00"), berlin)
    assert next_run == at("2026-07-01T01:00:00")


def test_an_impossible_date_has_no_next_run():
    assert parse("0 0 31 2 *").after(at("2026-01-01T00:00:00")) is None


@pytest.mark.parametrize("schedule", ["* * * *", "60 * * * *", "a * * * *", "5-1 * * * *"])
def test_an_invalid_schedule_is_refused(schedule):
    with pytest.raises(
        ValueError, match=r"exactly 5 fields|is not a minute|above maximum|parse int"
    ):
        parse(schedule)
