"""Resuming and discarding the lab of a lesson."""

from __future__ import annotations

import sys
from contextlib import ExitStack, closing, suppress
from typing import Any, TextIO

from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure, Unavailable
from labkit.base.files.disk_space import WAY_OUT, is_nearly_full
from labkit.base.lab.paths import LabPaths
from labkit.base.output.cell_phase import phase
from labkit.client.engine_api import LabApi
from labkit.client.selection import Selection
from labkit.client.spawn import ensure_daemon, run_module
from labkit.records.labs.drill_records import is_interrupted, read_records
from labkit.records.labs.labs import (
    PRACTICE,
    LessonLab,
    all_labs,
    exclusive,
    lab_at,
)

_RESUME_TIMEOUT_S = 120.0
_QUERY_TIMEOUT_S = 2.0
_holds = ExitStack()


def use(lab: LessonLab) -> None:
    """Make `lab` the lesson in use, and resume it if it has stopped. Raises LabkitError.

    It prints what a stop has changed, and puts back the faults of drills.
    """
    is_cell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)() is not None
    output = sys.stdout if is_cell else sys.stderr
    with exclusive(lab):
        if not lab.paths.home.exists():  # a reset has removed it
            lab.save()
        others = [other for other in all_labs(lab.own) if other.name != lab.name]
        is_switch = any(other.used_at() >= lab.used_at() for other in others)
        lab.mark_used()
        if is_switch or not lab.paths.lab_socket.exists():
            from labkit.client.storage import expire_trash

            expire_trash(lab.own)
            _put_behind(lab, others, output)
        with phase("Starting the lab"):
            reply = _resume(lab, "cell" if is_cell else "terminal")
        boot, sentences = str(reply.get("boot", "")), []
        lost = reply.get("lost", ())
        if any(is_interrupted(record, boot) for record in read_records(lab.paths)):
            sentences += _restore_faults(lab)
            lost = boot_report(lab).get("lost", lost)  # a drill may have brought back its links
        if reply.get("restarted"):
            from labkit.client.resume_notice import describe_resume

            sentences.insert(0, describe_resume(lab.paths.home.name, reply["restarted"], lost))
    if sentences:
        print(*sentences, file=output, flush=True)
    if is_nearly_full(lab.paths.home):
        print(f"The disk is full, or nearly: {WAY_OUT}.", file=output, flush=True)


def _resume(lab: LessonLab, reader: str) -> Any:
    body = {"rank": 0, "reader": reader}
    ensure_daemon(lab.paths)
    try:
        return _request(lab, "POST", "/v1/lesson", body, _RESUME_TIMEOUT_S)
    except Unavailable:  # it had begun to stop
        from labkit.client.shutdown import wait_for_exit

        wait_for_exit(lab.paths)
        ensure_daemon(lab.paths)
        return _request(lab, "POST", "/v1/lesson", body, _RESUME_TIMEOUT_S)


def _restore_faults(lab: LessonLab) -> list[str]:
    """Put back the faults of drills. That needs a process in which the lab is selected."""
    try:
        return run_module(lab.paths, "labkit.practice.drills.after_stop").splitlines()
    except SystemFailure as error:
        reason = error.message
        return [f"The stop may have ended a drill's fault, which cannot be put back: {reason}"]


def _put_behind(lab: LessonLab, others: list[LessonLab], output: TextIO) -> None:
    """Tell the other labs that they are not in use, and when they must stop."""
    from labkit.records.labs.budget import has_default_share, read_budget

    body: dict[str, Any] = {"rank": 1}
    try:
        body["budget"] = read_budget(lab.paths)
        body["has_default_share"] = has_default_share(lab.paths)
    except InvalidParameter as error:  # a learner may be unable to correct it
        print(f"labkit: {error.message}, so it is not applied; {error.hint}", file=output)
    # A drill or an automated run beside a lesson leaves that lesson open.
    lessons = [candidate for candidate in (lab, *others) if _is_lesson(candidate)]
    open_lesson = max(lessons, key=LessonLab.used_at, default=None)
    for other in others:
        if other.paths.lab_socket.exists():
            with suppress(LabkitError):  # another lesson's trouble must not stop this one
                # Most exercises end with an incident, and their labs must not all keep running.
                records = read_records(other.paths)
                has_drill = any(not record.get("is_incident") for record in records)
                has_task = not _is_lesson(other) or has_drill
                body["is_protected"] = has_task or other == open_lesson
                body["is_finished"] = other.is_finished()
                _request(other, "POST", "/v1/lesson", body)


def _is_lesson(lab: LessonLab) -> bool:
    return not (lab.is_temporary or lab.owner == PRACTICE or lab.owner.startswith("exam:"))


def boot_report(lab: LessonLab) -> dict[str, Any]:
    """Return a lab's `boot` ID, and what is `hand_made` or `lost`; {} if it does not respond."""
    with suppress(LabkitError):
        return dict(_request(lab, "GET", "/v1/boot"))
    return {}


def _request(
    lab: LessonLab, method: str, path: str, body: Any = None, timeout_s: float = _QUERY_TIMEOUT_S
) -> Any:
    with closing(LabApi(Selection(lab.paths), timeout_s=timeout_s)) as client:
        return client.json(method, path, body)


def hold(lab: LessonLab) -> None:
    """Do what `use` does, and keep the lab running until `release` or the end of this process."""
    use(lab)
    release()
    _holds.enter_context(LabApi(Selection(lab.paths)).open("POST", "/v1/lesson/hold"))


def release() -> None:
    """Let the lab of `hold` stop when the machine needs the room."""
    _holds.close()


def spare_ports(paths: LabPaths) -> dict[int, int]:
    """Map the selected lesson's TCP ports that were in use to those that replace them."""
    spares = {}
    if lab := lab_at(paths):
        with suppress(LabkitError):  # a lab that does not run publishes nothing
            spares = _request(lab, "GET", "/v1/ports")
    return {int(port[:-4]): spare for port, spare in spares.items() if port.endswith("/tcp")}


def discard(lab: LessonLab) -> None:
    """Stop a lab and move it to the trash, which leaves it empty. Raises LabkitError.

    The lesson keeps its work directory, with the files in it.
    """
    from labkit.client.lab_trash import LabTrash

    LabTrash(lab.own).take(lab)
