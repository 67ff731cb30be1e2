"""A container's environment variables and command line, including the downward API."""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, TypeAlias

from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.kubeapi.quantity import millis
from labkit.base.types import Json

Lookup: TypeAlias = Callable[[str, str], Json | None]
"""A function that returns an object of the pod's namespace: `("configmaps", "conf")`."""

_NAME = re.compile(r"[ -<>-~]+\Z")
_REFERENCE = re.compile(r"\$(?:\$|\(([^()]*)\))")
_SUBSCRIPT = re.compile(r"metadata\.(labels|annotations)\['(.*)'\]\Z")


class PodPlacement(NamedTuple):
    """The addresses and node capacity that the downward API exposes to a pod."""

    pod_ip: str = ""
    host_ip: str = ""
    allocatable: Mapping[str, str] = {}


def text_of(kind: str, found: Json, key: str) -> bytes | None:
    """Return one entry of a ConfigMap or Secret as bytes, or None."""
    entry = (found.get("data") or {}).get(key)
    if kind == "configmaps":
        if entry is not None:
            return str(entry).encode()
        entry = (found.get("binaryData") or {}).get(key)
    try:
        return None if entry is None else base64.b64decode(entry)
    except (binascii.Error, ValueError):
        return None


def environment(
    pod: Json,
    container: Json,
    lookup: Lookup,
    around: PodPlacement,
    service_variables: Mapping[str, str] | None = None,
) -> tuple[dict[str, str], list[str]]:
    """Return a container's variables, and the `envFrom` keys that are not valid variable names.

    Raises NotFound, with the kubelet's message, for a missing ConfigMap, Secret or key.
    """
    variables = dict(service_variables or {})
    skipped: list[str] = []
    for source in container.get("envFrom") or ():
        for field, kind in (("configMapRef", "configmaps"), ("secretRef", "secrets")):
            reference = source.get(field)
            if reference is None:
                continue
            obj = _object(kind, reference, lookup)
            for key in sorted(obj.get("data") or ()):
                name = f"{source.get('prefix') or ''}{key}"
                if _NAME.match(name) is None:
                    skipped.append(name)
                else:
                    variables[name] = (text_of(kind, obj, key) or b"").decode("utf-8", "replace")
    for variable in container.get("env") or ():
        if variable.get("valueFrom"):
            value = _resolve_value_from(pod, container, variable["valueFrom"], lookup, around)
            if value is None:
                continue
        else:
            value = expand(str(variable.get("value") or ""), variables)
        variables[variable["name"]] = value
    return variables, skipped


def _object(kind: str, reference: Json, lookup: Lookup) -> Json:
    obj = lookup(kind, reference.get("name", ""))
    if obj is not None:
        return {"data": obj.get("data")}  # binaryData is only for volumes
    if reference.get("optional"):
        return {}
    kind_name = "configmap" if kind == "configmaps" else "secret"
    raise NotFound(f'{kind_name} "{reference.get("name", "")}" not found')


def _resolve_value_from(
    pod: Json, container: Json, source: Json, lookup: Lookup, placement: PodPlacement
) -> str | None:
    if "fieldRef" in source:
        return field_of(pod, source["fieldRef"].get("fieldPath", ""), placement)
    if "resourceFieldRef" in source:
        return resource_of(pod, container, source["resourceFieldRef"], placement)
    for field, kind, kind_name in (
        ("configMapKeyRef", "configmaps", "ConfigMap"),
        ("secretKeyRef", "secrets", "Secret"),
    ):
        reference = source.get(field)
        if reference is None:
            continue
        obj = _object(kind, reference, lookup)
        text = text_of(kind, obj, reference.get("key", ""))
        if text is not None:
            return text.decode("utf-8", "replace")
        if reference.get("optional"):
            return None
        namespace = pod["metadata"].get("namespace", "default")
        raise NotFound(
            f"couldn't find key {reference.get('key')} in {kind_name} "
            f"{namespace}/{reference.get('name')}"
        )
    return None


def field_of(pod: Json, path: str, around: PodPlacement) -> str:
    """Return a pod field as the downward API exposes it."""
    metadata, spec = pod["metadata"], pod["spec"]
    subscript = _SUBSCRIPT.match(path)
    if subscript is not None:
        return str((metadata.get(subscript[1]) or {}).get(subscript[2], ""))
    if path in ("metadata.labels", "metadata.annotations"):
        entries = metadata.get(path.partition(".")[2]) or {}
        return "\n".join(f'{name}="{_quoted(text)}"' for name, text in sorted(entries.items()))
    fields = {
        "metadata.name": metadata.get("name"),
        "metadata.namespace": metadata.get("namespace"),
        "metadata.uid": metadata.get("uid"),
        "spec.nodeName": spec.get("nodeName"),
        "spec.serviceAccountName": spec.get("serviceAccountName"),
        "status.hostIP": around.host_ip,
        "status.hostIPs": around.host_ip,
        "status.podIP": around.pod_ip,
        "status.podIPs": around.pod_ip,
    }
    return str(fields.get(path) or "")


def _quoted(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def resource_of(pod: Json, container: Json, reference: Json, around: PodPlacement) -> str:
    """Return a request or limit in units of `divisor`. A missing limit is the node's
    allocatable.
    """
    name = reference.get("containerName")
    if name:
        containers = (*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ()))
        container = next((candidate for candidate in containers if candidate["name"] == name), {})
        if not container:
            raise NotFound(f"container {name} not found")
    field, _, resource = str(reference.get("resource", "")).partition(".")
    resources = container.get("resources") or {}
    text = (resources.get(field) or {}).get(resource)
    if text is None and field == "limits":
        pod_limits = (pod["spec"].get("resources") or {}).get("limits") or {}
        text = pod_limits.get(resource) or around.allocatable.get(resource)
    if text is None:
        text = (resources.get("limits") or {}).get(resource, "0")
    divisor = millis(reference.get("divisor") or "1") or 1000
    return str(-(-millis(text) // divisor))


def expand(text: str, known: Mapping[str, str]) -> str:
    """Expand `$(NAME)` to its value and `$$` to `$`. Unknown names are left unchanged."""

    def value(match: re.Match[str]) -> str:
        if match[0] == "$$":
            return "$"
        return known.get(match[1], match[0])

    return _REFERENCE.sub(value, text)


def sub_path_of(mount: Json, known: Mapping[str, str]) -> str:
    """Return a mount's subPath or its expanded subPathExpr. Raises LabkitError."""
    expression = mount.get("subPathExpr") or ""
    names = {match[1] for match in _REFERENCE.finditer(expression) if match[1] is not None}
    if missing := sorted(name for name in names if not known.get(name)):
        raise NotFound(f"missing value for {', '.join(missing)}")
    path: str = mount.get("subPath") or expand(expression, known)
    if path.startswith("/"):
        raise InvalidParameter(f"error SubPath `{path}` must not be an absolute path")
    return path


def command_line(
    container: Json, known: Mapping[str, str]
) -> tuple[Sequence[str] | None, Sequence[str] | None]:
    """Return a container's entrypoint and arguments. None means the image's default."""
    command, args = container.get("command"), container.get("args")
    return (
        [expand(arg, known) for arg in command] if command else None,
        [expand(arg, known) for arg in args] if args else None,
    )
