"""The gate that withholds help while finding the cause is the task: in exams, drills and incidents.

Every command carries a policy, so this module imports and reads nothing until one is asked.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path

from labkit.base.lab.paths import LabPaths


class Help(Enum):
    """What a piece of help gives away."""

    GENERAL = auto()
    """Advice on the typed line, labkit's source code, or a diagnosis that the user asks for."""
    DIAGNOSIS = auto()
    """What is wrong in the lab, although the user has not asked."""


@dataclass(frozen=True, slots=True)
class HelpPolicy:
    """The help that a user gets in one lab and working directory.

    Each answer is read from the lab's records, because a view outlasts the start of an exam.
    """

    paths: LabPaths
    directory: Path | None
    """The absolute working directory, or None if it has been removed."""

    def allows(self, kind: Help, *texts: str) -> bool:
        """Return whether help may be shown. `texts` are its words, or the names of its objects."""
        if self._has_exam() or (texts and self.is_practised(*texts)):
            return False
        return kind is Help.GENERAL or not self.has_incident()

    def is_practised(self, *texts: str) -> bool:
        """Return whether a text names an object of an unsolved drill or incident."""
        from labkit.records.labs.incident_records import unsolved_incidents

        if any(incident.is_named_in(*texts) for incident in unsolved_incidents(self.paths)):
            return True
        application = self._unsolved_drill()
        return bool(application) and any(application in text for text in texts)

    def has_incident(self) -> bool:
        """Return whether the lab has an incident that no Check has found repaired.

        That concerns the whole lab, because a fault can show in any object: in kube-system, on a
        node, or in a container of the student's.
        """
        from labkit.records.labs.drill_records import read_records
        from labkit.records.labs.incident_records import built_incidents

        application = self._unsolved_drill()
        records = read_records(self.paths, application) if application else []
        if any(record.get("is_incident") for record in records):  # `drill --like`
            return True
        incidents = [item for item in built_incidents(self.paths) if not item.is_solved]
        if self.directory is None or self.paths.own != self.paths:
            return bool(incidents)
        # The learner's own lab also serves other work.
        return any(self.directory.is_relative_to(incident.parent) for incident in incidents)

    def _has_exam(self) -> bool:
        from labkit.records.exam_journal import running_exam

        if running_exam(self.paths):
            return True
        try:
            return time.time() < int(_exam_file(self.paths).read_text())
        except (OSError, ValueError):
            return False

    def _unsolved_drill(self) -> str:
        try:
            return _drill_file(self.paths).read_text()
        except (OSError, ValueError):
            return ""


def help_policy(paths: LabPaths, directory: Path = Path()) -> HelpPolicy:
    """Return the policy for work in a lab, by default from the current directory."""
    try:
        return HelpPolicy(paths, directory.absolute())
    except FileNotFoundError:
        return HelpPolicy(paths, None)


def pause_advice(paths: LabPaths, until: int) -> None:
    """Withhold help in all of a learner's labs until the Unix time at which an exam ends."""
    from labkit.base.files.stored_file import replace_file

    _exam_file(paths).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_file(_exam_file(paths), str(until))


def resume_advice(paths: LabPaths) -> None:
    """End the pause."""
    _exam_file(paths).unlink(missing_ok=True)


def set_unsolved_drill(paths: LabPaths, application: str) -> None:
    """Record the name with which all objects of the current drill begin, or "" for none."""
    from labkit.base.files.stored_file import replace_file

    replace_file(_drill_file(paths), application)


def _exam_file(paths: LabPaths) -> Path:
    return paths.own.home / "advice-paused-until"


def _drill_file(paths: LabPaths) -> Path:
    return paths.own.home / "unsolved-drill"
