"""The examination of one Pod."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.pod_containers import (
    STARTING_REASONS,
    PodContainer,
    containers_of,
)
from labkit.base.kubeapi.pods import has_ended, is_ready, node_of
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.engine_evidence import RULE_LINES
from labkit.client.diagnosis.findings import (
    Finding,
    Section,
    Severity,
    quoted,
    secret_values,
)
from labkit.client.diagnosis.kube_connection import walk_from_pod
from labkit.client.diagnosis.kube_containers import ContainerRules
from labkit.client.diagnosis.kube_facts import (
    CLAIMS,
    Cluster,
    address_of,
    describe_command,
    is_system,
    kubectl,
    name_of,
    namespace_of,
    subject_of,
    why_unready,
)
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.kube_health import (
    has_just_restarted,
    probe_failures,
)
from labkit.client.diagnosis.kube_settings import (
    missing_references,
    pod_filesystem,
    secrets_of,
    service_link_findings,
    unexpanded_references,
    variable_findings,
)
from labkit.client.diagnosis.kube_slips import pod_slips, unused_claim
from labkit.client.diagnosis.kube_waits import last_warning, unscheduled
from labkit.client.diagnosis.logs import LINES_READ, last_lines, log_excerpt
from labkit.client.diagnosis.mentions import in_variables
from labkit.client.diagnosis.model import is_local, is_public_name
from labkit.client.diagnosis.mounts import path_errors, paths_to_read
from labkit.client.diagnosis.processes import Process
from labkit.client.diagnosis.traffic import (
    DESTINATIONS_MAX,
    Traffic,
    attempts_in,
    pod_traffic,
    search_domains,
    traffic_findings,
    untried_findings,
)
from labkit.client.targets.selection import DEFAULT_NODE
from labkit.cluster.kube.volumes import claim_names_of
from labkit.commands.explain.context import Context
from labkit.commands.explain.exhaustion import exhaustion
from labkit.commands.explain.programs import (
    file_findings,
    log_notes,
    logged_error,
    quoted_log,
    rebuilt_image,
)
from labkit.commands.explain.throttling import throttling

_RECENT_S = 120
"""How long a kill is worth a note after the container has recovered."""
_RESTARTS_OF_A_LOOP = 3


def examine_pod(context: Context, cluster: Cluster, pod: Json, section: Section) -> None:
    """Fill in a Pod's section: what it lacks, what it cannot reach, and each container."""
    namespace, status = namespace_of(pod), pod["status"]
    subject, describe = subject_of(pod), describe_command(pod)
    section.group = "".join(owner["uid"] for owner in pod["metadata"].get("ownerReferences") or ())
    section.needs += [f"{CLAIMS}/{namespace}/{name}" for name in claim_names_of(pod)]
    section.needs.append(f"nodes/{node_of(pod)}")
    if status.get("phase") == "Succeeded" or (is_system(pod) and is_ready(pod)):
        if not section.group and has_ended(pod):
            text = f"{section.title} is Completed: its command has finished without an error"
            section.findings.append(subject.note(KubeKind.POD_COMPLETED, text, describe))
        return
    context.secrets.update(secrets_of(cluster, namespace))
    missing = [] if has_ended(pod) else list(missing_references(cluster, pod))
    section.findings += missing
    node_status = cluster.nodes.status(node_of(pod))
    is_blocked = missing and status.get("phase") == "Pending"
    if not node_of(pod):
        section.findings += unscheduled(cluster, pod)
    elif node_status != "running":
        text = f"{section.title} is on {node_of(pod)}, which is {node_status}"
        section.findings.append(subject.fault(KubeKind.NODE_DOWN, text, describe))
    elif status.get("message"):
        text = f"{section.title} is {status.get('reason', 'failed')}: {quoted(status['message'])}"
        section.findings.append(subject.fault(KubeKind.POD_FAILED, text, describe))
    elif not is_blocked:
        _examine_on_node(context, cluster, pod, section)
        reasons = "FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox"
        is_explained = any(finding.is_fault for finding in section.findings)
        if not (address_of(pod) or is_explained) and (
            warning := last_warning(cluster, pod, *reasons)
        ):
            text = f"{section.title} {why_unready(pod)}: {quoted(warning)}"
            section.findings.append(subject.fault(KubeKind.SETUP_FAILED, text, describe))
    section.findings += pod_slips(cluster, pod)


def _examine_on_node(context: Context, cluster: Cluster, pod: Json, section: Section) -> None:
    if "events" not in cluster.unreadable:
        section.aspects.append("probes")
    if not cluster.is_lab:
        section.unexamined.append(
            "the Pods’ sockets, connections, files and variables, which only the lab’s nodes show"
        )
    section.aspects += ["image", "variables", "mounts"] if cluster.started(pod) else []
    if cluster.outbound(pod["metadata"]["uid"]) is not None:
        section.aspects.append("attempted connections")
    for spec in (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]):
        if container := cluster.started(pod).get(spec["name"]):
            section.findings += variable_findings(cluster, pod, spec, container)
            section.findings += unexpanded_references(pod, spec, container)
    traffic = list(pod_traffic(cluster, pod))
    section.needs += [key for item in traffic for key in item.path.targets]
    logs = f"{kubectl(pod)} logs {name_of(pod)}"
    section.findings += traffic_findings(traffic, logs, since_s=context.requested_s)
    for pod_container in containers_of(pod, with_ephemeral=True):
        _ContainerExamination(context, cluster, pod, pod_container, section).run(traffic)
    if is_ready(pod) and not any(finding.is_fault for finding in section.findings):
        section.findings += _untried(context, cluster, pod, traffic, logs)


def _untried(
    context: Context, cluster: Cluster, pod: Json, traffic: Sequence[Traffic], logs: str
) -> Iterator[Finding]:
    """Yield the destinations that a Pod's variables name, and that no replica has used yet."""
    namespace, owners = namespace_of(pod), pod["metadata"].get("ownerReferences")
    names = set(map(name_of, cluster.all("services", namespace)))
    named = in_variables(cluster.variables(pod), names)[:DESTINATIONS_MAX]
    inside = [to for to in named if not (is_local(to.host) or is_public_name(to.host))]
    paths = [walk_from_pod(cluster, pod, to) for to in inside]
    if cluster.outbound(pod["metadata"]["uid"]) is None or context.status:
        paths = [path for path in paths if path.failure]
    attempts = []
    for other in cluster.all("pods", namespace) if paths else ():
        is_replica = owners and other["metadata"].get("ownerReferences") == owners
        if is_replica or name_of(other) == name_of(pod):
            rows = cluster.outbound(other["metadata"]["uid"]) or ()
            attempts += attempts_in(rows, search_domains(namespace))
    return untried_findings(paths, traffic, attempts, logs, subject_of(pod))


class _ContainerExamination:
    def __init__(
        self,
        context: Context,
        cluster: Cluster,
        pod: Json,
        container: PodContainer,
        section: Section,
    ) -> None:
        self._context, self._cluster, self._section = context, cluster, section
        self._pod, self._container = pod, container
        self._rules = ContainerRules(cluster, pod, container)
        self._title, self._subject = self._rules.title, subject_of(pod)
        # A container that has outlived its earlier run is judged by the current one.
        has_outlived = container.is_running and not has_just_restarted(container)
        self._ended = {} if has_outlived else container.last_termination
        self._is_previous = container.is_running and bool(self._ended)
        self._logs = f"{kubectl(pod)} logs {name_of(pod)}"
        if len(containers_of(pod, with_ephemeral=True)) > 1:
            self._logs += f" -c {container.name}"
        if self._is_previous:
            self._logs += " --previous"

    def run(self, traffic: Sequence[Traffic]) -> None:
        container, section = self._container, self._section
        literals = {item["name"]: item.get("value", "") for item in container.spec.get("env") or ()}
        self._context.secrets |= secret_values(literals)
        # The kubelet stops a sidecar when the Pod ends, so its exit code says nothing.
        if container.has_finished or (container.role == "sidecar" and has_ended(self._pod)):
            return
        if container.role == "ephemeral container":
            # It cannot be removed or restarted, and the Pod works without it.
            section.findings += [replace(item, severity=Severity.NOTE) for item in self._debugger()]
        elif container.cannot_start:
            section.findings.append(self._rules.waiting(self._context.engine(DEFAULT_NODE)))
        elif container.waiting_reason not in STARTING_REASONS:
            log = self._read_log()
            section.findings += self._on_node(log or "")
            section.findings += self._state(log, traffic)

    def _debugger(self) -> Iterator[Finding]:
        if self._container.cannot_start:
            yield self._rules.waiting(self._context.engine(DEFAULT_NODE))
        elif self._ended.get("reason") == "StartError":
            yield self._exit("", is_explained=False)

    def _read_log(self) -> str | None:
        path = f"/api/v1/namespaces/{namespace_of(self._pod)}/pods/{name_of(self._pod)}/log"
        query = f"container={self._container.name}&tailLines={LINES_READ}&limitBytes={1 << 20}"
        if self._is_previous:
            query += "&previous=true"
        target = self._context.facts.cluster_target
        assert target is not None
        try:
            with target.client.stream(f"{path}?{query}") as response:
                log = response.read().decode(errors="replace")
        except LabkitError as error:
            self._section.unexamined.append(f"the log of {self._title}: {quoted(error.message)}")
            return None
        self._section.aspects.append("log")
        return log

    def _output(self, log: str) -> str:
        """Return what the rules search: the end of the log, after the runtime's own message."""
        lines = last_lines(log, RULE_LINES)
        return f"{self._ended.get('message', '')}\n{lines}" if self._ended else lines

    def _on_node(self, log: str) -> Iterator[Finding]:
        """Yield what only the lab's nodes show."""
        context, section, spec = self._context, self._section, self._container.spec
        if container := self._cluster.started(self._pod).get(spec["name"]):
            yield from self._contents(container, self._output(log), log)
            describe = describe_command(self._pod)
            yield from throttling(context, container, self._title, describe, section)
            yield from exhaustion(context, container, self._title)
        elif self._container.is_running and "cpu" in spec.get("resources", {}).get("limits", {}):
            section.unexamined.append("whether the Pods are throttled at their CPU limits")

    def _state(self, log: str | None, traffic: Sequence[Traffic]) -> list[Finding]:
        """Return the most telling fact about the container's run, and the log that goes with it."""
        container, text = self._container, log or ""
        is_explained = any(finding.is_fault for finding in self._section.findings)
        if stop := self._kill_or_probe():
            return [stop, *quoted_log(self._title, text, self._logs, self._subject)]
        if self._ended:
            return [self._exit(log, is_explained=is_explained)]
        if kill := self._earlier_kill():
            return [replace(kill, severity=Severity.NOTE)]
        if container.role == "init container":
            sentence = f"{self._title} still runs, and the others start only when it has finished"
            output = log_excerpt(text)
            return [self._subject.note(KubeKind.INIT_RUNS, sentence, self._logs, output=output)]
        if container.is_ready and not is_explained:
            title, lines = self._section.title, self._output(text)
            return list(
                logged_error(self._context, title, lines, self._logs, traffic, self._subject)
            )
        return []

    def _kill_or_probe(self) -> Finding | None:
        if self._ended and (kill := self._rules.kill(self._ended)):
            return kill
        failures = probe_failures(self._cluster, self._pod, self._container)
        if failures and (failures[0].is_stopping or not self._ended):
            return self._rules.failing_probe(failures[0])
        return None

    def _earlier_kill(self) -> Finding | None:
        earlier = self._container.last_termination
        is_recent = time.time() - seconds_of(earlier.get("finishedAt")) < _RECENT_S
        return self._rules.kill(earlier) if is_recent else None

    def _exit(self, log: str | None, *, is_explained: bool) -> Finding:
        container, spec = self._container, self._container.spec
        started = self._cluster.started(self._pod).get(container.name)
        process = Process(
            [*spec.get("command", ()), *spec.get("args", ())],
            self._output(log or ""),
            "a container’s `command` or `args`",
            workdir=started.config.get("WorkingDir", "") if started else spec.get("workingDir", ""),
            find_file=partial(self._context.engine(DEFAULT_NODE).find_file, spec["image"]),
            offline_managers=self._context.facts.offline_managers,
        )
        finding = self._rules.exit(self._ended, log, process, is_explained=is_explained)
        if container.is_running and container.is_ready and container.restarts < _RESTARTS_OF_A_LOOP:
            finding = replace(finding, severity=Severity.UNSETTLED)
        if output := log_excerpt(log or ""):
            return finding.with_evidence(command=self._logs, output=output)
        return finding

    def _contents(self, container: Container, log: str, long_log: str) -> Iterator[Finding]:
        context, pod, spec = self._context, self._pod, self._container.spec
        image, describe = spec["image"], describe_command(pod)
        context.secrets |= secret_values(container.variables)
        if "@" not in image:
            yield from rebuilt_image(context, container, self._title, "`kubectl set image`")
        built = context.engine(container.node).get(f"/images/{container.details['Image']}/json")
        yield from service_link_findings(self._cluster, pod, spec, container, built or {}, log)
        errors = path_errors(log, container.config.get("WorkingDir") or "")
        files = context.facts.files(container, paths_to_read(container, errors))
        filesystem = pod_filesystem(pod, spec, container, files)
        yield from file_findings(
            context, filesystem, errors, is_failing=not self._container.is_ready
        )
        yield from unused_claim(pod, filesystem)
        yield from log_notes(context, filesystem, long_log, self._logs)
        if not context.is_detailed:
            return
        for mount in filesystem.files.mounts:
            if mount.source.startswith("emptyDir ") and self._container.role == "container":
                text = f"the files in {mount} last only as long as this Pod"
                yield self._subject.note(KubeKind.TEMPORARY_VOLUME, text, describe)
        if "/" not in image and context.engine(DEFAULT_NODE).get("/build/record", tag=image):
            yield self._subject.note(
                KubeKind.LOCAL_IMAGE,
                f"{image} was built here, and the lab lends it to its nodes. On another cluster, "
                "push it to a registry, or load it into the nodes",
                describe,
            )
