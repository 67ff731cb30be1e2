"""The examination of one Pod."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Sequence
from functools import partial

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.crash_loop import RESTART_REASONS
from labkit.base.kubeapi.pods import grace_s as grace_period_s
from labkit.base.kubeapi.pods import has_ended, is_ready, node_of
from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.findings import (
    Finding,
    Section,
    note,
    quoted,
    secret_values,
)
from labkit.client.diagnosis.hops import check_listener
from labkit.client.diagnosis.kube_connection import walk_from_pod
from labkit.client.diagnosis.kube_facts import (
    CLAIMS,
    Cluster,
    address_of,
    is_system,
    kubectl,
    name_of,
    namespace_of,
    why_unready,
)
from labkit.client.diagnosis.kube_health import (
    ProbeFailure,
    has_just_restarted,
    is_refusal,
    may_be_starting,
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
from labkit.client.diagnosis.model import Destination, Diagnosis, is_local, is_public_name, listed
from labkit.client.diagnosis.mounts import path_errors, paths_to_read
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
from labkit.commands.advice.endings import describe_code
from labkit.commands.advice.evidence import RULE_LINES
from labkit.commands.advice.pod_endings import explain_crash, explain_kill
from labkit.commands.advice.pods import explain_pod
from labkit.commands.advice.processes import Process, explain_failure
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

_TIMED_OUT = re.compile(r"deadline exceeded|timed out|i/o timeout|timeout: ")
_STARTING = ("ContainerCreating", "PodInitializing")


def examine_pod(context: Context, cluster: Cluster, pod: Json, section: Section) -> None:
    """Fill in a Pod's section: what it lacks, what it cannot reach, and each container."""
    namespace, status = namespace_of(pod), pod["status"]
    describe = f"{kubectl(pod)} describe pod {name_of(pod)}"
    section.group = "".join(owner["uid"] for owner in pod["metadata"].get("ownerReferences") or ())
    section.needs += [f"{CLAIMS}/{namespace}/{name}" for name in claim_names_of(pod)]
    section.needs.append(f"nodes/{node_of(pod)}")
    if status.get("phase") == "Succeeded" or (is_system(pod) and is_ready(pod)):
        if not section.group and has_ended(pod):
            text = f"{section.title} is Completed: its command has finished without an error"
            section.findings.append(note(text, describe))
        return
    context.secrets.update(secrets_of(cluster, namespace))
    missing = [] if has_ended(pod) else list(missing_references(cluster, pod))
    section.findings += [finding._replace(is_fault=not is_ready(pod)) for finding in missing]
    node_status = cluster.nodes.status(node_of(pod))
    is_blocked = missing and status.get("phase") == "Pending"
    if not node_of(pod):
        section.findings += unscheduled(cluster, pod)
    elif node_status != "running":
        text = f"{section.title} is on {node_of(pod)}, which is {node_status}"
        section.findings.append(Finding(text, describe))
    elif status.get("message"):
        text = f"{section.title} is {status.get('reason', 'failed')}: {quoted(status['message'])}"
        section.findings.append(Finding(text, describe))
    elif not is_blocked:
        _examine_on_node(context, cluster, pod, section)
        reasons = "FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox"
        is_explained = any(finding.is_fault for finding in section.findings)
        if not (address_of(pod) or is_explained) and (
            warning := last_warning(cluster, pod, *reasons)
        ):
            text = f"{section.title} {why_unready(pod)}: {quoted(warning)}"
            section.findings.append(Finding(text, describe))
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
    for kind in ("initContainer", "container"):
        specs = {spec["name"]: spec for spec in pod["spec"].get(f"{kind}s") or ()}
        for entry in pod["status"].get(f"{kind}Statuses") or ():
            examination = _ContainerExamination(context, cluster, pod, specs[entry["name"]], entry)
            examination.run(section, traffic)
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
    return untried_findings(paths, traffic, attempts, logs)


class _ContainerExamination:
    def __init__(
        self, context: Context, cluster: Cluster, pod: Json, spec: Json, status: Json
    ) -> None:
        self._context, self._cluster, self._spec, self._status = context, cluster, spec, status
        self._is_init = spec not in pod["spec"]["containers"]
        # The advice's rules explain a Pod's first failing container, so they get only this one.
        statuses: Json = {"containerStatuses": [], "initContainerStatuses": []}
        key = "initContainerStatuses" if self._is_init else "containerStatuses"
        self._pod: Json = {**pod, "status": {**pod["status"], **statuses, key: [status]}}
        noun = "init container" if self._is_init else "container"
        self._title = f"the {noun} {spec['name']} of {name_of(pod)}"
        self._describe = f"{kubectl(pod)} describe pod {name_of(pod)}"
        self._logs = f"{kubectl(pod)} logs {name_of(pod)} -c {spec['name']}"

    def _read(self, path: str) -> str:
        target = self._context.facts.cluster_target
        assert target is not None
        with target.client.stream(path) as response:
            return response.read().decode(errors="replace")

    def _read_log(self, section: Section, *, is_previous: bool) -> str:
        path = f"/api/v1/namespaces/{namespace_of(self._pod)}/pods/{name_of(self._pod)}/log"
        query = f"container={self._spec['name']}&tailLines={LINES_READ}&limitBytes={1 << 20}"
        if is_previous:
            query += "&previous=true"
        try:
            log = self._read(f"{path}?{query}")
        except LabkitError as error:
            section.unexamined.append(f"the log of {self._title}: {quoted(error.message)}")
            return ""
        section.aspects.append("log")
        return log

    def run(self, section: Section, traffic: Sequence[Traffic]) -> None:
        context, state = self._context, self._status["state"]
        literals = {item["name"]: item.get("value", "") for item in self._spec.get("env") or ()}
        context.secrets |= secret_values(literals)
        reason = state.get("waiting", {}).get("reason", "")
        ended = state.get("terminated") or self._status.get("lastState", {}).get("terminated")
        if reason and reason not in RESTART_REASONS:
            section.findings += () if reason in _STARTING else self._waiting(state["waiting"])
            return
        must_run = not self._is_init and self._pod["spec"].get("restartPolicy") == "Always"
        is_running = "running" in state
        if ended and not ended["exitCode"] and not (must_run or is_running):
            return
        if is_running and not has_just_restarted(self._status):
            ended = None
        has_recovered = is_running and self._status["ready"] and self._status["restartCount"] < 3
        long_log = self._read_log(section, is_previous=bool(ended) and is_running)
        log = last_lines(long_log, RULE_LINES)
        if ended and is_running:
            self._logs += " --previous"
        if container := self._cluster.started(self._pod).get(self._spec["name"]):
            output = f"{ended.get('message', '')}\n{log}" if ended else log
            section.findings += self._contents(container, output, long_log)
            section.findings += throttling(context, container, self._title, self._describe, section)
            section.findings += exhaustion(context, container, self._title)
        elif is_running and "cpu" in self._spec.get("resources", {}).get("limits", {}):
            section.unexamined.append("whether the Pods are throttled at their CPU limits")
        is_explained = any(finding.is_fault for finding in section.findings)
        failures = probe_failures(self._cluster, self._pod, self._spec, self._status)
        kill = explain_kill(self._pod, self._read)
        if failures and (failures[0].is_stopping or not ended):
            section.findings.append(self._failing_probe(failures[0]))
            section.findings += quoted_log(self._title, long_log, self._logs)
        elif kill:
            is_fault = bool(ended)
            section.findings.append(
                Finding(kill + self._probe_facts(kill), self._describe, is_fault)
            )
            if ended:
                section.findings += quoted_log(self._title, long_log, self._logs)
        elif ended:
            text = self._exit(ended, log, is_explained=is_explained)
            finding = Finding(text, self._logs, not has_recovered, has_recovered)
            section.findings.append(finding._replace(output=log_excerpt(long_log)))
        elif self._is_init and self._spec.get("restartPolicy") != "Always":
            text = f"{self._title} still runs, and the others start only when it has finished"
            section.findings.append(note(text, self._logs)._replace(output=log_excerpt(long_log)))
        elif self._status["ready"] and not is_explained:
            section.findings += logged_error(context, section.title, log, self._logs, traffic)

    def _contents(self, container: Container, log: str, long_log: str) -> Iterator[Finding]:
        context, pod, image = self._context, self._pod, self._spec["image"]
        context.secrets |= secret_values(container.variables)
        if "@" not in image:
            yield from rebuilt_image(context, container, self._title, "`kubectl set image`")
        built = context.engine(container.node).get(f"/images/{container.details['Image']}/json")
        yield from service_link_findings(
            self._cluster, pod, self._spec, container, built or {}, log
        )
        errors = path_errors(log, container.config.get("WorkingDir") or "")
        files = context.facts.files(container, paths_to_read(container, errors))
        filesystem = pod_filesystem(pod, self._spec, container, files)
        yield from file_findings(context, filesystem, errors, is_failing=not self._status["ready"])
        yield from unused_claim(filesystem)
        yield from log_notes(context, filesystem, long_log, self._logs)
        if not context.is_detailed:
            return
        for mount in filesystem.files.mounts:
            if mount.source.startswith("emptyDir ") and not self._is_init:
                yield note(f"the files in {mount} last only as long as this Pod", self._describe)
        if "/" not in image and context.engine(DEFAULT_NODE).get("/build/record", tag=image):
            yield note(
                f"{image} was built here, and the lab lends it to its nodes. On another cluster, "
                "push it to a registry, or load it into the nodes",
                self._describe,
            )

    def _waiting(self, waiting: Json) -> Iterator[Finding]:
        reason, message, image = waiting["reason"], waiting.get("message", ""), self._spec["image"]
        if "Image" in reason:
            for event in self._cluster.events_of(self._pod):
                if event["message"].startswith(f'Failed to pull image "{image}"'):
                    message = event["message"]
        text = f"{self._title} cannot start ({reason}): {quoted(message)}"
        if key := re.search(r"find key \S+ in (\w+) (\S+)", message):
            obj = self._cluster.view.value(f"{key[1].lower()}s/{key[2]}")
            text += f"; its keys are {listed(obj.get('data') or ())}" if obj else ""
        elif "Image" in reason:
            engine, policy = self._context.engine(DEFAULT_NODE), self._spec.get("imagePullPolicy")
            repository = re.sub(r":[^/]*$", "", image)
            if engine.has_image(image) and not self._cluster.is_lab:
                text += ". Your engine has that image: push it, or load it into the cluster’s nodes"
            elif engine.has_image(image):
                text += f". Your engine has that image, and the imagePullPolicy is {policy}"
            elif tags := [tag for tag in engine.tags if tag.startswith(f"{repository}:")]:
                text += f". Your engine has {listed(tags)}"
        elif advice := explain_pod(self._pod):
            text += f": {advice}"
        yield Finding(text, self._describe)

    def _exit(self, ended: Json, log: str, *, is_explained: bool) -> str:
        text = f"{self._title} exited with {describe_code(ended['exitCode'])}"
        if ended.get("reason") == "StartError":
            text = f"{self._title} could not start: {quoted(ended.get('message', ''))}"
        elif not log.strip():
            with contextlib.suppress(LabkitError):  # the log is listed as not examined
                return explain_crash(self._pod, self._read) or text
            return text
        if not ended["exitCode"]:
            return f"{text}: {explain_pod(self._pod) or 'this Pod restarts a command that ends'}"
        container = self._cluster.started(self._pod).get(self._spec["name"])
        process = Process(
            [*self._spec.get("command", ()), *self._spec.get("args", ())],
            f"{ended.get('message', '')}\n{log}",
            "a container’s `command` or `args`",
            workdir=container.config.get("WorkingDir", "") if container else "",
            find_file=partial(self._context.engine(DEFAULT_NODE).find_file, self._spec["image"]),
        )
        cause = None if is_explained else explain_failure(process)
        if re.search(r"(?i)address (already )?in use", log) and self._pod["spec"]["containers"][1:]:
            cause = "the containers of a Pod share their ports, so another may hold that one"
        return f"{text}: {cause}" if cause else text

    def _failing_probe(self, failure: ProbeFailure) -> Finding:
        """Return what follows from a probe's latest result, and the settings behind it."""
        lead, _, printed = failure.message.partition(": ")
        output = log_excerpt(printed) if "\n" in printed.strip() else ()
        result = quoted(lead if output else failure.message)
        probe = self._spec[f"{failure.kind}Probe"]
        if failure.is_stopping:
            grace_s = probe.get("terminationGracePeriodSeconds", grace_period_s(self._pod))
            text = (
                f"the kubelet is stopping {self._title}, which has up to {grace_s} s to end "
                f"(terminationGracePeriodSeconds), because of its {failure.kind} probe: {result}"
            )
        elif failure.kind != "liveness" and not self._status["ready"]:
            text = f"{self._title} is not ready: {result}"
        elif "probe errored" in failure.message:
            effect = "restarts nothing" if failure.kind == "liveness" else "leaves it ready"
            text = f"the {failure.kind} probe of {self._title} could not run, which {effect}: "
            text += quoted(printed)
        else:
            effect = "stop it" if failure.kind == "liveness" else "make it unready"
            text = (
                f"the {failure.kind} probe of {self._title} fails, and {probe['failureThreshold']} "
                f"failures in a row (failureThreshold) {effect}: {result}"
            )
        # A program that listens, but elsewhere, has finished starting.
        is_starting = may_be_starting(failure, self._spec, self._status)
        is_starting = is_starting and not (self._listener_fault(probe) and self._listens())
        text += self._probe_facts(failure.message, has_passed=failure.has_passed)
        return Finding(text, self._describe, not is_starting, is_starting, output=output)

    def _probe_facts(self, message: str, *, has_passed: bool = False) -> str:
        """Return what the probe that a message names asks for, and the setting that has acted."""
        kind = re.search(r"(readiness|liveness|startup) probe", message.lower())
        probe = self._spec.get(f"{kind[1]}Probe") if kind else None
        if not (kind and probe):
            return ""
        if command := probe.get("exec", {}).get("command"):
            text = f". The probe runs {quoted(' '.join(command))}"
        else:
            check = probe.get("httpGet") or probe.get("tcpSocket") or probe["grpc"]
            text = (
                f". The probe asks for {check.get('path', 'a connection')} at port {check['port']}"
            )
        listener_fault = self._listener_fault(probe)
        is_misdirected = listener_fault and self._listens()
        may_be_early = kind[1] != "readiness" and not (has_passed or is_misdirected)
        if _TIMED_OUT.search(message):
            text += f", and waits {probe['timeoutSeconds']} s for the result (timeoutSeconds)"
        elif may_be_early and not is_refusal(message):
            delay_s, period_s = probe.get("initialDelaySeconds", 0), probe["periodSeconds"]
            limit_s = (delay_s // period_s + probe["failureThreshold"]) * period_s
            text += (
                f", and allows the program about {limit_s} s to start (initialDelaySeconds, and "
                "failureThreshold times periodSeconds)"
            )
        return f"{text}; {listener_fault}" if listener_fault else text

    def _listens(self) -> bool:
        sockets = self._cluster.server(self._pod).sockets
        return bool(sockets and sockets.listeners)

    def _listener_fault(self, probe: Json) -> str:
        """Return why nothing in the running container accepts a probe's connection, or ""."""
        check = probe.get("httpGet") or probe.get("tcpSocket") or probe.get("grpc") or {}
        ports = {port.get("name"): port["containerPort"] for port in self._spec.get("ports") or ()}
        port, address = ports.get(check.get("port", ""), check.get("port")), address_of(self._pod)
        if not (address and isinstance(port, int) and "running" in self._status["state"]):
            return ""
        path = Diagnosis("the kubelet", Destination(address, port))
        check_listener(path, self._cluster.server(self._pod), [address], path.destination)
        return path.failure.finding if path.failure else ""
