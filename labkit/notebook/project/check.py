"""The check of a milestone: one trial, judged requirement by requirement and then removed."""

from __future__ import annotations

import fcntl
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from labkit.base.errors import Conflict, NotFound
from labkit.base.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client import ensure_daemon, ownership
from labkit.notebook.common.requirements import Finding, Report, check_requirements
from labkit.notebook.grading.state.errors import NotGradableHere
from labkit.notebook.project.milestones import Milestone
from labkit.notebook.project.trial import OWNER, Trial

__all__ = ["check_milestone"]

_RELEASE_S = 20.0


def check_milestone(milestone: Milestone, directory: Path, notify: Callable[[str], None]) -> Report:
    """Judge the project in `directory`, and pass each line of the report to `notify` at once.

    Raises LabkitError if the lab cannot tell.
    """
    if not directory.is_dir():
        raise NotFound(f"there is no project in {directory}", hint="labkit project start")
    findings: list[Finding] = []
    with _trial(milestone, directory.resolve(), notify) as trial:
        is_blocked = False
        for requirement in milestone.requirements:
            if is_blocked:
                findings.append(Finding(requirement.title, requirement.symptom, None))
                continue
            if requirement.needs_user_ids and (reason := _lack_of_user_ids(trial)):
                notify(f"  - {requirement.title}\n      left out: {reason}")
                continue
            [finding] = check_requirements([requirement], lambda: trial).findings
            is_blocked = requirement.is_gate and bool(finding.problem)
            findings.append(finding)
            hint = f"\n      Hint: {finding.symptom}" if finding.problem else ""
            notify(Report((finding,)).text + hint)
        if unknown := sum(finding.problem is None for finding in findings):
            notify(f"  · {unknown} more not checked yet")
    return Report(tuple(findings))


def _lack_of_user_ids(trial: Trial) -> str:
    try:
        trial.world.require_user_ids()
    except NotGradableHere as error:
        return error.message
    return ""


@contextmanager
def _trial(milestone: Milestone, directory: Path, notify: Callable[[str], None]) -> Iterator[Trial]:
    paths = LabPaths.from_environment()
    ensure_daemon(paths)
    with (paths.home / "project.lock").open("a") as lock, tempfile.TemporaryDirectory() as scratch:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Conflict("another check of the project is running", hint="wait for it") from None
        ownership.remove(OWNER)  # what a killed check has left
        try:
            yield milestone.trial(directory, Path(scratch), notify)
        finally:
            # A kubelet removes its containers, which hold the image, a moment after their Pods.
            if not wait_until(lambda: not _remove_trial(), _RELEASE_S, every_s=1.0):
                for sentence in _remove_trial():
                    notify(f"Cleanup: {sentence}")


def _remove_trial() -> list[str]:
    """Remove what the trial has created, and return sentences on what remains."""
    removal = ownership.remove(OWNER)
    return [*removal.kept, *removal.failed]
