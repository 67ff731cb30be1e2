"""Why a Pod's container waits, has ended or fails a probe, from its status, events and log."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from shlex import join

from labkit.base.kubeapi.pod_containers import PodContainer, serving_specs
from labkit.base.kubeapi.pods import grace_s as grace_period_s
from labkit.base.kubeapi.pods import is_terminating
from labkit.base.types import Json
from labkit.client.diagnosis.endings import describe_code
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Finding, Severity, quoted
from labkit.client.diagnosis.hops import check_listener
from labkit.client.diagnosis.kube_facts import (
    Cluster,
    address_of,
    describe_command,
    event_time_s,
    name_of,
    subject_of,
)
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.kube_health import ProbeFailure, is_refusal, may_be_starting
from labkit.client.diagnosis.kube_messages import explain_millibytes
from labkit.client.diagnosis.logs import log_excerpt
from labkit.client.diagnosis.model import Destination, Diagnosis, listed
from labkit.client.diagnosis.processes import Process, explain_failure

_TIMED_OUT = re.compile(r"deadline exceeded|timed out|i/o timeout|timeout: ")
_STOPPED = (0, 137, 143)


@dataclass(frozen=True)
class ContainerRules:
    """The rules about one container. Each returns a fault, or None if it does not apply."""

    cluster: Cluster
    pod: Json
    container: PodContainer

    @property
    def title(self) -> str:
        return f"the {self.container.role} {self.container.name} of {name_of(self.pod)}"

    def _fault(self, kind: KubeKind, text: str) -> Finding:
        return subject_of(self.pod).fault(kind, text, describe_command(self.pod))

    def waiting(self, engine: EngineEvidence) -> Finding:
        """Return why the kubelet cannot create the container. `engine` is the user's own."""
        reason, message = self.container.waiting_reason, self.container.waiting.get("message", "")
        lead = f"{self.title} cannot start ({reason})"
        if "Image" in reason:
            image = self.container.spec["image"]
            for event in self.cluster.events_of(self.pod):
                if event["message"].startswith(f'Failed to pull image "{image}"'):
                    message = event["message"]
            text = f"{lead}: {quoted(message)}. {self._image_remedy(engine)}"
            return self._fault(KubeKind.PULL_FAILED, text)
        text = f"{lead}: {quoted(message)}"
        if key := re.search(r"find key \S+ in (\w+) (\S+)", message):
            obj = self.cluster.view.value(f"{key[1].lower()}s/{key[2]}")
            text += f"; its keys are {listed(obj.get('data') or ())}" if obj else ""
        elif "runAsNonRoot" in message:
            text += ": `runAsNonRoot` needs a numeric user other than 0: set `runAsUser`"
        return self._fault(KubeKind.CANNOT_CREATE, text)

    def _image_remedy(self, engine: EngineEvidence) -> str:
        image, policy = self.container.spec["image"], self.container.spec.get("imagePullPolicy")
        if engine.has_image(image) and not self.cluster.is_lab:
            return "Your engine has that image: push it, or load it into the cluster’s nodes"
        if engine.has_image(image):
            text = f"Your engine has that image, and the imagePullPolicy is {policy}"
            if policy == "Always":
                text += ". An image that you built needs a tag other than latest, or IfNotPresent"
            return text
        remedy, repository = (
            "`kubectl set image` corrects a name or tag",
            re.sub(r":[^/]*$", "", image),
        )
        tags = [tag for tag in engine.tags if tag.startswith(f"{repository}:")]
        return f"Your engine has {listed(tags)}; {remedy}" if tags else remedy

    # -- endings ---------------------------------------------------------------------------------

    def kill(self, ended: Json) -> Finding | None:
        """Return why the kernel or the kubelet has ended a run, which its log cannot show."""
        limit = _memory_limit(self.container.spec)
        if advice := explain_millibytes(limit):
            text = f"the memory limit of {self.title} is {limit}; {advice}"
        elif ended.get("reason") == "OOMKilled":
            text = f"{self.title} {self._memory_cause()}, and was killed (OOMKilled)"
        else:
            text = self._kubelet_kill(ended)
        return self._fault(KubeKind.KILLED, text) if text else None

    def _memory_cause(self) -> str:
        for owner, whose in ((self.container.spec, ""), (self.pod["spec"], "the Pod’s ")):
            if limit := _memory_limit(owner):
                return f"exceeded {whose}`resources.limits.memory` ({limit})"
        return "was running when the lab or the machine ran out of memory"

    def _kubelet_kill(self, ended: Json) -> str:
        messages, verb = "", "has probably killed"
        events = self.cluster.events_of(self.pod, self.container.name)
        for event in sorted(events, key=event_time_s):
            is_current = (event.get("lastTimestamp") or "") >= (ended.get("startedAt") or "")
            # The kubelet throttles repeated events, so the last kill may have none of its own.
            if is_current or ended["exitCode"] in _STOPPED:
                messages += f"{event['message']}\n"
            if is_current and event.get("reason") in ("Killing", "FailedPostStartHook"):
                verb = "has killed"
        lead = f"the kubelet {verb} {self.title} because"
        if probes := re.findall(r"failed (liveness|startup) probe", messages):
            failures = re.findall(rf"(?i){probes[-1]} probe failed: *(\S.*)", messages)
            detail = f" with {quoted(failures[-1])}" if failures else ""
            facts = self._probe_facts(probes[-1], detail, has_passed=False)
            return f"{lead} its {probes[-1]} probe failed{detail}{facts}"
        return f"{lead} its postStart hook failed" if "FailedPostStartHook" in messages else ""

    def exit(
        self, ended: Json, log: str | None, process: Process, *, is_explained: bool
    ) -> Finding:
        """Return how a run has ended by itself, and why, unless another finding says so.

        `log` is None if it cannot be read, and `process` is that run.
        """
        text = f"{self.title} exited with {describe_code(ended['exitCode'])}"
        cause = explain_failure(process) if ended["exitCode"] else None
        if ended.get("reason") == "StartError":
            kind = KubeKind.START_FAILED
            text = f"{self.title} could not start, so it has no log: "
            text += quoted(ended.get("message", ""))
        elif not ended["exitCode"]:
            return self._fault(KubeKind.COMMAND_ENDS, f"{text}: {self._why_it_must_run()}")
        elif log is not None and not log.strip():
            command = f"`{join(process.argv)[:200]}`" if process.argv else "its image’s"
            kind = KubeKind.EXITED_SILENTLY
            text += f" and printed nothing; its command was {command}"
        elif self._shares_taken_port(log or ""):
            text += ": the containers of a Pod share their ports, so another may hold that one"
            return self._fault(KubeKind.PROGRAM_FAILED, text)
        else:
            kind = KubeKind.PROGRAM_FAILED if cause else KubeKind.EXITED
        return self._fault(kind, f"{text}: {cause}" if cause and not is_explained else text)

    def _shares_taken_port(self, log: str) -> bool:
        has_neighbour = len(serving_specs(self.pod["spec"])) > 1
        return has_neighbour and bool(re.search(r"(?i)address (already )?in use", log))

    def _why_it_must_run(self) -> str:
        # A server that a failed probe stops may also exit with 0.
        has_probe = not {"livenessProbe", "startupProbe"}.isdisjoint(self.container.spec)
        if has_probe or is_terminating(self.pod):
            return "this Pod restarts a command that ends"
        alternative = "use a Job or `--restart Never`"
        if self.container.role == "sidecar":
            alternative = "remove its `restartPolicy` to make it an init container"
        return (
            f"the command of {self.container.name} ends without an error, and the Pod restarts it: "
            f"give it one that keeps running, or {alternative}"
        )

    # -- probes ----------------------------------------------------------------------------------

    def failing_probe(self, failure: ProbeFailure) -> Finding:
        """Return what follows from a probe's latest result, and the settings behind it."""
        lead, _, printed = failure.message.partition(": ")
        output = log_excerpt(printed) if "\n" in printed.strip() else ()
        text = self._probe_effect(failure, quoted(lead if output else failure.message))
        text += self._probe_facts(failure.kind, failure.message, has_passed=failure.has_passed)
        finding = self._fault(KubeKind.PROBE_FAILS, text).with_evidence(output=output)
        # A program that listens, but elsewhere, has finished starting.
        if may_be_starting(failure, self.container) and not self._is_misdirected(failure.kind):
            return replace(finding, severity=Severity.UNSETTLED)
        return finding

    def _probe_effect(self, failure: ProbeFailure, result: str) -> str:
        kind, probe = failure.kind, self.container.spec[f"{failure.kind}Probe"]
        if failure.is_stopping:
            grace_s = probe.get("terminationGracePeriodSeconds", grace_period_s(self.pod))
            return (
                f"the kubelet is stopping {self.title}, which has up to {grace_s} s to end "
                f"(terminationGracePeriodSeconds), because of its {kind} probe: {result}"
            )
        if kind != "liveness" and not self.container.is_ready:
            return f"{self.title} is not ready: {result}"
        if "probe errored" in failure.message:
            effect = "restarts nothing" if kind == "liveness" else "leaves it ready"
            error = quoted(failure.message.partition(": ")[2])
            return f"the {kind} probe of {self.title} could not run, which {effect}: {error}"
        effect = "stop it" if kind == "liveness" else "make it unready"
        return (
            f"the {kind} probe of {self.title} fails, and {probe['failureThreshold']} "
            f"failures in a row (failureThreshold) {effect}: {result}"
        )

    def _probe_facts(self, kind: str, message: str, *, has_passed: bool) -> str:
        """Return what a probe asks for, and the setting that has led to its message."""
        probe = self.container.spec.get(f"{kind}Probe")
        if not probe:
            return ""
        if command := probe.get("exec", {}).get("command"):
            text = f". The probe runs {quoted(' '.join(command))}"
        else:
            check = _network_check(probe)
            text = (
                f". The probe asks for {check.get('path', 'a connection')} at port {check['port']}"
            )
        may_be_early = kind != "readiness" and not (has_passed or self._is_misdirected(kind))
        if _TIMED_OUT.search(message):
            text += f", and waits {probe['timeoutSeconds']} s for the result (timeoutSeconds)"
        elif may_be_early and not is_refusal(message):
            delay_s, period_s = probe.get("initialDelaySeconds", 0), probe["periodSeconds"]
            limit_s = (delay_s // period_s + probe["failureThreshold"]) * period_s
            text += (
                f", and allows the program about {limit_s} s to start (initialDelaySeconds, and "
                "failureThreshold times periodSeconds)"
            )
        elif "statuscode" in message:
            text += ", and needs a status from 200 to 399"
        listener_fault = self._listener_fault(kind)
        return f"{text}; {listener_fault}" if listener_fault else text

    def _is_misdirected(self, kind: str) -> bool:
        """Return whether the program listens, but not where a probe connects."""
        if not self._listener_fault(kind):
            return False
        sockets = self.cluster.server(self.pod).sockets
        return bool(sockets and sockets.listeners)

    def _listener_fault(self, kind: str) -> str:
        """Return why nothing in the running container accepts a probe's connection, or ""."""
        spec, address = self.container.spec, address_of(self.pod)
        port = _network_check(spec[f"{kind}Probe"]).get("port", "")
        numbers = {entry.get("name"): entry["containerPort"] for entry in spec.get("ports") or ()}
        port = numbers.get(port, port)
        if not (address and isinstance(port, int) and self.container.is_running):
            return ""
        path = Diagnosis("the kubelet", Destination(address, port))
        check_listener(path, self.cluster.server(self.pod), [address], path.destination)
        return path.failure.finding if path.failure else ""


def _memory_limit(spec: Json) -> str:
    return str(((spec.get("resources") or {}).get("limits") or {}).get("memory", ""))


def _network_check(probe: Json) -> Json:
    return probe.get("httpGet") or probe.get("tcpSocket") or probe.get("grpc") or {}
