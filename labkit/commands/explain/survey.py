"""The visit of the objects that a question concerns, and of those that they depend on."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from difflib import get_close_matches
from functools import partial
from typing import NamedTuple, TypeVar

from labkit.base.errors import LabkitError, NotFound
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.diagnose import diagnose
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.findings import (
    Evidence,
    Report,
    Section,
    Severity,
    Subject,
    concealed,
)
from labkit.client.diagnosis.health import Difference, container_differences, service_differences
from labkit.client.diagnosis.load_results import with_load_notes
from labkit.client.diagnosis.model import BROWSER, Destination, listed
from labkit.client.diagnosis.traffic import Traffic, container_traffic, pod_traffic
from labkit.client.selection import Selection
from labkit.commands.explain import NO_EVIDENCE, RuleGuard
from labkit.commands.explain.containers import (
    compare_project,
    examine_container,
    examine_project,
)
from labkit.commands.explain.context import Context
from labkit.commands.explain.storage import unused_volumes
from labkit.commands.explain.subjects import all_keys, find_keys, names_in
from labkit.commands.explain.swarm import (
    MACHINES,
    NODES,
    compare_swarm,
    examine_machines,
    examine_service,
)
from labkit.commands.unexpected import log_internal_error

_OBJECTS_MAX = 200
_T = TypeVar("_T")


def explain_lab(
    namespace: str = "",
    *,
    selection: Selection,
) -> Report:
    """Return what is wrong in the lab, or in one namespace. Raises LabkitError."""
    with Facts(selection) as facts:
        if namespace and not find_keys(facts, f"namespace/{namespace}", ""):
            raise NotFound(f"there is no namespace {namespace}", hint="kubectl get namespaces")
        whole = "the lab" if facts.engine.lab_node else "the selected engine"
        if facts.cluster_target and not facts.cluster_target.is_lab:
            whole += f" and {facts.cluster_target.description}"
        report = Report(f"the namespace {namespace}" if namespace else whole)
        report.unexamined += [] if namespace else facts.blind_spots
        context = Context(facts)
        _Survey(context, report).run(all_keys(facts, namespace))
        if not namespace:
            with RuleGuard():
                report.sections += unused_volumes(context)
    return report


def explain_name(name: str, namespace: str, selection: Selection) -> Report:
    """Return what is wrong with the objects of that name. Raises NotFound, or LabkitError."""
    with Facts(selection) as facts:
        keys = find_keys(facts, name, namespace)
        report = Report(name)
        if not keys and not namespace and facts.blind_spots:
            report.subject = f"the nodes, without which {name} cannot be looked up"
            report.unexamined += facts.blind_spots
            keys = [MACHINES]
        if not keys:
            names = {item.name for item in names_in(facts)} - {name}
            similar = get_close_matches(name.rpartition("/")[2], names, n=1)
            where = f" in the namespace {namespace}" if namespace else ""
            raise NotFound(
                f"cannot examine '{name}': nothing{where} has that name",
                hint=f"did you mean {similar[0]}?" if similar else "leave it out to examine all",
            )
        _Survey(Context(facts, is_detailed=True, asked=keys), report).run(keys, with_clients=True)
    return report


def explain_connection(
    source: str, to: Destination, namespace: str, selection: Selection
) -> Report:
    """Return a connection's hops, and what is wrong behind them. Raises LabkitError."""
    requested_s = time.time() if to.scheme else 0
    path = diagnose(source, to, namespace=namespace, selection=selection)
    report = Report(f"what is behind {to}", connection=path)
    if source != BROWSER and not to.scheme and path.failure is None:
        return report
    with Facts(selection) as facts:  # read again, for what the request has caused
        context = Context(facts, path.failure is None, requested_s, path.status)
        keys = path.targets
        if not keys and source == BROWSER and path.failure and path.failure.name == "name":
            keys = find_keys(facts, to.host.partition(".")[0], namespace)
        _Survey(context, report).run(keys)
    return report


class _Examination(NamedTuple):
    """The two independent looks at an object: the rules, and the comparison of its state."""

    subject: Subject
    look_for_causes: Callable[[], Section]
    compare: Callable[[], Iterable[Difference]]

    @property
    def title(self) -> str:
        return NODES.name if self.subject == NODES else f"{self.subject.kind} {self.subject.name}"


def _add_differences(
    section: Section, subject: Subject, differences: Iterable[Difference], *, has_faulty_need: bool
) -> None:
    """Add the differences for which the rules have found no cause, and the effects of the others.

    Afterwards, an object that differs has a fault, needs one that has, or is marked as unsettled.
    """
    has_fault = any(finding.is_fault for finding in section.findings)
    is_unsettled = any(finding.severity is Severity.UNSETTLED for finding in section.findings)
    for difference in differences:
        is_explained = has_fault or (is_unsettled and difference.is_converging)
        if difference.is_effect or not is_explained:
            section.findings.append(difference.finding_on(subject))
    if has_fault or has_faulty_need:  # waiting will not help
        for index, finding in enumerate(section.findings):
            if finding.severity is Severity.UNSETTLED:
                section.findings[index] = replace(finding, severity=Severity.NOTE)


class _Survey:
    def __init__(self, context: Context, report: Report) -> None:
        self._context, self._facts, self._report = context, context.facts, report
        self._visited: set[str] = set()
        self._skipped: set[str] = set()
        self._faulty: set[str] = set()
        """The keys of the objects that have a fault, or need one that has."""

    def run(self, keys: Sequence[str], *, with_clients: bool = False) -> None:
        for key in keys:
            self._visit(key)
        if with_clients:
            self._context.is_detailed = False
            for key in list(self._clients()):
                self._visit(key)
        if self._skipped:
            self._report.unexamined.append(
                f"{len(self._skipped)} more objects; ask for one by name"
            )
        self._condense()

    def _visit(self, key: str) -> None:
        if key in self._visited:
            return
        if len(self._visited) >= _OBJECTS_MAX:
            self._skipped.add(key)
            return
        self._visited.add(key)
        try:
            examination = self._examination(key)
        except LabkitError as error:
            self._report.unexamined.append(f"{key}, which could not be read ({error})")
            return
        if examination is None:
            return
        # Each of the two holds if the other fails, and an odd object does not hide the others.
        section = self._attempt(examination.title, examination.look_for_causes)
        section = section or Section(examination.title)
        differences = self._attempt(examination.title, lambda: list(examination.compare()))
        for need in section.needs:
            self._visit(need)
        has_faulty_need = not self._faulty.isdisjoint(section.needs)
        _add_differences(
            section, examination.subject, differences or (), has_faulty_need=has_faulty_need
        )
        if has_faulty_need or any(finding.is_fault for finding in section.findings):
            self._faulty.add(key)
        self._report.sections.append(section)
        self._report.unexamined += section.unexamined

    def _attempt(self, title: str, function: Callable[[], _T]) -> _T | None:
        """Return a function's result. If it raises, list the object as not examined."""
        try:
            return function()
        except (LabkitError, OSError) as error:
            reason = str(error)
        except NO_EVIDENCE as error:
            reason = log_internal_error(error, is_in_rule=True)
        self._report.unexamined.append(f"{title}, which could not be read ({reason})")
        return None

    def _examination(self, key: str) -> _Examination | None:
        """Return the rules and the comparison for the object that has this key, if it exists."""
        context, engines = self._context, self._facts.engines
        if key == MACHINES:
            rules, compare = partial(examine_machines, context), partial(compare_swarm, context)
            return _Examination(NODES, rules, compare)
        if key.startswith("project/"):
            name = key.partition("/")[2]
            rules = partial(examine_project, context, name)
            return _Examination(
                Subject("project", name), rules, partial(compare_project, context, name)
            )
        for container in engines.containers:
            if container.key == key:
                return self._container_examination(container)
        for service in engines.services:
            if service.key == key:
                rules = partial(examine_service, context, service)
                identity = service.details["ID"], service.details["Version"]["Index"]
                rules = partial(
                    with_load_notes, rules, self._facts.selection, service.subject, *identity
                )
                compare = partial(service_differences, engines, service)
                return _Examination(service.subject, rules, compare)
        cluster = self._facts.whole_cluster
        obj = cluster.view.value(key) if cluster else None
        if cluster is None or obj is None:
            return None
        from labkit.client.diagnosis.kube_health import object_differences
        from labkit.commands.explain.kube import examine_object

        if cluster.unreadable:
            self._report.unexamined.append(f"{listed(cluster.unreadable)}, which cannot be listed")
        rules, metadata = partial(examine_object, context, cluster, key), obj["metadata"]
        subject = Subject(obj["kind"], metadata["name"], metadata.get("namespace", ""))
        if obj["kind"] == "Deployment":
            identity = metadata.get("uid", ""), metadata.get("generation", 0)
            rules = partial(with_load_notes, rules, self._facts.selection, subject, *identity)
        return _Examination(subject, rules, partial(object_differences, cluster, obj))

    def _container_examination(self, container: Container) -> _Examination:
        context, title = self._context, f"container {container.title}"
        engines = self._facts.engines

        def compare() -> Iterator[Difference]:
            was_stopped = context.was_stopped(container)
            return container_differences(engines, container, was_stopped=was_stopped)

        if engines.nodes.status(container.node) != "running":
            return _Examination(container.subject, lambda: Section(title, needs=[MACHINES]), list)
        return _Examination(
            container.subject,
            partial(examine_container, context, container),
            compare,
        )

    def _clients(self) -> Iterator[str]:
        """Yield what fails to reach the examined objects, and the Services in front of them."""
        engines, cluster = self._facts.engines, self._facts.whole_cluster

        def has_failed(identifier: str, traffic: Iterator[Traffic]) -> bool:
            if all(row["has_succeeded"] for row in self._facts.outbound(identifier) or ()):
                return False
            return any(item.failure and self._visited & {*item.path.targets} for item in traffic)

        for container in engines.containers:
            if has_failed(container.id, container_traffic(engines, container)):
                yield container.key
        if cluster is None:
            return
        for pod in cluster.view.every("pods"):
            if has_failed(pod.value["metadata"]["uid"], pod_traffic(cluster, pod.value)):
                yield pod.key
        from labkit.client.diagnosis.kube_facts import key_of

        for service in cluster.view.every("services"):
            keys = {key_of("pods", pod) for pod in cluster.pods_of(service.value)}
            namesake = service.key.replace("services", "deployments.apps", 1)
            if self._visited & (keys or {namesake}):
                yield service.key

    def _condense(self) -> None:
        """Mask secrets, and drop what a hop, another object or another replica says already."""
        path, secrets = self._report.connection, self._context.secrets
        hop_texts = {hop.finding for hop in path.hops} if path else set()
        shown: set[Evidence] = set()  # with their commands, which tell namesakes apart
        patterns: dict[tuple[str, ...], Section] = {}
        for section in self._report.sections:
            name = section.title.split()[1]
            texts = [
                text
                for item in section.findings
                for text in (item.text, *item.evidence.output[-1:])
            ]
            words = (re.sub(r"\d+", "", text.replace(name, "")) for text in texts)
            first = patterns.setdefault((section.group, *words), section)
            if section.group and first is not section:
                first.alike += 1
                section.findings = []
            findings, section.findings = section.findings, []
            for finding in findings:
                if finding.text not in hop_texts and finding.evidence not in shown:
                    shown.add(finding.evidence)
                    section.findings.append(concealed(finding, secrets))
