"""When a diagnosis is withheld, because finding the cause is the task: in exams, drills and
an exercise's incidents.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.records.exam_journal import running_exam
from labkit.records.labs.drill_records import read_records
from labkit.records.labs.incident_records import unsolved_incidents
from labkit.records.labs.labs import current_lab

if TYPE_CHECKING:
    from labkit.client.diagnosis.model import Diagnosis


def exam_file() -> Path:
    """Return the file that holds the Unix time at which an exam ends."""
    return LabPaths.from_environment().own.home / "advice-paused-until"


def is_advice_paused() -> bool:
    """Return whether an exam's clock is running."""
    if running_exam():
        return True
    try:
        return time.time() < int(exam_file().read_text())
    except (OSError, ValueError):
        return False


def is_in_incident() -> bool:
    """Return whether the selected lab has an incident that no Check has found repaired.

    Automatic advice is then only about what was typed. That holds for the whole lab, because a
    fault can show in any object: in kube-system, on a node, or in a container of the student's.
    """
    practised = _unsolved_drill()
    records = read_records(LabPaths.from_environment(), practised) if practised else []
    if any(record.get("is_incident") for record in records):  # `drill --like`
        return True
    incidents = [incident for incident in unsolved_incidents() if incident.is_built]
    if not incidents or current_lab():
        return bool(incidents)
    try:  # the learner's own lab also serves other work
        return any(Path.cwd().is_relative_to(incident.parent) for incident in incidents)
    except FileNotFoundError:
        return True


def is_diagnosis_withheld() -> bool:
    """Return whether advice must not say unasked what is wrong in the lab."""
    return is_advice_paused() or is_in_incident()


def _drill_file() -> Path:
    return LabPaths.from_environment().own.home / "unsolved-drill"


def _unsolved_drill() -> str:
    try:
        return _drill_file().read_text()
    except (OSError, ValueError):
        return ""


def set_unsolved_drill(application: str) -> None:
    """Record the name with which all objects of the current drill begin, or "" for none."""
    replace_file(_drill_file(), application)


def names_drill(*texts: str) -> bool:
    """Return whether a text names an object of a drill or an incident that is not solved yet."""
    if any(incident.is_named_in(*texts) for incident in unsolved_incidents()):
        return True
    application = _unsolved_drill()
    return bool(application) and any(application in text for text in texts)


def concerns_drill(result: Diagnosis) -> bool:
    """Return whether a diagnosis names an object of a drill that is not solved yet."""
    return names_drill(result.source, *(f"{hop.finding} {hop.command}" for hop in result.hops))


def is_withheld(result: Diagnosis) -> bool:
    """Return whether a diagnosis must not be shown unasked."""
    return is_diagnosis_withheld() or concerns_drill(result)
