"""The command line of `labkit explain`, and of `%explain` unless it starts a container."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, Conflict, InvalidParameter, NotFound
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.findings import Report
from labkit.client.diagnosis.model import BROWSER, HOST_NAME, parse_destination
from labkit.client.ownership.history import opened_exercise
from labkit.client.selection import Selection
from labkit.client.targets.selection import current_namespace
from labkit.commands.explain.subjects import is_kind
from labkit.commands.explain.survey import explain_connection, explain_lab, explain_name
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface, resume_lesson
from labkit.commands.unapplied.files import unapplied_manifests
from labkit.grading.handin.hint_counts import EXPLAIN, count_hint
from labkit.records.grader_mode import is_grading
from labkit.records.help_policy import Help
from labkit.records.labs.incident_records import IncidentRecord, save_incident, unsolved_incidents
from labkit.views.connection.findings import findings_text, has_survey
from labkit.views.connection.picture import describe

if TYPE_CHECKING:
    from labkit.commands.surface import Surface

TABLE = Command(
    "",
    "[OPTIONS] [NAME | URL | SOURCE DESTINATION]",
    """Find out what is wrong, causes before their effects

Without an argument, the whole lab is examined. NAME is a container, a Compose project or service,
a stack, a Swarm service or a Kubernetes object: web, deploy/web or pvc/data. A URL is requested
once, and followed inwards along the connections that the application attempts.

SOURCE DESTINATION follows one connection of a container or Pod hop by hop, and tries it once.
DESTINATION is written db:5432, dns:53/udp or http://web/cart.

In a notebook, `%explain docker run …` shows how a container starts.""",
    "",
    operands=(0, 2),
    flags="""
--host string          | Host header of the request, for an Ingress or a Gateway
-n, --namespace string | Namespace of the object or the source
""",
)


def explain(
    argv: Sequence[str],
    surface: Surface,
    program: str,
    selection: Selection,
) -> Report | None:
    """Return the report that a line asks for, or None if it is answered. Raises LabkitError."""
    line = parse_command_line(program, TABLE, argv, surface)
    if line is None:
        return None
    flags, operands = line
    if len(operands) > 2:
        raise InvalidParameter(
            f"{program} takes a name, a URL, or a source and a destination",
            hint=f"{program} web, or {program} web db:5432",
        )
    if not selection.help.allows(Help.GENERAL):
        raise Conflict("nothing is diagnosed during an exam", hint="finish the exam first")
    host = flags["host"].lower()
    if host and not (HOST_NAME.fullmatch(host) and operands):
        raise InvalidParameter(
            "--host needs a host name and a destination", hint="localhost:8080 --host shop.test"
        )
    report = _answer(operands, flags["namespace"], host, selection)
    with contextlib.suppress(CommandError):  # Docker's objects need no valid kubeconfig
        if current_namespace(selection) != "default":
            _name_default_namespace(report)
    examined = {section.title for section in report.sections}
    is_whole_lab = not (operands or flags["namespace"])
    edited = unapplied_manifests(Path(), selection)
    report.sections[:0] = [item for item in edited if is_whole_lab or item.title in examined]
    return _counted(report, surface, selection, is_whole_lab=is_whole_lab)


def _counted(
    report: Report, surface: Surface, selection: Selection, *, is_whole_lab: bool
) -> Report | None:
    """Count a report on a drill or an incident as a hint, and return what may be shown of it."""
    policy, unsolved = selection.help, unsolved_incidents(selection.paths)
    texts = [section.title for section in report.sections]
    texts += report.connection.texts if report.connection else []
    # A fault in an image or a file is in no section, and must not get an all-clear either.
    incidents = [item for item in unsolved if is_whole_lab or item.is_named_in(*texts)]
    if incidents:
        return _as_hint(report, incidents, surface, selection)
    # An incident's fault may show in an object with any name.
    if unsolved and policy.has_incident():
        _count(unsolved[0], surface, selection)
        return report
    if policy.has_incident() or policy.is_practised(*texts):
        from labkit.practice.drills.cli import count_diagnosis

        if count_diagnosis(shows_fault=report.has_fault or bool(report.findings)):
            surface.out("In a drill, this counts as a hint.\n")
    return report


def _count(incident: IncidentRecord, surface: Surface, selection: Selection) -> None:
    if not is_grading():
        # The count belongs to the course copy, and most incidents keep their files outside it.
        directory = opened_exercise(selection.paths)[1]
        count_hint(incident.exercise, EXPLAIN, directory=directory, paths=selection.paths)
    surface.out("In an incident, Explain counts as a hint. Hints cost no points.\n")


def _as_hint(
    report: Report, incidents: list[IncidentRecord], surface: Surface, selection: Selection
) -> Report | None:
    """Count a diagnosis of incidents as a hint. The first time, only say where to look."""
    _count(incidents[0], surface, selection)
    new = [incident for incident in incidents if not incident.was_explained]
    for incident in new:
        surface.out(f"Where to look at {incident.subjects[0]}: {incident.where_to_look}\n")
        save_incident(replace(incident, was_explained=True), selection.paths)
    if not new:
        if not report.has_fault:
            surface.out("What follows is only about what runs. Check judges the incident.\n")
        return report
    surface.out("If that is not enough, ask again for the diagnosis.\n")
    others = [s for s in report.sections if not any(i.is_named_in(s.title) for i in new)]
    rest = replace(report, sections=others, connection=None)
    return rest if rest.has_fault else None


def _name_default_namespace(report: Report) -> None:
    """Add the `-n default` that a report's commands omit, and that the current context needs."""

    def complete(command: str) -> str:
        return re.sub(r"^kubectl (?!-n |.* -A\b)", "kubectl -n default ", command)

    for section in report.sections:
        section.findings = [
            replace(
                finding.with_evidence(command=complete(finding.evidence.command)),
                next_command=complete(finding.next_command),
            )
            for finding in section.findings
        ]
    if path := report.connection:
        path.hops = [hop._replace(command=complete(hop.command)) for hop in path.hops]


def _answer(operands: Sequence[str], namespace: str, host: str, selection: Selection) -> Report:
    if not operands:
        return explain_lab(namespace, selection=selection)
    source = operands[0] if len(operands) == 2 else BROWSER
    text = operands[-1]
    name = "/".join(operands)
    has_kind = False
    if re.match(r"[\w.-]+/", name) and "/" not in source:
        with Facts(selection) as facts:
            has_kind = is_kind(facts, name.partition("/")[0])
    if (len(operands) == 1 or has_kind) and not host and not re.match(r"\w+://|localhost", text):
        try:
            return explain_name(name, namespace, selection)
        except NotFound:
            is_destination = re.search(r"[.:/]|^\d+$", text) and not has_kind
            if len(operands) == 1 and not is_destination:
                raise
    to = parse_destination(re.sub(r"^:?(?=\d+$)", "localhost:", text))
    return explain_connection(source, to._replace(host_header=host), namespace, selection)


def report_text(report: Report) -> str:
    """Return the hops of a report's connection, if it has one, and then its findings."""
    parts = [describe(report.connection)] if report.connection else []
    if has_survey(report):
        parts.append(findings_text(report))
    return "\n\n".join(parts)


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit explain …`. Return 1 for a fault or what is unsettled. Raises LabkitError."""
    surface = TerminalSurface()
    if list(argv[:1]) == ["docker"]:
        raise InvalidParameter(
            "the start of a container is drawn only in a notebook", hint="%explain docker run …"
        )
    if "--help" not in argv:
        resume_lesson(selection.paths)
    result = explain(argv, surface, "labkit explain", selection)
    if result is not None:
        surface.out(f"{report_text(result)}\n")
    return int(result is not None and (result.has_fault or result.is_unsettled))
