"""Why a change is not in the cluster: its manifest was never applied.

Like `kubectl diff`, this compares a manifest with the live object and its last-applied annotation.
It sends no dry run, which would call webhooks and is refused for most changes of a Pod. Findings
name fields but never values, which may be secret.
"""

from __future__ import annotations

import base64
import json
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from shlex import join
from typing import Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.kubeapi.quantity import exact
from labkit.base.kubeapi.three_way_merge import LAST_APPLIED, merge_key
from labkit.base.types import Json
from labkit.client.diagnosis.findings import Finding, Section, Subject, unix_time
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.model import listed
from labkit.client.kube import KubeClient
from labkit.commands.explain import NO_EVIDENCE
from labkit.commands.kubectl.discovery import RestMapper
from labkit.commands.manifest_files import objects_in, read_yaml

_FILES_MAX = 100
_BYTES_MAX = 256 * 1024
_QUANTITIES = {"resources", "limits", "hard", "capacity", "sizeLimit", "target"}
# The server never fills these in, so an object that has one got it from a command or a manifest.
_NEVER_DEFAULTED = {
    "args", "command", "env", "envFrom", "initContainers", "livenessProbe", "nodeSelector",
    "ports", "readinessProbe", "startupProbe",
}  # fmt: skip
_PLACEHOLDER = re.compile(r"\$\{?[A-Z]|\{\{|__[A-Z_]+__|<[\w-]+>")
# A repository's name cannot have capitals. Elsewhere, a word such as DEBUG may be a real value.
_IMAGE_PLACEHOLDER = re.compile(rf"{_PLACEHOLDER.pattern}|^[^:]*[A-Z]{{3}}|[:@][A-Z_]{{3,}}$")
_IMMUTABLE = {
    "Pod": ("spec",),
    "Job": ("spec.template", "spec.completions"),
    "Deployment": ("spec.selector",),
    "DaemonSet": ("spec.selector",),
    "ReplicaSet": ("spec.selector",),
    "StatefulSet": ("spec.selector", "spec.serviceName", "spec.volumeClaimTemplates"),
    "RoleBinding": ("roleRef",),
    "ClusterRoleBinding": ("roleRef",),
}


def unapplied_fields(manifest: Json, live: Json) -> list[str]:
    """Return the paths of the fields in which an object lags behind a manifest.

    There are none if the manifest was applied as it is, whatever has changed the object since.
    """
    desired, applied = _settings(manifest), _last_applied(live)
    if applied == desired:
        return []
    fields = list(_differences(desired, live, is_complete=applied is None))
    if applied is not None:
        gone = set(_differences(applied, live))
        fields += [path for path in _differences(applied, desired) if path not in gone]
    return list(dict.fromkeys(fields))


def is_template(manifest: Any, live: Any) -> bool:
    """Return whether a manifest has a placeholder, as in REGISTRY/shop, that `live` fills in.

    Such a file is applied through `sed` or `envsubst`, so applying it as it is would do harm.
    """
    if isinstance(manifest, dict) and isinstance(live, dict):
        for key, value in manifest.items():
            if isinstance(value, str) and isinstance(live.get(key), str) and value != live[key]:
                pattern = _IMAGE_PLACEHOLDER if key == "image" else _PLACEHOLDER
                if pattern.search(value) and not pattern.search(live[key]):
                    return True
            elif is_template(value, live.get(key)):
                return True
    elif isinstance(manifest, list) and isinstance(live, list):
        return any(map(is_template, manifest, live))
    return False


def _last_applied(live: Json) -> Json | None:
    text = (live["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    return _settings(json.loads(text)) if text else None


def _settings(manifest: Json) -> Json:
    """Return what a manifest sets, without what an exported object has from its server."""
    settings = {
        key: manifest[key] for key in manifest if key not in ("apiVersion", "kind", "status")
    }
    metadata = manifest.get("metadata") or {}
    annotations = {**(metadata.get("annotations") or {}), LAST_APPLIED: None}
    settings["metadata"] = {"labels": metadata.get("labels") or {}, "annotations": annotations}
    texts, data = settings.get("stringData"), settings.get("data") or {}
    if isinstance(texts, dict) and isinstance(data, dict):
        encoded = {key: base64.b64encode(str(texts[key]).encode()).decode() for key in texts}
        settings |= {"data": data | encoded, "stringData": None}
    return settings


def _differences(
    desired: Any, live: Any, path: str = "", *, is_complete: bool = False
) -> Iterator[str]:
    """Yield the paths of `desired` that differ in `live`; if complete, also those that it omits."""
    if isinstance(desired, dict) and isinstance(live, dict):
        prefix = f"{path}." if path else ""
        for key, value in desired.items():
            yield from _differences(value, live.get(key), f"{prefix}{key}", is_complete=is_complete)
        if is_complete:
            omitted = sorted(_NEVER_DEFAULTED - desired.keys())
            yield from (prefix + key for key in omitted if live.get(key))
    elif isinstance(desired, list) and isinstance(live, list):
        name = path.rpartition(".")[2]
        if key := merge_key(name, [*desired, *live]):
            for item in desired:
                # A port may be listed once for each protocol.
                candidates = [other for other in live if other[key] == item[key]] or [None]
                place = f"{path}[{item[key]}]"
                results = [
                    _differences(item, c, place, is_complete=is_complete) for c in candidates
                ]
                yield from min(map(list, results), key=len)
            if is_complete and name in _NEVER_DEFAULTED and len(live) > len(desired):
                yield path
        elif len(live) < len(desired) or (len(live) > len(desired) and name != "tolerations"):
            yield path  # admission appends tolerations
        else:
            for index, item in enumerate(desired):
                yield from _differences(item, live[index], f"{path}[{index}]")
    elif not _is_same(desired, live, path):
        yield path


def _is_same(desired: Any, live: Any, path: str) -> bool:
    if desired is None or desired == live:
        return True
    if live is None:  # the server omits most empty values, but an empty selector has a meaning
        if isinstance(desired, dict):
            return not path.endswith("Selector") and not any(_differences(desired, {}, path))
        return not desired and not path.endswith(("allowPrivilegeEscalation", "AccountToken"))
    if _QUANTITIES.intersection(path.replace("[", ".").split(".")):
        with suppress(LabkitError, ValueError):
            return exact(str(desired)) == exact(str(live))
    return False


def changed_at(source: Path) -> float:
    """Return when a file, or a kustomization's directory, was last written. Raises OSError."""
    paths = source.glob("*.y*ml") if source.is_dir() else [source]
    return max((path.stat().st_mtime for path in paths), default=0)


def _read(source: Path) -> list[Json]:
    """Return the objects of a file or of a kustomization's directory. Raises LabkitError."""
    if source.is_dir():
        from labkit.client.kustomize import build_confined

        data = build_confined(source)
    elif source.is_file() and source.stat().st_size <= _BYTES_MAX:
        data = source.read_bytes()
    else:
        return []
    values = read_yaml(data, source.name)
    objects = [obj for value in values for obj in objects_in(value, source.name)]
    return [obj for obj in objects if obj.get("metadata", {}).get("name")]


class Manifests:
    """The comparison of files with one cluster."""

    def __init__(self, client: KubeClient) -> None:
        self._client, self._kinds = client, RestMapper(client)

    def _live(self, manifest: Json, namespace: str) -> Json | None:
        """Return a manifest's object. Without a namespace, `apply` may have had any `-n`."""
        kind, metadata = self._kinds.of(manifest), manifest["metadata"]
        namespace = (metadata.get("namespace") or namespace) if kind.namespaced else ""
        selector = f"metadata.name={metadata['name']}"
        items: list[Json] = self._client.get(kind.path(namespace), fieldSelector=selector)["items"]
        if len(items) > 1:
            current = self._client.context.namespace
            items = [item for item in items if item["metadata"]["namespace"] == current]
        return items[0] if items else None

    def _kubectl(self, namespace: str, *args: str) -> str:
        is_current = namespace in ("", self._client.context.namespace)
        return join(["kubectl", *(() if is_current else ("-n", namespace)), *args])

    def _finding(self, source: Path, manifest: Json, live: Json | None, namespace: str) -> Finding:
        kind, name, file = manifest["kind"], manifest["metadata"]["name"], os.path.relpath(source)
        flag = "-k" if source.is_dir() else "-f"
        actual = live["metadata"].get("namespace", "") if live else namespace
        namespace = "" if manifest["metadata"].get("namespace") else actual
        remedy = self._kubectl(namespace, "apply", flag, file)
        if live is None:
            text = f"`{file}` is not applied: there is no {kind} {name}"
        else:
            fields = unapplied_fields(manifest, live)
            places = listed(f"`{path}`" for path in fields)
            text = f"`{file}` is not applied: the {kind} {name} differs from it in {places}"
            fixed = [path for path in fields if path.startswith(_IMMUTABLE.get(kind, ()))]
            stated = list(_differences(_settings(manifest), live))
            if any(kind != "Pod" or not path.endswith("].image") for path in fixed):
                text += f", which only a new {kind} can change"
                if not kind.endswith("Binding"):
                    text += ". Deleting it loses the files outside persistent volumes"
                remedy = f"{self._kubectl(actual, 'delete', kind.lower(), name)} && {remedy}"
            elif _last_applied(live) is None and fields != stated:
                # `apply` removes only what an earlier `apply` has set.
                remedy = self._kubectl(namespace, "replace", flag, file)
        diff = self._kubectl(namespace, "diff", flag, file)
        subject = Subject(kind, name, actual)
        return subject.fault(KubeKind.UNAPPLIED, text, diff, next_command=remedy)

    def compare(self, source: Path, namespace: str = "") -> Iterator[Finding]:
        """Yield what the cluster lacks of a file that should be applied. Raises LabkitError."""
        namespace = namespace or self._client.context.namespace
        list(self._kinds)  # a cluster that does not answer is no fault of the file
        try:
            manifests = _read(source)
            for manifest in manifests:
                self._kinds.of(manifest)
        except CommandError:  # its message may quote a secret
            flag = "-k" if source.is_dir() else "-f"
            text = f"`{source}` is not applied: it has an error, which kubectl will show"
            apply = self._kubectl(namespace, "apply", flag, str(source))
            yield Subject("file", str(source)).fault(KubeKind.UNAPPLIED, text, apply)
            return
        for manifest in manifests:
            live = self._live(manifest, namespace)
            if live is None or unapplied_fields(manifest, live):
                yield self._finding(source, manifest, live, namespace)

    def survey(self, directory: Path) -> Iterator[Section]:
        """Yield a section for each object whose manifest was edited and not applied.

        A directory may hold several versions of an object, and files that were never meant to be
        applied. So only the newest file counts, if it is newer than the object, is no template,
        and no other fits.
        """
        versions: dict[str, list[tuple[float, Path, Json, Json]]] = {}
        for source in _sources(directory):
            with suppress(*NO_EVIDENCE):  # such as another tool's YAML
                for manifest in _read(source):
                    if live := self._live(manifest, ""):
                        version = changed_at(source), source, manifest, live
                        versions.setdefault(live["metadata"]["uid"], []).append(version)
        for candidates in versions.values():
            changed_s, source, manifest, live = max(candidates, key=lambda version: version[0])
            metadata = live["metadata"]
            is_newer = changed_s > unix_time(metadata["creationTimestamp"])
            if is_template(manifest, live):
                continue
            if is_newer and all(unapplied_fields(other, live) for _, _, other, _ in candidates):
                title = f"{manifest['kind']} {metadata['name']}"
                if metadata.get("namespace", "default") != "default":
                    title += f" in {metadata['namespace']}"
                yield Section(title, [self._finding(source, manifest, live, "")])


def _sources(directory: Path) -> list[Path]:
    """Return the YAML files in a directory and one level below it, or their kustomizations."""
    files = sorted(directory.glob("[!.]*.y*ml")) + sorted(directory.glob("[!.]*/[!.]*.y*ml"))
    kustomized = {path.parent for path in files if path.stem == "kustomization"}
    sources = [path.parent if path.parent in kustomized else path for path in files]
    return list(dict.fromkeys(sources))[:_FILES_MAX]
