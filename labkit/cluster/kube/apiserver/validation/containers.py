"""Validation of containers: images, ports, environment, mounts, probes and resources."""

from __future__ import annotations

import re
from typing import Any

from labkit.base.kubeapi.quantity import InvalidQuantity, exact
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

PROTOCOLS = ("SCTP", "TCP", "UDP")
_PORT = "must be between 1 and 65535, inclusive"
_SOURCES = ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef")
_HANDLERS = ("exec", "httpGet", "tcpSocket", "grpc")
_FIELD_PATH = re.compile(
    r"metadata\.(name|namespace|uid|(labels|annotations)\['.+'\])"
    r"|spec\.(nodeName|serviceAccountName)|status\.(host|pod)IPs?"
)
_NOT_EPHEMERAL = ("resizePolicy", "restartPolicy", "restartPolicyRules")
_RESTART_RULES_MAX = 20
_STANDARD = frozenset({"cpu", "memory", "ephemeral-storage"})


def check_containers(
    faults: FieldErrors, field: str, spec: Json, taken: set[str], volumes: set[Any] | None = None
) -> None:
    """Validate one list of containers in a pod spec.

    `taken` holds the names already in use, and `volumes` those of the valid volumes.
    """
    if volumes is None:
        volumes = {volume.get("name") for volume in spec.get("volumes") or ()}
    for at, container in faults.each(field, spec):
        name = container.get("name", "")
        if not name:
            at.required("name")
        else:
            at.check_format("name", name, names.dns_label)
            if name in taken:
                at.duplicate("name", name)
            taken.add(name)
        image = container.get("image", "")
        if not image:
            at.required("image")
        elif image != image.strip():
            at.invalid("image", image, "must not have leading or trailing whitespace")
        policies = ("Always", "IfNotPresent", "Never")
        at.one_of("imagePullPolicy", container.get("imagePullPolicy"), policies)
        _check_ports(at, container, bool(spec.get("hostNetwork")))
        _check_environment(at, container)
        _check_mounts(at, container, volumes)
        check_resources(at.at("resources"), container.get("resources") or {})
        is_sidecar = container.get("restartPolicy") == "Always"
        if field != "ephemeralContainers":
            _check_restart_rules(at, container)
            _check_resize_policy(at, container, spec.get("restartPolicy"))
        for name in _NOT_EPHEMERAL if field == "ephemeralContainers" else ():
            if container.get(name):
                at.forbidden(name, "cannot be set for an Ephemeral Container")
        for kind in ("livenessProbe", "readinessProbe", "startupProbe"):
            probe = container.get(kind)
            if probe is None:
                continue
            if field == "initContainers" and not is_sidecar:
                at.forbidden(
                    kind, "may not be set for init containers without restartPolicy=Always"
                )
            else:
                _check_probe(at.at(kind), probe, kind)
        for hook, handler in (container.get("lifecycle") or {}).items():
            _check_handler(at.at("lifecycle", hook), handler)
        _check_security_context(at.at("securityContext"), container.get("securityContext") or {})


def _check_restart_rules(errors: FieldErrors, container: Json) -> None:
    errors.one_of("restartPolicy", container.get("restartPolicy"), ("Always", "Never", "OnFailure"))
    rules = container.get("restartPolicyRules") or ()
    if rules and "restartPolicy" not in container:
        errors.required("restartPolicy", "must specify restartPolicy when restart rules are used")
    if len(rules) > _RESTART_RULES_MAX:
        errors.invalid(
            "restartPolicyRules", len(rules), f"must have at most {_RESTART_RULES_MAX} items"
        )
    for at, rule in errors.each("restartPolicyRules", container):
        at.one_of("action", rule.get("action", ""), ("Restart", "RestartAllContainers"))
        if "exitCodes" in rule:
            at.one_of("exitCodes.operator", rule["exitCodes"].get("operator", ""), ("In", "NotIn"))
        else:
            at.required("exitCodes", "must be specified")


def _check_resize_policy(errors: FieldErrors, container: Json, pod_policy: str | None) -> None:
    at, seen = errors.at("resizePolicy"), set()
    for index, policy in enumerate(container.get("resizePolicy") or ()):
        resource, restart = policy.get("resourceName", ""), policy.get("restartPolicy", "")
        if resource in seen:
            at.at(index).duplicate("", resource)
        seen.add(resource)
        for value, choices in (
            (resource, ("cpu", "memory")),
            (restart, ("NotRequired", "RestartContainer")),
        ):
            if value:
                at.one_of("", value, choices)
            else:
                at.required()
        if pod_policy == "Never" and restart != "NotRequired":
            at.invalid("", restart, "must be 'NotRequired' when pod `restartPolicy` is 'Never'")


def check_port(faults: FieldErrors, name: str, value: Any) -> None:
    """Validate a port number or port name."""
    if isinstance(value, str):
        faults.check_format(name, value, names.port_name)
    elif not isinstance(value, int) or not 1 <= value <= 65535:
        faults.invalid(name, value, _PORT)


def _check_ports(faults: FieldErrors, container: Json, on_host: bool) -> None:
    seen_names = set()
    for at, port in faults.each("ports", container):
        if name := port.get("name"):
            at.check_format("name", name, names.port_name)
            if name in seen_names:
                at.duplicate("name", name)
            seen_names.add(name)
        if not port.get("containerPort"):
            at.required("containerPort")
        else:
            check_port(at, "containerPort", port["containerPort"])
        if port.get("hostPort"):
            check_port(at, "hostPort", port["hostPort"])
            if on_host and port["hostPort"] != port.get("containerPort"):
                why = "must match `containerPort` when `hostNetwork` is true"
                at.invalid("hostPort", port["hostPort"], why)
        at.check_optional_format("hostIP", port.get("hostIP"), names.ip)
        at.one_of("protocol", port.get("protocol"), PROTOCOLS)


def _check_environment(faults: FieldErrors, container: Json) -> None:
    for at, entry in faults.each("env", container):
        at.check_required_format("name", entry.get("name"), names.env_name)
        if entry.get("valueFrom") is not None:
            _check_value_source(at.at("valueFrom"), entry)
    for at, entry in faults.each("envFrom", container):
        sources = [name for name in ("configMapRef", "secretRef") if name in entry]
        if len(sources) != 1:
            why = "may not have more than one field specified at a time"
            if not sources:
                why = "must specify one of: `configMapRef` or `secretRef`"
            faults.invalid("envFrom", "", why)
        for name in sources:
            if not entry[name].get("name"):
                at.required(f"{name}.name")


def _check_value_source(faults: FieldErrors, variable: Json) -> None:
    source = variable["valueFrom"]
    specified = [name for name in _SOURCES if name in source]
    if not specified:
        why = "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`"
        faults.invalid("", "", f"{why}, `secretKeyRef` or `fileKeyRef`")
    elif variable.get("value"):
        faults.invalid("", "", "may not be specified when `value` is not empty")
    elif len(specified) > 1:
        faults.invalid("", "", "may not have more than one field specified at a time")
    for name in ("configMapKeyRef", "secretKeyRef"):
        if name in source:
            faults.check_required_format(f"{name}.key", source[name].get("key"), names.config_key)
    if "fieldRef" in source:
        path = source["fieldRef"].get("fieldPath")
        faults.check_required_format("fieldRef.fieldPath", path, _field_path)


def _field_path(path: str) -> list[str]:
    if _FIELD_PATH.fullmatch(path):
        return []
    return [f"error converting fieldPath: field label not supported: {path}"]


def _check_mounts(faults: FieldErrors, container: Json, volumes: set[Any]) -> None:
    seen_paths = set()
    for at, mount in faults.each("volumeMounts", container):
        name, path = mount.get("name", ""), mount.get("mountPath", "")
        if not name:
            at.required("name")
        if name not in volumes:
            at.not_found("name", name)
        if not path:
            at.required("mountPath")
        elif path in seen_paths:
            at.invalid("mountPath", path, "must be unique")
        seen_paths.add(path)
        sub_path = mount.get("subPath", "")
        if sub_path.startswith("/"):
            at.invalid("subPath", sub_path, "must be a relative path")
        elif ".." in sub_path.split("/"):
            at.invalid("subPath", sub_path, "must not contain '..'")
        if sub_path and mount.get("subPathExpr"):
            reason = "subPathExpr and subPath are mutually exclusive"
            at.invalid("subPathExpr", mount["subPathExpr"], reason)


def check_resources(faults: FieldErrors, resources: Json) -> None:
    """Validate the requests and limits of a container or a pod."""
    limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
    for field, quantities in (("limits", limits), ("requests", requests)):
        for name, quantity in quantities.items():
            if name not in _STANDARD and not name.startswith("hugepages-"):
                check_resource_name(faults.item(field, name), name, "containers")
            try:
                if exact(quantity) < 0:
                    why = "must be greater than or equal to 0"
                    faults.item(field, name).invalid("", quantity, why)
            except InvalidQuantity as error:
                faults.item(field, name).invalid("", quantity, str(error))
                return
    for name, quantity in requests.items():
        limit = limits.get(name)
        if limit is None and "/" in name and "kubernetes.io/" not in name:
            faults.required("limits", "Limit must be set for non overcommitable resources")
        if limit is not None and exact(quantity) > exact(limit):
            why = f"must be less than or equal to {name} limit of {limit}"
            faults.invalid("requests", quantity, why)


def check_resource_name(errors: FieldErrors, name: str, user: str) -> None:
    """Validate a resource name that is not a standard one for `user`: containers or quota."""
    reasons = names.qualified(name)
    if "/" not in name:
        reasons = reasons or ["must be a standard resource type or fully qualified"]
        reasons.append(f"must be a standard resource for {user}")
    for reason in reasons:
        errors.invalid("", name, reason)


def _check_probe(faults: FieldErrors, probe: Json, kind: str) -> None:
    _check_handler(faults, probe)
    for name in ("initialDelaySeconds", "timeoutSeconds", "periodSeconds", "failureThreshold"):
        faults.check_minimum(name, probe.get(name))
    faults.check_minimum("successThreshold", probe.get("successThreshold"))
    if kind != "readinessProbe" and probe.get("successThreshold", 1) != 1:
        faults.invalid("successThreshold", probe["successThreshold"], "must be 1")


def _check_handler(faults: FieldErrors, handler: Json) -> None:
    specified = [name for name in (*_HANDLERS, "sleep") if handler.get(name) is not None]
    if not specified:
        faults.required("", "must specify a handler type")
    for name in specified[1:]:
        faults.forbidden(name, "may not specify more than 1 handler type")
    if "exec" in handler and not handler["exec"].get("command"):
        faults.required("exec.command")
    for name in ("httpGet", "tcpSocket"):
        if name in handler:
            check_port(faults.at(name), "port", handler[name].get("port", 0))
    if "httpGet" in handler:
        schemes = ("HTTP", "HTTPS")
        faults.one_of("httpGet.scheme", handler["httpGet"].get("scheme"), schemes)


def _check_security_context(faults: FieldErrors, context: Json) -> None:
    for name in ("runAsUser", "runAsGroup"):
        value = context.get(name)
        if isinstance(value, int) and not 0 <= value <= 2147483647:
            faults.invalid(name, value, "must be between 0 and 2147483647, inclusive")
    if context.get("allowPrivilegeEscalation") is False and context.get("privileged"):
        why = "cannot set `allowPrivilegeEscalation` to false and `privileged` to true"
        faults.invalid("", dict(context), why)
