"""The container and volume sections of a pod's or pod template's description."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, TypeAlias

from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.commands.kubectl.describe.writer import PrefixWriter, format_bool, format_timestamp

FieldOf: TypeAlias = Callable[[str], str]
_FIELD_LEVEL = 2


def show_containers(
    text: PrefixWriter,
    title: str,
    containers: Sequence[Json],
    statuses: Sequence[Json],
    field_of: FieldOf | None,
) -> None:
    """Write a section that describes containers.

    `field_of` resolves a downward API field path of a pod. For a template it is None and `statuses`
    is empty.
    """
    level, name_blanks = (0, "  ") if field_of is not None else (1, " ")
    text.line(level, f"{title}:" if containers else f"{title}: <none>")
    by_name = {item["name"]: item for item in statuses}
    for container in containers:
        text.line(level, f"{name_blanks}{container['name']}:")
        status = by_name.get(container["name"])
        _basics(text, container, status)
        if status is not None:
            _states(text, status)
        for key in ("limits", "requests"):
            amounts = (container.get("resources") or {}).get(key)
            if amounts:
                text.line(_FIELD_LEVEL, f"{key.capitalize()}:")
                text.fields(_FIELD_LEVEL + 1, sorted(amounts.items()))
        for key in ("liveness", "readiness", "startup"):
            if probe := container.get(f"{key}Probe"):
                text.field(_FIELD_LEVEL, key.capitalize(), _probe(probe))
        _environment(text, container, field_of)
        _mounts(text, container)


def _basics(text: PrefixWriter, container: Json, status: Json | None) -> None:
    if status is not None:
        text.field(_FIELD_LEVEL, "Container ID", status.get("containerID", ""))
    text.field(_FIELD_LEVEL, "Image", container.get("image", ""))
    if status is not None:
        text.field(_FIELD_LEVEL, "Image ID", status.get("imageID", ""))
    ports = container.get("ports") or ()
    plural = "s" if len(ports) > 1 else ""
    for title, field in (("Port", "containerPort"), ("Host Port", "hostPort")):
        listed = ", ".join(
            f"{item.get(field, 0)}/{item.get('protocol') or 'TCP'}"
            + (f" ({item['name']})" if item.get("name") else "")
            for item in ports
        )
        text.field(_FIELD_LEVEL, f"{title}{plural}", listed or "<none>")
    for title in ("command", "args"):
        if container.get(title):
            text.line(_FIELD_LEVEL, f"{title.capitalize()}:")
            for item in container[title]:
                for line in item.split("\n"):
                    text.line(_FIELD_LEVEL + 1, line)


def _states(text: PrefixWriter, status: Json) -> None:
    _state(text, "State", status.get("state") or {})
    if (status.get("lastState") or {}).get("terminated"):
        _state(text, "Last State", status["lastState"])
    text.field(_FIELD_LEVEL, "Ready", "True" if status.get("ready") else "False")
    text.field(_FIELD_LEVEL, "Restart Count", status.get("restartCount", 0))


def _state(text: PrefixWriter, title: str, state: Json) -> None:
    if "running" in state:
        text.field(_FIELD_LEVEL, title, "Running")
        text.field(_FIELD_LEVEL + 1, "Started", format_timestamp(state["running"].get("startedAt")))
    elif "terminated" in state:
        terminated = state["terminated"]
        text.field(_FIELD_LEVEL, title, "Terminated")
        for key in ("reason", "message"):
            if terminated.get(key):
                text.field(_FIELD_LEVEL + 1, key.capitalize(), terminated[key])
        text.field(_FIELD_LEVEL + 1, "Exit Code", terminated.get("exitCode", 0))
        if terminated.get("signal"):
            text.field(_FIELD_LEVEL + 1, "Signal", terminated["signal"])
        text.field(_FIELD_LEVEL + 1, "Started", format_timestamp(terminated.get("startedAt")))
        text.field(_FIELD_LEVEL + 1, "Finished", format_timestamp(terminated.get("finishedAt")))
    else:
        text.field(_FIELD_LEVEL, title, "Waiting")
        if reason := (state.get("waiting") or {}).get("reason"):
            text.field(_FIELD_LEVEL + 1, "Reason", reason)


def _probe(probe: Json) -> str:
    timing = (
        f"delay={probe.get('initialDelaySeconds', 0)}s timeout={probe.get('timeoutSeconds', 1)}s "
        f"period={probe.get('periodSeconds', 10)}s #success={probe.get('successThreshold', 1)} "
        f"#failure={probe.get('failureThreshold', 3)}"
    )
    if "exec" in probe:
        return f"exec [{' '.join(probe['exec'].get('command') or ())}] {timing}"
    if "httpGet" in probe:
        action = probe["httpGet"]
        scheme = str(action.get("scheme") or "HTTP").lower()
        path = str(action.get("path") or "")
        return f"http-get {scheme}://{action.get('host') or ''}:{action['port']}{path} {timing}"
    if "tcpSocket" in probe:
        action = probe["tcpSocket"]
        return f"tcp-socket {action.get('host') or ''}:{action['port']} {timing}"
    if "grpc" in probe:
        action = probe["grpc"]
        return f"grpc <pod>:{action['port']} {action.get('service') or ''} {timing}"
    return f"unknown {timing}"


def _environment(text: PrefixWriter, container: Json, field_of: FieldOf | None) -> None:
    if container.get("envFrom"):
        text.line(_FIELD_LEVEL, "Environment Variables from:")
        for item in container["envFrom"]:
            is_map = "configMapRef" in item
            source = item.get("configMapRef") or item.get("secretRef") or {}
            kind = "ConfigMap" if is_map else "Secret"
            if item.get("prefix"):
                kind += f" with prefix '{item['prefix']}'"
            optional = format_bool(source.get("optional"))
            text.line(_FIELD_LEVEL + 1, f"{source.get('name')}\t{kind}\tOptional: {optional}")
    entries = container.get("env") or ()
    if not entries:
        text.field(_FIELD_LEVEL, "Environment", "<none>")
        return
    text.line(_FIELD_LEVEL, "Environment:")
    for item in entries:
        source = item.get("valueFrom")
        if source:
            text.field(_FIELD_LEVEL + 1, item["name"], _source(container, source, field_of))
            continue
        for number, line in enumerate(str(item.get("value") or "").split("\n")):
            text.line(_FIELD_LEVEL + 1, f"{'' if number else item['name'] + ':'}\t{line}")


def _source(container: Json, source: Json, field_of: FieldOf | None) -> str:
    if field := source.get("fieldRef"):
        value = field_of(field["fieldPath"]) if field_of is not None else ""
        return f"{value} ({field.get('apiVersion') or 'v1'}:{field['fieldPath']})"
    if amount := source.get("resourceFieldRef"):
        return f"{_resource(container, amount) if field_of else ''} ({amount['resource']})"
    for kind, phrase in (
        ("secretKeyRef", "in secret"),
        ("configMapKeyRef", "of config map"),
    ):
        if kind in source:
            reference = source[kind]
            return (
                f"<set to the key '{reference['key']}' {phrase} '{reference.get('name')}'>"
                f"\tOptional: {format_bool(reference.get('optional'))}"
            )
    return ""


def _resource(container: Json, selector: Json) -> str:
    section, _, name = selector["resource"].partition(".")
    quantity = ((container.get("resources") or {}).get(section) or {}).get(name, "0")
    divisor = exact(str(selector.get("divisor") or "1")) or 1
    return str(-(-exact(str(quantity)) // divisor))


def _mounts(text: PrefixWriter, container: Json) -> None:
    mounts = sorted(container.get("volumeMounts") or (), key=lambda item: item["mountPath"])
    if not mounts:
        text.field(_FIELD_LEVEL, "Mounts", "<none>")
        return
    text.line(_FIELD_LEVEL, "Mounts:")
    for item in mounts:
        options = "ro" if item.get("readOnly") else "rw"
        if item.get("subPath"):
            options += f',path="{item["subPath"]}"'
        text.line(_FIELD_LEVEL + 1, f"{item['mountPath']} from {item['name']} ({options})")


# -- volumes ---------------------------------------------------------------------------------------


def show_volumes(text: PrefixWriter, volumes: Sequence[Json], level: int) -> None:
    """Write the Volumes section, with the type and source of each volume."""
    if not volumes:
        text.field(level, "Volumes", "<none>")
        return
    text.line(level, "Volumes:")
    for volume in volumes:
        text.line(level, f"{'  ' if not level else ' '}{volume['name']}:")
        for name, value in _volume(volume):
            if value is None:
                text.line(2, f"{name}:")
            elif name:
                text.field(2, name, value)
            else:
                text.line(3, value)


def _volume(volume: Json) -> list[tuple[str, Any]]:
    kind = next((name for name in volume if name != "name"), "emptyDir")
    source = volume.get(kind) or {}
    match kind:
        case "image":
            return [
                ("Type", "Image (a container image or OCI artifact)"),
                ("Reference", source.get("reference", "")),
                ("PullPolicy", source.get("pullPolicy", "")),
            ]
        case "emptyDir":
            return [
                ("Type", "EmptyDir (a temporary directory that shares a pod's lifetime)"),
                ("Medium", source.get("medium") or ""),
                ("SizeLimit", source.get("sizeLimit") or "<unset>"),
            ]
        case "hostPath":
            return [
                ("Type", "HostPath (bare host directory volume)"),
                ("Path", source.get("path")),
                ("HostPathType", source.get("type") or ""),
            ]
        case "secret":
            return [
                ("Type", "Secret (a volume populated by a Secret)"),
                ("SecretName", source.get("secretName")),
                ("Optional", format_bool(source.get("optional"))),
            ]
        case "configMap":
            return [
                ("Type", "ConfigMap (a volume populated by a ConfigMap)"),
                ("Name", source.get("name")),
                ("Optional", format_bool(source.get("optional"))),
            ]
        case "persistentVolumeClaim":
            summary = "a reference to a PersistentVolumeClaim in the same namespace"
            return [
                ("Type", f"PersistentVolumeClaim ({summary})"),
                ("ClaimName", source.get("claimName")),
                ("ReadOnly", format_bool(source.get("readOnly"))),
            ]
        case "downwardAPI":
            summary = "a volume populated by information about the pod"
            return [("Type", f"DownwardAPI ({summary})"), ("Items", None), *_items(source)]
        case "projected":
            return _projected(source)
    return [("Type", kind)]


def _items(source: Json) -> list[tuple[str, Any]]:
    return [
        ("", f"{item['fieldRef']['fieldPath']} -> {item['path']}")
        for item in source.get("items") or ()
        if item.get("fieldRef")
    ]


def _projected(source: Json) -> list[tuple[str, Any]]:
    summary = "a volume that contains injected data from multiple sources"
    fields: list[tuple[str, Any]] = [("Type", f"Projected ({summary})")]
    for item in source.get("sources") or ():
        if secret := item.get("secret"):
            fields += [
                ("SecretName", secret.get("name")),
                ("Optional", format_bool(secret.get("optional"))),
            ]
        elif "downwardAPI" in item:
            fields.append(("DownwardAPI", "true"))
        elif config_map := item.get("configMap"):
            fields += [
                ("ConfigMapName", config_map.get("name")),
                ("Optional", format_bool(config_map.get("optional"))),
            ]
        elif token := item.get("serviceAccountToken"):
            fields.append(("TokenExpirationSeconds", token.get("expirationSeconds")))
    return fields
