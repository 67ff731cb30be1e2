"""Recording the state of a supervised exam's tasks, once the student can no longer change it."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.client.lesson_labs import use
from labkit.client.selection import Selection
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.lessons.checks.state.snapshot import take_snapshot
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.runner import Runner
from labkit.practice.exam.left_state import pack_state
from labkit.practice.exam.recorder import Recorder
from labkit.practice.exam.task_points import task_verdicts
from labkit.records.labs.labs import LessonLab

_TIMEOUT_S = 180.0


def record_states(recorder: Recorder, drills: Mapping[str, Drill]) -> list[str]:
    """Record each opened task that has no state yet. Return those for which that failed."""
    states: dict[str, str] = {}
    threads: dict[str, threading.Thread] = {}

    def observe(task: str, lab: LessonLab) -> None:
        with suppress(LabkitError, OSError):  # handing in must not depend on a lab
            states[task] = _state_of(lab, drills.get(task))

    failed = []
    for task in recorder.exam.tasks:
        work = recorder.attempt.work_on(task.name)
        if not work or any(entry["kind"] == "state" for entry in work):
            continue
        try:
            use(lab := recorder.lab(task.name))
        except LabkitError:
            failed.append(task.name)
            continue
        threads[task.name] = threading.Thread(target=observe, args=(task.name, lab), daemon=True)
        threads[task.name].start()
    deadline = time.monotonic() + _TIMEOUT_S
    for name, thread in threads.items():
        thread.join(max(deadline - time.monotonic(), 0))
        if name in states:
            recorder.add("state", task=name, data=states[name])
        else:
            failed.append(name)
    return failed


def _state_of(lab: LessonLab, drill: Drill | None) -> str:
    """Return a lab's evidence. The checks of an instructor's own task are not on this machine."""
    docker = BoundedHttpClient(partial(connect_unix, lab.paths.docker_socket))
    api = BoundedHttpClient(partial(connect_unix, lab.paths.lab_socket))
    if drill is None:
        return pack_state({"snapshot": take_snapshot(docker, api)})
    world = World(docker, api, seed=drill.seed)
    with closing(Runner(drill, Path(), Selection.isolated(lab.paths), world)) as runner:
        verdicts = task_verdicts(drill, runner.check())
    return pack_state({"verdicts": list(map(asdict, verdicts))})
