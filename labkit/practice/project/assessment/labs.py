"""Running a project's plan in disposable labs, and collecting the results as they come.

Most of a test is waiting, for a probe or a grace period. So two labs run at once, with the images
of one build.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from queue import SimpleQueue

from labkit.base.errors import LabkitError
from labkit.client.selection import Selection
from labkit.load.application import read_application
from labkit.practice.project.assessment import examination, version_checks
from labkit.practice.project.assessment.history import export, history_of
from labkit.practice.project.assessment.plan import AREAS, BUILD, Plan, plan_of, steps_of
from labkit.practice.project.assessment.results import Assessment, Result
from labkit.practice.project.folder import require_folder
from labkit.practice.project.route_checks import GATEWAY_IMAGE, routes_requests
from labkit.practice.project.sandbox import (
    OpenLab,
    copy_of,
    disposable_labs,
    failure_of,
    images_for,
    run_cell,
)

_LABS_AT_ONCE = 2
_Notify = Callable[[str], None]


def assess(
    learner: Selection,
    directory: Path,
    on_result: Callable[[Result], None],
    notify: _Notify,
    over: str = "",
) -> Assessment:
    """Judge a copy of a project, and its release over the commit `over` or the one before.

    Raises LabkitError if the project cannot be read.
    """
    require_folder(directory)
    started_at, application = time.time(), read_application(directory)
    history = history_of(directory, over)
    results: dict[tuple[str, str], Result] = {}
    with copy_of(directory, notify) as folder:
        project, no_release = folder / "project", history.obstacle
        if history.earlier:
            try:
                earlier = version_checks.earlier_directory(project, history.earlier)
                export(directory, history.earlier, project, earlier)
            except LabkitError as error:
                no_release = error.message
        plan = plan_of(project, application, no_release)
        for result in _results(learner, folder, plan, no_release, notify):
            # The first lab builds the image, and another may get that far too, from the cache.
            if result.key == BUILD.key and result.outcome == "untested":
                continue
            if result.key not in results or result.rank < results[result.key].rank:
                results[result.key] = result
                on_result(result)
    ordered = {step.key: results[step.key] for lab in plan.labs for step in steps_of(lab)}
    # A pipeline clones one commit by default, and must not pass without the release for that.
    omissions = [
        replace(item, outcome="undecided")
        if history.is_cut_off and item.reason == history.obstacle
        else item
        for item in plan.omissions
    ]
    areas = [area.title for area in AREAS]
    return Assessment(
        name=application.image,
        version=history.version,
        earlier="" if no_release else history.earlier,
        started_at=started_at,
        seconds=round(time.time() - started_at, 1),
        results=sorted([*ordered.values(), *omissions], key=lambda r: areas.index(r.area)),
    )


def _images(plan: Plan) -> set[str]:
    images = {"busybox"}
    for deployment in (item for lab in plan.labs for item in lab):
        images |= images_for(deployment.trial)
        requirements = [step.general for step in deployment.steps]
        if routes_requests in requirements:
            images.add(GATEWAY_IMAGE)
        if version_checks.replaces_earlier_version in requirements:
            images |= images_for(version_checks.earlier_trial(deployment.trial))
    return images


def _results(
    learner: Selection, folder: Path, plan: Plan, no_release: str, notify: _Notify
) -> Iterator[Result]:
    """Yield a result for each step of the plan. If a lab fails, its other steps are undecided."""
    pending = [{step.key: step for step in steps_of(lab)} for lab in plan.labs]
    failures = dict.fromkeys(range(len(plan.labs)), "the check ended early")
    try:
        with disposable_labs(learner, folder, _images(plan), notify) as open_lab:
            for index, event in _events(open_lab, len(plan.labs), no_release):
                if isinstance(event, Result):
                    del pending[index][event.key]
                    yield event
                else:
                    failures[index] = event
    except (LabkitError, OSError) as error:
        failures = dict.fromkeys(failures, failure_of(error))
    for index, steps in enumerate(pending):
        for step in steps.values():
            yield step.result(plan.application, "undecided", failures[index])


def _events(open_lab: OpenLab, count: int, no_release: str) -> Iterator[tuple[int, Result | str]]:
    """Yield the number of a lab with each of its results, or with the reason why it has failed."""
    events: SimpleQueue[tuple[int, Result | str] | None] = SimpleQueue()
    cancelled = threading.Event()

    def follow(index: int) -> None:
        try:
            with closing(open_lab(cancelled=cancelled.is_set)) as lab:
                lab.wait_ready()
                run_cell(lab, f"from {examination.__name__} import examine_here")
                run_cell(lab, f"entries = examine_here({index}, {no_release!r})")
                # A cell's output arrives only at its end, so each result has a cell.
                while entry := run_cell(lab, "print(next(entries, ''))"):
                    events.put((index, Result.from_json(json.loads(entry))))
        except (LabkitError, OSError) as error:
            events.put((index, failure_of(error)))
        finally:
            events.put(None)

    threads = ThreadPoolExecutor(_LABS_AT_ONCE)
    try:
        futures = [threads.submit(follow, index) for index in range(count)]
        for _ in futures:
            yield from iter(events.get, None)
        for future in futures:
            future.result()
    finally:
        cancelled.set()
        threads.shutdown(cancel_futures=True)
