"""The rollouts and Jobs that a run has seen, which its picture marks."""

from __future__ import annotations

import math
from collections.abc import Mapping

from labkit.load.history import History
from labkit.load.record import LoadRecord
from labkit.load.results import Activity
from labkit.load.subject import JobState


def note_jobs(activities: list[Activity], jobs: Mapping[str, JobState], now: float) -> None:
    """Bring the runs of Jobs up to date with one poll. A Job that has only ended is not listed."""
    running = {item["name"]: item for item in activities if item["ended_at"] is None}
    for name, state in jobs.items():
        if state == "running" and name not in running:
            activities.append(
                Activity(kind="job", name=name, started_at=now, ended_at=None, has_failed=False)
            )
    for name, activity in running.items():
        if jobs.get(name) != "running":
            activity["ended_at"], activity["has_failed"] = now, jobs.get(name) == "failed"


def rollouts_of(record: LoadRecord) -> list[Activity]:
    """Return a workload's rollouts.

    One begins when a replica of another version appears. It ends when the replicas of the older
    versions are gone and a new one is ready, or when the next rollout begins.
    """
    histories = [History(changes) for changes in record.histories.values()]
    rollouts: list[Activity] = []
    version = ""
    for history in histories:  # in the order in which they appeared
        at, previous, version = history.changes[0].at, version, history.first.version
        if version == previous or at <= record.first_sample_at:
            continue
        old = [item for item in histories if item.changes[0].at < at < item.gone_at]
        if old and all(item.first.version == version for item in old):
            continue  # a rollout that is stuck was taken back
        new = [
            item for item in histories if item.first.version == version and item.changes[0].at >= at
        ]
        ends = [item.gone_at for item in old if item.first.version != version]
        end = max([*ends, min(item.ready_at for item in new)])
        if end == math.inf and (given_up := max(item.gone_at for item in new)) < math.inf:
            end = given_up
        if rollouts:
            rollouts[-1]["ended_at"] = min(rollouts[-1]["ended_at"] or at, at)
        rollouts.append(
            Activity(
                kind="rollout",
                name=record.name,
                started_at=at,
                ended_at=None if end == math.inf else end,
                has_failed=all(item.ready_at == math.inf > item.gone_at for item in new),
            )
        )
    return rollouts
