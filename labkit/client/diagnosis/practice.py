"""The guards whose callers do not have a `HelpPolicy` yet."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.lab.paths import LabPaths
from labkit.records import help_policy
from labkit.records.help_policy import Help, HelpPolicy

if TYPE_CHECKING:
    from labkit.client.diagnosis.model import Diagnosis


def _policy() -> HelpPolicy:
    return help_policy.help_policy(LabPaths.from_environment())


def is_advice_paused() -> bool:
    return not _policy().allows(Help.GENERAL)


def is_in_incident() -> bool:
    return _policy().has_incident()


def is_diagnosis_withheld() -> bool:
    return not _policy().allows(Help.DIAGNOSIS)


def set_unsolved_drill(application: str) -> None:
    help_policy.set_unsolved_drill(LabPaths.from_environment(), application)


def names_drill(*texts: str) -> bool:
    return _policy().is_practised(*texts)


def concerns_drill(result: Diagnosis) -> bool:
    return names_drill(*result.texts)


def is_withheld(result: Diagnosis) -> bool:
    return not _policy().allows(Help.DIAGNOSIS, *result.texts)
