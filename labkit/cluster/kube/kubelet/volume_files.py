"""The files of configMap, secret, downwardAPI and projected volumes."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from labkit.base.errors import NotFound
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.environment import (
    Lookup,
    PodPlacement,
    field_of,
    resource_of,
    text_of,
)
from labkit.cluster.kube.volumes import claim_name_of

_KINDS = {"configMap": "configmaps", "secret": "secrets"}
_MISSING_KEY = {
    "configmaps": "configmap references non-existent config key",
    "secrets": "references non-existent secret key",
}


class File(NamedTuple):
    """One file of a volume, with a relative `path`."""

    path: str
    text: bytes
    mode: int
    owner: int | None = None


def files_of(
    pod: Json,
    volume: Json,
    lookup: Lookup,
    around: PodPlacement,
    token: str = "",
    tokens: Mapping[str, str] | None = None,
) -> list[File] | None:
    """Return the files of a volume, or None for other volume types.

    `tokens` are the pod's service account tokens by audience; `token` is the one for the API
    server, whose audience is "". Raises NotFound with the kubelet's message.
    """
    tokens = {"": token, **(tokens or {})}
    for field in ("configMap", "secret", "downwardAPI"):
        if field in volume:
            source = volume[field] or {}
            mode = int(source.get("defaultMode", 0o644))
            return list(_source_files(pod, field, source, mode, lookup, around, tokens))
    if "projected" not in volume:
        return None
    projected = volume["projected"]
    mode = int(projected.get("defaultMode", 0o644))
    files: dict[str, File] = {}
    for source in projected.get("sources") or ():
        for field, inner in source.items():
            for file in _source_files(pod, field, inner or {}, mode, lookup, around, tokens):
                files[file.path] = file
    return list(files.values())


def _source_files(
    pod: Json,
    field: str,
    source: Json,
    mode: int,
    lookup: Lookup,
    placement: PodPlacement,
    tokens: Mapping[str, str],
) -> Iterator[File]:
    if field == "downwardAPI":
        for item in source.get("items") or ():
            if "fieldRef" in item:
                text = field_of(pod, item["fieldRef"].get("fieldPath", ""), placement)
            else:
                reference = item.get("resourceFieldRef") or {}
                text = resource_of(pod, pod["spec"]["containers"][0], reference, placement)
            yield File(item["path"], text.encode(), int(item.get("mode", mode)))
    elif field == "serviceAccountToken":
        token = tokens[source.get("audience", "")]
        owner = _common_user(pod)
        if owner is not None or "fsGroup" in (pod["spec"].get("securityContext") or {}):
            mode = 0o600
        yield File(source.get("path", "token"), token.encode(), mode, owner)
    elif field in _KINDS:
        yield from _entries(_KINDS[field], source, mode, lookup)


def _common_user(pod: Json) -> int | None:
    """Return the `runAsUser` that all of a pod's containers have, or None."""
    default = (pod["spec"].get("securityContext") or {}).get("runAsUser")
    users = {
        (container.get("securityContext") or {}).get("runAsUser", default)
        for field in ("containers", "initContainers", "ephemeralContainers")
        for container in pod["spec"].get(field) or ()
    }
    return users.pop() if len(users) == 1 else None


def _entries(kind: str, source: Json, mode: int, lookup: Lookup) -> Iterator[File]:
    name = source.get("name") or source.get("secretName") or ""
    obj = lookup(kind, name)
    if obj is None:
        if source.get("optional"):
            return
        kind_name = "configmap" if kind == "configmaps" else "secret"
        raise NotFound(f'{kind_name} "{name}" not found')
    items: Sequence[Json] = source.get("items") or ()
    if not items:
        for key in sorted({**(obj.get("data") or {}), **(obj.get("binaryData") or {})}):
            yield File(key, text_of(kind, obj, key) or b"", mode)
        return
    for item in items:
        text = text_of(kind, obj, item["key"])
        if text is not None:
            yield File(item["path"], text, int(item.get("mode", mode)))
        elif not source.get("optional"):
            raise NotFound(f"{_MISSING_KEY[kind]}: {item['key']}")


def shows_changed_metadata(before: Json, pod: Json) -> bool:
    """Return whether a downward API volume shows labels or annotations that have changed."""
    return any(
        field_of(before, path, PodPlacement()) != field_of(pod, path, PodPlacement())
        for volume in pod["spec"].get("volumes") or ()
        for source in (volume, *((volume.get("projected") or {}).get("sources") or ()))
        for item in (source.get("downwardAPI") or {}).get("items") or ()
        if (path := (item.get("fieldRef") or {}).get("fieldPath"))
    )


def mount_path(mount: Json) -> str:
    """Return a volume mount's absolute path. A relative `mountPath` starts at the root."""
    return posixpath.normpath("/" + str(mount["mountPath"]).lstrip("/"))


def mount_sources(pod: Json, container: Json) -> dict[str, str]:
    """Return the volume at each mount point of a container, such as `configMap site`."""
    titles = {}
    for volume in pod["spec"].get("volumes") or ():
        kind = next((key for key in volume if key != "name"), "emptyDir")
        source = volume.get(kind) or {}
        names = [source.get(key) for key in ("name", "secretName", "claimName", "path")]
        titles[volume["name"]] = f"{kind} {next(filter(None, names), volume['name'])}"
    return {mount_path(item): titles[item["name"]] for item in container.get("volumeMounts") or ()}


def nested_mount_points(pod: Json, volume: str) -> set[str]:
    """Return the paths in a volume at which a container mounts another volume."""
    points = set()
    for field in ("containers", "initContainers", "ephemeralContainers"):
        for container in pod["spec"].get(field) or ():
            mounts = container.get("volumeMounts") or ()
            by_path = {mount_path(mount): mount for mount in mounts}
            for path in by_path:
                parents = [other for other in by_path if path.startswith(f"{other}/")]
                parent = max(parents, key=len, default="")
                outer = by_path.get(parent, {})
                if outer.get("name") == volume and not (
                    outer.get("subPath") or outer.get("subPathExpr")
                ):
                    points.add(path.removeprefix(f"{parent}/"))
    return points


def token_audiences(pod: Json) -> set[str]:
    """Return the audiences of the pod's projected tokens; "" stands for the API server."""
    return {
        source["serviceAccountToken"].get("audience", "")
        for volume in pod["spec"].get("volumes") or ()
        for source in (volume.get("projected") or {}).get("sources") or ()
        if "serviceAccountToken" in source
    }


def referenced_objects(pod: Json, *, is_needed: bool = False) -> set[tuple[str, str]]:
    """Return the ConfigMaps, Secrets and claims that a pod refers to, as (resource, name).

    With `is_needed`, optional references and image pull secrets are left out.
    """
    spec, references = pod["spec"], set()
    for volume in spec.get("volumes") or ():
        if claim := claim_name_of(pod, volume):
            references.add(("persistentvolumeclaims", claim))
    sources = [*_volume_sources(spec), *_variable_sources(spec)]
    if not is_needed:
        sources += [("secrets", secret) for secret in spec.get("imagePullSecrets") or ()]
    for resource, source in sources:
        if not (is_needed and source.get("optional")):
            references.add((resource, source.get("name") or source.get("secretName") or ""))
    return references


def _volume_sources(spec: Json) -> Iterator[tuple[str, Json]]:
    for volume in spec.get("volumes") or ():
        for source in (volume, *((volume.get("projected") or {}).get("sources") or ())):
            for field, resource in _KINDS.items():
                if source.get(field):
                    yield resource, source[field]


def _variable_sources(spec: Json) -> Iterator[tuple[str, Json]]:
    for field in ("containers", "initContainers", "ephemeralContainers"):
        for container in spec.get(field) or ():
            for variable in container.get("env") or ():
                yield from _references_in(variable.get("valueFrom") or {}, suffix="KeyRef")
            for entry in container.get("envFrom") or ():
                yield from _references_in(entry, suffix="Ref")


def _references_in(entry: Json, suffix: str) -> Iterator[tuple[str, Json]]:
    """Yield the fields that are named after a kind, such as `secretKeyRef`, with its resource."""
    for kind, resource in _KINDS.items():
        if kind + suffix in entry:
            yield resource, entry[kind + suffix]
