"""Check's remarks on what a stop of the lab has removed, when a requirement is not met.

The lab records which objects its last stop removed. It cannot tell whether the check needed them,
so the remark names them and leaves that to the student.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.base.types import JsonDict
from labkit.client.lesson_labs import boot_report
from labkit.client.resume_notice import describe_restarts
from labkit.lessons.checks.card import Remark
from labkit.lessons.checks.checks import CheckResult
from labkit.lessons.checks.report import Report
from labkit.lessons.recording.incident_lines import restart_line
from labkit.records.course.course_panel import START_AGAIN
from labkit.records.labs.incident_records import IncidentRecord, built_incidents, saved_at
from labkit.records.labs.labs import lab_at

_NAMES_MAX = 6


def with_stop_losses(report: Report, paths: LabPaths) -> Report:
    """Add what the last stop has removed, and how to bring it back, to a report that is unmet."""
    lab = lab_at(paths)
    unmet = [result for result in report.leading if result.outcome == "unmet"]
    if lab is None or report.target or not unmet:
        return report
    boot = boot_report(lab)
    incidents = built_incidents(lab.paths)
    remarks = []
    unmet_levels = {result.check.level for result in unmet}
    in_unmet_levels = [result for result in report.results if result.check.level in unmet_levels]
    for incident in incidents:
        if _is_about(incident, in_unmet_levels) and (losses := _losses_of(incident, boot, paths)):
            sentence = (
                f"{losses} If your repair or the evidence needs that, start the incident again, "
                "and then repeat your repair."
            )
            remarks.append(Remark(sentence, button=(START_AGAIN, restart_line(incident.name))))
    names = boot.get("lost", ())
    own = [name for name in names if not any(other.is_named_in(name) for other in incidents)]
    if own and not report.after_stop:
        way_back = "If you need that, repeat the cells or commands that built it."
        remarks.append(Remark(f"{_removed(own)} {way_back}"))
    return replace(report, stop_losses=tuple(remarks))


def _removed(names: Sequence[str]) -> str:
    return f"A stop of the lab has removed {abbreviate(names, _NAMES_MAX)}."


def _is_about(incident: IncidentRecord, results: Sequence[CheckResult]) -> bool:
    """Return whether a check names an object of the incident, or has read one."""
    for result in results:
        if incident.is_named_in(*result.reads, *(verdict.expected for verdict in result.verdicts)):
            return True
    return False


def _losses_of(incident: IncidentRecord, boot: JsonDict, paths: LabPaths) -> str:
    """Return the sentences on what the stop took from an incident, or ""."""
    sentences = []
    if lost := [name for name in boot.get("lost", ()) if incident.is_named_in(name)]:
        sentences.append(_removed(lost))
    resume = boot.get("resume")
    # An incident that was built again after the stop has new objects of the same names.
    if resume and saved_at(incident, paths) < resume["time"]:
        restarted = {}
        for kind, names in resume["restarted"].items():
            restarted[kind] = [name for name in names if incident.is_named_in(name)]
        if restarts := describe_restarts(restarted):
            sentences.append(restarts if lost else f"The lab has stopped and resumed. {restarts}")
    return " ".join(sentences)
