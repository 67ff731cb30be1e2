# ruff: noqa: E501  (one sentence a row reads best unbroken)
"""Troubleshooting hints printed after a `get` or `describe` that shows a problem.

Each hint is the next step that a user would take with kubectl alone: from STATUS to the events,
from a missing name to the existing ones, from a Service to its pods. kubectl's own output is
unchanged.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from shlex import quote
from typing import Protocol

from labkit.base.kubeapi.conditions import condition
from labkit.base.kubeapi.pods import is_ready, phase
from labkit.base.types import Json
from labkit.client.diagnosis.practice import is_diagnosis_withheld
from labkit.client.kube import KubeClient
from labkit.commands.advice import RuleGuard
from labkit.commands.advice.pod_endings import explain_crash, explain_kill
from labkit.commands.surface import Surface


class Call(Protocol):
    """What the hints need of a kubectl command."""

    @property
    def client(self) -> KubeClient: ...

    @property
    def surface(self) -> Surface: ...


class Kind(Protocol):
    """The names of a kind of object."""

    @property
    def plural(self) -> str: ...

    @property
    def full(self) -> str: ...


_PULL_HINT = (
    "the node cannot pull this image, and the pod's events say why. `kubectl set image` corrects "
    "a name or tag. An image that you built needs a tag other than latest, and outside the lab "
    "also a registry"
)
_RESTARTED_MAX = 3
_GRACE_S = 10.0
"""The time for which a new object may be unready, or a deleted one remain, without a hint."""

_EVENTS_HINT = "`kubectl describe {kind} {name}`: the events at the end give the reason"
_LOGS_HINT = "`kubectl logs {name}`: the program's output before it exited"
_CRASHED = r"(Init:)?(CrashLoopBackOff|Error|StartError|RunContainerError)|Init:ExitCode:\d+"
_STATUS_HINTS: tuple[tuple[str, str], ...] = (
    (_CRASHED, _LOGS_HINT),
    (r"(Init:)?OOMKilled", "`kubectl describe pod {name}`: see Last State and Limits"),
    (r"Evicted|ContainerStatusUnknown|(Init:)?\S*(BackOff|Error|ErrImage\w+|InvalidImageName)", _EVENTS_HINT),
)  # fmt: skip

_NOTHING_LISTENS = (
    "nothing is listening on port {0} in the pod: `kubectl exec {name} -- netstat -tln` lists "
    "the open ports"
)
# Hints for messages in events, conditions and errors. {0} and {1} are the pattern's groups; {name}
# is the object's name.
_MESSAGE_HINTS: tuple[tuple[str, str], ...] = (
    (r'secret "([^"]+)" not found', ("`kubectl get secrets`: {0} does not exist, or has a "
    "different name")),
    (r'configmap "([^"]+)" not found', ("`kubectl get configmaps`: {0} does not exist, or has a "
    "different name")),
    ((r"couldn't find key (\S+) in (?i:(secret|configmap)) "
    r"[^/\s]+/(\S+)"), ("`kubectl describe {1} {2}` lists its keys; {0} is "
    "not one of them")),
    (r"pull(?:ing)? image|ErrImage|ImagePullBackOff", _PULL_HINT),
    (r"probe failed: (?:Get|dial tcp).*:(\d+)\b.*connection refused", _NOTHING_LISTENS),
    ((r"probe failed: HTTP probe failed with "
    r"statuscode: (\d+)"), "the program responds with status {0}, and a probe needs 200 to 399: check its path"),
    (r"probe errored", "the probe cannot run, so it neither passes nor fails: check that the image has its program, or that `ports` has its port’s name"),
    (r"probe failed", "the program does not respond as the probe expects: try the probe yourself with `kubectl exec {name} -- …`"),
    (r'persistentvolumeclaim "([^"]+)" not found', ("`kubectl get pvc`: {0} does not "
    "exist, or has a "
    "different name")),
    (r"unbound immediate PersistentVolumeClaims", ("`kubectl describe pvc`: the claim is not "
    "bound yet; its "
    "events show why")),
    (r'storageclass\S* "([^"]+)" not found', "`kubectl get storageclass`: {0} does not exist"),
    (r"exceeded quota: ([^\s,]+)", ("`kubectl describe quota {0}`: compare the limits with the "
    "current usage")),
    (r"(?:minimum|maximum) \S+ usage per \w+ is", ("`kubectl describe limitrange`: the minimum and "
    "maximum for "
    "each container")),
    (r"Insufficient (?:cpu|memory)", ("`kubectl describe nodes`: Allocated resources counts the "
    "pods' requests, "
    "not their usage")),
    (r"were unschedulable", ("check `kubectl get nodes`; `kubectl uncordon` "
    "makes a cordoned "
    "node schedulable")),
    (r"had untolerated taint", "`kubectl describe nodes` lists each node’s taints: the Pod needs a toleration for them, or a node without them"),
    (r"didn't match Pod's node affinity/selector", ("`kubectl get nodes --show-labels`: no "
    "node has the "
    "labels that the "
    "pod requires")),
    (r"must be logged in to the server", ("this user’s certificate or token has expired or "
    "belongs to another "
    "cluster: `kubectl "
    "config view --minify` shows the user; `%lab kube start` renews the lab owner’s certificate")),
    (r"database space exceeded", ("the disk is full: `%host df -h` shows the free space, "
    "and `%docker "
    "system prune` "
    "removes unused data")),
    (r"violate the pod's disruption budget", ("`kubectl get pdb`: ALLOWED DISRUPTIONS is "
    "the number of "
    "pods that may "
    "be evicted now")),
    ((r'service "\S+?/([^"]+)" does not exist|<error: services? '
    r'"([^"]+)" not found>'), "`kubectl get services`: {0} does not exist"),
)  # fmt: skip


def hint_for_message(text: str, name: str = "") -> str | None:
    """Return the hint for a message from the cluster, or None if it needs none."""
    for pattern, advice in _MESSAGE_HINTS:
        if match := re.search(pattern, text):
            return _format_hint(advice, *(group for group in match.groups() if group), name=name)
    return None


def deletion_blocker(plural: str, value: Json) -> str | None:
    """Return a hint on what blocks an object's deletion, or None if nothing does."""
    if is_diagnosis_withheld():
        return None
    metadata = value["metadata"]
    name, finalizers = metadata["name"], metadata.get("finalizers") or ()
    if plural == "namespaces":
        if condition(value.get("status"), "NamespaceFinalizersRemaining"):
            return _format_hint(
                "`kubectl describe namespace {name}`: objects in it still have finalizers",
                name=name,
            )
        return None
    if "kubernetes.io/pvc-protection" in finalizers:
        return _format_hint(
            "`kubectl describe pvc {name}`: Used By shows the pod that still uses the claim",
            name=name,
        )
    if not finalizers:
        return None
    return _format_hint(
        "the deletion is waiting for the finalizers {0} to be removed: `kubectl get {1} "
        "{name} -o yaml`",
        ", ".join(finalizers), plural, name=name,
    )  # fmt: skip


def _format_hint(advice: str, *groups: str, **names: str) -> str:
    """Fill in a hint's placeholders, shell-quoting the values inside backquoted commands."""
    parts = advice.split("`")
    for index, part in enumerate(parts):
        escape = quote if index % 2 else str
        values = {key: escape(text) for key, text in names.items()}
        # A matched kind is lowercase in a command: `describe secret`.
        arguments = [
            escape(text.lower() if text in ("Secret", "ConfigMap") else text) for text in groups
        ]
        parts[index] = part.format(*arguments, **values)
    return "`".join(parts)


# -- after `get` ---------------------------------------------------------------------------------


def hint_for_rows(
    plural: str, rows: Sequence[tuple[Json, Json]], now: datetime
) -> tuple[str, str] | None:
    """Return the hint for a listing and the namespace that it applies to, or None.

    Each row is a pair of its cells by column name and its object's metadata.
    """
    for cells, metadata in rows:
        name = metadata.get("name", "")
        deleted_at = metadata.get("deletionTimestamp")
        if deleted_at:
            is_overdue = (now - datetime.fromisoformat(deleted_at)).total_seconds() > _GRACE_S
            if is_overdue and metadata.get("finalizers"):
                path = "-o jsonpath={.metadata.finalizers}"
                hint = (
                    f"`kubectl get {plural} {name} {path}`: the deletion waits until the "
                    "controllers responsible for these finalizers remove them"
                )
                return hint, metadata.get("namespace", "")
            continue
        created_at = datetime.fromisoformat(metadata["creationTimestamp"])
        is_new = (now - created_at).total_seconds() < _GRACE_S
        if advice := _row_hint(plural, cells, young=is_new):
            hint = _format_hint(advice, name=name, kind=_SINGULAR.get(plural, plural))
            return hint, metadata.get("namespace", "")
    return None


_SINGULAR = {"pods": "pod", "persistentvolumeclaims": "pvc", "nodes": "node"}


def _row_hint(plural: str, cells: Json, *, young: bool) -> str | None:
    state = str(cells.get("Status", ""))
    if plural == "pods":
        for pattern, advice in _STATUS_HINTS:
            if re.fullmatch(pattern, state):
                return advice
        if not young and (
            state == "Pending" or (state == "Running" and _is_under_replicated(cells))
        ):
            return _EVENTS_HINT
    elif young:
        return None
    elif plural == "endpoints" and cells.get("Endpoints") in ("<none>", ""):
        return "`kubectl describe service {name}`: the Service has no endpoints"
    elif plural == "endpointslices" and cells.get("Endpoints") == "<unset>":
        return "no endpoints: compare the Service's selector with `kubectl get pods --show-labels`"
    elif (plural, state) in (("persistentvolumeclaims", "Pending"), ("nodes", "NotReady")):
        return _EVENTS_HINT
    elif plural == "namespaces" and state == "Terminating":
        return "`kubectl describe namespace {name}`: shows the remaining objects"
    elif plural in ("deployments", "replicasets", "statefulsets") and _is_under_replicated(cells):
        return (
            "check `kubectl get pods`; if a pod is missing entirely, `kubectl describe replicasets`"
        )
    return None


def _is_under_replicated(cells: Json) -> bool:
    ready, _, desired = str(cells.get("Ready", "")).partition("/")
    if not desired:
        desired = str(cells.get("Desired", ""))
    return ready.isdigit() and desired.isdigit() and int(ready) < int(desired)


def hint_after_get(call: Call, kind: Kind, table: Json) -> bool:
    """Print a hint after a listing if a person reads it, and return whether one was printed."""
    if not call.surface.is_read or is_diagnosis_withheld():
        return False
    titles = [column["name"] for column in table["columnDefinitions"]]
    rows = [
        (dict(zip(titles, row["cells"], strict=False)), row["object"]["metadata"])
        for row in table["rows"]
        if (row.get("object") or {}).get("metadata")
    ]
    restarted = []
    for cells, metadata in rows:
        is_pod = kind.full == "pods" and "deletionTimestamp" not in metadata
        if result := hint_for_rows(kind.plural, [(cells, metadata)], datetime.now(UTC)):
            hint, namespace = result
            ending = _ending_hint(call, metadata) if is_pod else None
            return _print_hint(call, ending or hint, namespace)
        if is_pod and "ago" in str(cells.get("Restarts")):
            restarted.append(metadata)
    return any(
        _print_hint(call, _ending_hint(call, metadata), metadata["namespace"])
        for metadata in restarted[:_RESTARTED_MAX]
    )


def _ending_hint(call: Call, metadata: Json) -> str | None:
    """Return why a container of a pod has ended, or None."""

    def read(path: str) -> str:
        with call.client.stream(path) as response:
            return response.read().decode(errors="replace")

    with RuleGuard():
        pod = call.client.get(f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}")
        return explain_kill(pod, read) or explain_crash(pod, read)
    return None


# -- after `describe` ----------------------------------------------------------------------------


def hint_after_describe(call: Call, kind: Kind, value: Json, text: str) -> bool:
    """Print a hint about a described object with a problem; return whether one was printed."""
    if not call.surface.is_read or is_diagnosis_withheld():
        return False
    namespace = value["metadata"].get("namespace", "")
    if kind.full == "services":
        return _print_hint(call, _service_hint(call, value), namespace)
    if kind.full == "ingresses.networking.k8s.io" and (
        hint := _expired_certificate_hint(call, value)
    ):
        return _print_hint(call, hint, namespace)
    if kind.full == "pods" and (hint := _ending_hint(call, value["metadata"])):
        return _print_hint(call, hint, namespace)
    if kind.full == "pods" and _is_healthy(value):
        return False  # its earlier warnings no longer apply
    lines = text.splitlines()
    warnings = [line for line in lines if line.split()[:1] == ["Warning"] or "<error:" in line]
    hints = (hint_for_message(line, value["metadata"]["name"]) for line in reversed(warnings))
    return _print_hint(call, next(filter(None, hints), None), namespace)


def _is_healthy(pod: Json) -> bool:
    return is_ready(pod) or phase(pod) == "Succeeded"


def _service_hint(call: Call, service: Json) -> str | None:
    """Return a hint if a Service's selector, pods, ports or a NetworkPolicy can block traffic."""
    spec, namespace = service["spec"], service["metadata"]["namespace"]
    selector = spec.get("selector")
    if not selector:
        return None
    labels = ",".join(f"{name}={value}" for name, value in sorted(selector.items()))
    pods = call.client.get(f"/api/v1/namespaces/{namespace}/pods", labelSelector=labels)["items"]
    if not any(map(_is_healthy, pods)):
        return _no_endpoints_hint(call, service)
    ports = [
        port
        for pod in pods
        for container in pod["spec"]["containers"]
        for port in container.get("ports") or ()
    ]
    for port in spec.get("ports") or ():
        target = port.get("targetPort", port["port"])
        declared = {
            container_port.get("name")
            if isinstance(target, str)
            else container_port["containerPort"]
            for container_port in ports
        }
        if declared and target not in declared:
            port_list = " and ".join(
                sorted(str(container_port) for container_port in declared if container_port)
            )
            return (
                f"the Service targets port {target}, but its pods declare {port_list or 'none'}: "
                "compare TargetPort "
                f"with `kubectl describe pods -l {quote(labels)}`"
            )
    path = f"/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies"
    for policy in call.client.get(path)["items"]:
        if "Ingress" in policy["spec"].get("policyTypes", ()) and _selects(policy, pods[0]):
            name = quote(policy["metadata"]["name"])
            return (
                f"`kubectl describe networkpolicy {name}`: this policy restricts traffic "
                "to these pods"
            )
    return None


def _no_endpoints_hint(call: Call, service: Json) -> str:
    from labkit.client.diagnosis.kube_facts import (
        cluster_of,
        kubectl,
        namespace_of,
        why_no_endpoints,
    )

    pods = call.client.get(f"/api/v1/namespaces/{namespace_of(service)}/pods")["items"]
    finding, command = why_no_endpoints(cluster_of(pods), service, None)
    return f"`kubectl{command.removeprefix(kubectl(service))}`: {finding}"


def _selects(policy: Json, pod: Json) -> bool:
    selector = policy["spec"].get("podSelector") or {}
    labels = pod["metadata"].get("labels") or {}
    match_labels = selector.get("matchLabels") or {}
    return match_labels.items() <= labels.items() and not selector.get("matchExpressions")


def _expired_certificate_hint(call: Call, ingress: Json) -> str | None:
    """Return a hint if one of an Ingress's TLS certificates has expired."""
    namespace = ingress["metadata"]["namespace"]
    names = {tls["secretName"] for tls in ingress["spec"].get("tls") or () if tls.get("secretName")}
    for name in sorted(names):
        for expires_at in _certificate_expiry(
            call, f"/api/v1/namespaces/{namespace}/secrets/{name}"
        ):
            if expires_at < datetime.now(UTC):
                return (
                    f"the certificate in the secret {name} expired on {expires_at:%Y-%m-%d}: "
                    "`kubectl create secret tls` stores a new one"
                )
    return None


def _certificate_expiry(call: Call, path: str) -> Iterator[datetime]:
    """Yield the expiry time of the certificate in a Secret, if it can be read."""
    from base64 import b64decode

    from cryptography.x509 import load_pem_x509_certificate

    from labkit.base.errors import CommandError

    try:
        text = b64decode(call.client.get(path)["data"]["tls.crt"])
        yield load_pem_x509_certificate(text).not_valid_after_utc
    except (CommandError, KeyError, TypeError, ValueError):
        return


def _print_hint(call: Call, text: str | None, namespace: str = "") -> bool:
    """Print a hint, adding `%` in a notebook and `-n` for another namespace to its commands."""
    if text is None:
        return False
    prefix = "%kubectl " if call.surface.program.startswith("%") else "kubectl "
    if namespace and namespace != call.client.context.namespace:
        prefix += f"-n {namespace} "
    call.surface.hint(text.replace("`kubectl ", f"`{prefix}"))
    return True
