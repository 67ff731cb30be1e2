"""The pause of advice, for the callers that do not name their lab yet."""

from __future__ import annotations

from labkit.base.lab.paths import LabPaths
from labkit.records import help_policy


def pause_advice(until: int) -> None:
    help_policy.pause_advice(LabPaths.from_environment(), until)


def resume_advice() -> None:
    help_policy.resume_advice(LabPaths.from_environment())
