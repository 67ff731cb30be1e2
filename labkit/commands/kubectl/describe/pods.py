"""Describers for pods and pod templates."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.types import Json
from labkit.commands.kubectl.describe.containers import show_containers, show_volumes
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import PrefixWriter, format_age, format_timestamp


def controller_name(value: Json) -> str:
    """Return an object's controller, such as `ReplicaSet/web-1`, or "" if it has none."""
    for item in value["metadata"].get("ownerReferences") or ():
        if item.get("controller"):
            return f"{item['kind']}/{item['name']}"
    return ""


def describe_pod(ask: ApiGetter, pod: Json) -> str:
    """Describe a pod as `kubectl describe pod` does."""
    metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
    text = PrefixWriter()
    text.fields(0, [("Name", metadata["name"]), ("Namespace", metadata["namespace"])])
    if spec.get("priority") is not None:
        text.field(0, "Priority", spec["priority"])
        _show_if_set(text, 0, "Priority Class Name", spec.get("priorityClassName"))
    _show_if_set(text, 0, "Runtime Class Name", spec.get("runtimeClassName"))
    _show_if_set(text, 0, "Service Account", spec.get("serviceAccountName"))
    node = spec.get("nodeName")
    text.field(0, "Node", f"{node}/{status.get('hostIP') or ''}" if node else "<none>")
    if status.get("startTime"):
        text.field(0, "Start Time", format_timestamp(status["startTime"]))
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    _show_status(text, metadata, status)
    profile = (spec.get("securityContext") or {}).get("seccompProfile") or {}
    _show_if_set(text, 0, "SeccompProfile", profile.get("type"))
    _show_addresses(text, status)
    _show_if_set(text, 0, "Controlled By", controller_name(pod))
    _show_if_set(text, 0, "NominatedNodeName", status.get("nominatedNodeName"))
    if resources := spec.get("resources"):
        text.line(0, "Resources:")
        for field in sorted(resources.keys() & {"limits", "requests"}):
            text.line(1, f"{field.capitalize()}:")
            text.fields(2, sorted(resources[field].items()))
    _show_containers(text, pod)
    _show_conditions(text, status)
    show_volumes(text, spec.get("volumes") or (), 0)
    _show_if_set(text, 0, "QoS Class", status.get("qosClass"))
    text.labels(0, "Node-Selectors", spec.get("nodeSelector"))
    text.tolerations(0, spec.get("tolerations") or ())
    show_events(text, ask, pod)
    return str(text)


def _show_if_set(text: PrefixWriter, level: int, name: str, value: str | None) -> None:
    if value:
        text.field(level, name, value)


def _show_status(text: PrefixWriter, metadata: Json, status: Json) -> None:
    if metadata.get("deletionTimestamp"):
        text.field(0, "Status", f"Terminating (lasts {format_age(metadata['deletionTimestamp'])})")
        grace = metadata.get("deletionGracePeriodSeconds")
        if grace is not None:
            text.field(0, "Termination Grace Period", f"{grace}s")
    else:
        text.field(0, "Status", status.get("phase") or "")
    _show_if_set(text, 0, "Reason", status.get("reason"))
    _show_if_set(text, 0, "Message", status.get("message"))


def _show_addresses(text: PrefixWriter, status: Json) -> None:
    text.field(0, "IP", status.get("podIP") or "")
    if status.get("podIPs"):
        text.line(0, "IPs:")
        text.fields(1, [("IP", item["ip"]) for item in status["podIPs"]])
    else:
        text.field(0, "IPs", "<none>")


def _show_containers(text: PrefixWriter, pod: Json) -> None:
    spec, status = pod["spec"], pod.get("status") or {}

    def field_of(path: str) -> str:
        """Resolve a downward API path under `metadata`; other paths give ""."""
        value: Any = pod if path.startswith("metadata.") else {}
        for key in path.split("."):
            value = value.get(key) if isinstance(value, Mapping) else None
        return "" if value is None else str(value)

    for title, field, status_field in (
        ("Init Containers", "initContainers", "initContainerStatuses"),
        ("Containers", "containers", "containerStatuses"),
        ("Ephemeral Containers", "ephemeralContainers", "ephemeralContainerStatuses"),
    ):
        if spec.get(field):
            show_containers(text, title, spec[field], status.get(status_field) or (), field_of)


def _show_conditions(text: PrefixWriter, status: Json) -> None:
    if status.get("conditions"):
        text.line(0, "Conditions:")
        text.line(1, "Type\tStatus")
        for item in status["conditions"]:
            text.line(1, f"{item['type']} \t{item['status']} ")


def show_template(text: PrefixWriter, template: Json) -> None:
    """Write the Pod Template section of a workload's description."""
    metadata, spec = template.get("metadata") or {}, template.get("spec") or {}
    text.line(0, "Pod Template:")
    text.labels(1, "Labels", metadata.get("labels"))
    if metadata.get("annotations"):
        text.annotations(metadata["annotations"], "  ")
    _show_if_set(text, 1, "Service Account", spec.get("serviceAccountName"))
    if spec.get("initContainers"):
        show_containers(text, "Init Containers", spec["initContainers"], (), None)
    show_containers(text, "Containers", spec.get("containers") or (), (), None)
    show_volumes(text, spec.get("volumes") or (), 1)
    if spec.get("topologySpreadConstraints"):
        text.line(1, "Topology Spread Constraints:")
        for item in spec["topologySpreadConstraints"]:
            rule = f"{item['whenUnsatisfiable']} when max skew {item['maxSkew']} is exceeded"
            text.line(2, f"{item['topologyKey']}:{rule}")
    _show_if_set(text, 1, "Priority Class Name", spec.get("priorityClassName"))
    text.labels(1, "Node-Selectors", spec.get("nodeSelector"))
    text.tolerations(1, spec.get("tolerations") or ())
