"""The CronJob controller, as in kubernetes.io/docs/concepts/workloads/controllers/cron-jobs.

Names and events are those of pkg/controller/cronjob. The clock starts at 23:00 UTC.
"""

import pytest

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.kube.controllers.cronjob import CronJobController
from tests.unit.cluster.kube.controllers.kit import START, Store, name_of, template

pytestmark = pytest.mark.long

BACKUP = "cronjobs.batch/default/backup"


def schedule(fields="", cron="* * * * *"):
    store = Store(CronJobController())
    metadata = "metadata: {labels: {team: a}, annotations: {note: b}}"
    job = f"jobTemplate: {{{metadata}, spec: {{{template('restartPolicy: Never')}}}}}"
    store.create(BACKUP, f"spec: {{schedule: '{cron}', {job}, {fields}}}")
    return store


def job(minute):
    """Return the key of the Job for so many minutes after the start."""
    return f"jobs.batch/default/backup-{int(START) // 60 + minute}"


def jobs(store):
    return store.list("jobs.batch")


def finish(store, key, result="Complete"):
    now = stamp(store.now)
    condition = f"{{type: {result}, status: 'True', lastTransitionTime: '{now}'}}"
    completion = f"completionTime: '{now}'" if result == "Complete" else ""
    store.patch(key, f"status: {{conditions: [{condition}], {completion}}}")


def test_a_job_is_created_from_the_template_at_the_scheduled_time():
    store = schedule(cron="*/5 * * * *")
    store.advance(299)
    assert jobs(store) == []
    store.advance(1)
    metadata = store[job(5)]["metadata"]
    assert metadata["labels"] == {"team": "a"}
    assert metadata["annotations"] == {
        "note": "b",
        "batch.kubernetes.io/cronjob-scheduled-timestamp": "2023-11-14T23:05:00Z",
    }
    assert store[BACKUP]["status"] == {
        "lastScheduleTime": "2023-11-14T23:05:00Z",
        "active": [store.reference(job(5), namespace="default")],
    }
    assert store.messages("SuccessfulCreate") == [f"Created job {name_of(job(5))}"]


def test_the_schedule_is_read_in_its_time_zone():
    store = schedule("timeZone: Europe/Berlin", "5 0 * * *")
    store.advance(300)
    assert jobs(store) == [job(5)]


@pytest.mark.parametrize(
    ("policy", "minutes"), [("Allow", [1, 2]), ("Forbid", [1]), ("Replace", [2])]
)
def test_the_concurrency_policy_decides_about_a_job_that_is_still_running(policy, minutes):
    store = schedule(f"concurrencyPolicy: {policy}")
    store.advance(120)
    assert jobs(store) == [job(minute) for minute in minutes]
    assert bool(store.messages("JobAlreadyActive")) is (policy == "Forbid")


@pytest.mark.parametrize(("deadline", "minutes"), [(30, [1, 2]), (10, [1])])
def test_a_forbidden_run_starts_late_if_it_is_within_the_starting_deadline(deadline, minutes):
    store = schedule(f"concurrencyPolicy: Forbid, startingDeadlineSeconds: {deadline}")
    store.advance(140)
    finish(store, job(1))
    assert jobs(store) == [job(minute) for minute in minutes]


@pytest.mark.parametrize(("cron", "minutes"), [("* * * * *", 3), ("*/2 * * * *", 300)])
def test_resuming_starts_only_the_most_recent_missed_run(cron, minutes):
    store = schedule("suspend: true", cron)
    store.now += minutes * 60 + 30
    store.advance()
    assert jobs(store) == []
    store.patch(BACKUP, "spec: {suspend: false}")
    assert jobs(store) == [job(minutes)]


def test_a_deleted_job_does_not_run_again():
    store = schedule()
    store.advance(70)
    store.delete(job(1))
    assert jobs(store) == []


@pytest.mark.parametrize(("result", "success"), [("Complete", stamp(START + 70)), ("Failed", 0)])
def test_a_finished_job_is_reported_once_and_is_no_longer_active(result, success):
    store = schedule()
    store.advance(70)
    finish(store, job(1), result)
    assert store.status(BACKUP, "active", "lastSuccessfulTime") == (0, success)
    assert store.messages("SawCompletedJob") == [
        f"Saw completed job: {name_of(job(1))}, condition: {result}"
    ]


@pytest.mark.parametrize(
    ("limits", "result", "kept"),
    [
        ("", "Complete", [2, 3, 4]),
        ("", "Failed", [4]),
        ("successfulJobsHistoryLimit: 0", "Complete", []),
        ("failedJobsHistoryLimit: 2", "Failed", [3, 4]),
    ],
)
def test_the_history_keeps_the_newest_finished_jobs(limits, result, kept):
    store = schedule(limits)
    for minute in range(1, 5):
        store.advance(60)
        finish(store, job(minute), result)
    assert jobs(store) == [job(minute) for minute in kept]
    assert store.messages("SuccessfulDelete")[0] == f"Deleted job {name_of(job(1))}"


def test_a_cron_job_that_is_being_deleted_starts_no_job():
    store = schedule()
    store.delete(BACKUP, "Foreground")
    store.advance(60)
    assert jobs(store) == []


def test_a_stored_schedule_that_cannot_be_parsed_draws_a_warning():
    [event] = schedule(cron="often").events
    assert (event.reason, event.warning) == ("UnparseableSchedule", True)
