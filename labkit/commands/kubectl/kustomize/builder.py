"""The kustomize build: generators, patches and transformers of a kustomization.yaml.

A generated ConfigMap or Secret has a hash of its content in its name, and references to it are
updated, so pods are replaced when their configuration changes.
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.shapes import shape_error
from labkit.base.text_files import decode
from labkit.base.types import JsonDict
from labkit.commands.kubectl.discovery import CLUSTER_SCOPED_KINDS
from labkit.commands.kubectl.kustomize.loader import Root
from labkit.commands.kubectl.kustomize.name_references import pods_in, rename
from labkit.commands.kubectl.patches import json_patched, strategically_merged
from labkit.commands.kubectl.serialization import read_yaml

_ORDER_FIRST = (
    "Namespace", "ResourceQuota", "StorageClass", "CustomResourceDefinition", "ServiceAccount",
    "PodSecurityPolicy", "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding", "ConfigMap",
    "Secret", "Endpoints", "Service", "LimitRange", "PriorityClass", "PersistentVolume",
    "PersistentVolumeClaim", "Deployment", "StatefulSet", "CronJob", "PodDisruptionBudget",
)  # fmt: skip
_ORDER_LAST = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_TEMPLATES = (("spec", "template"), ("spec", "jobTemplate", "spec", "template"))
_OBJECT_SHAPE = {
    "apiVersion!": str,
    "kind!": str,
    "metadata": {"name": str, "namespace": str, "labels": {}, "annotations": {}},
    "spec": {},
}
_HASH_SUBSTITUTIONS = str.maketrans("013ae", "ghkmt")
"""Kustomize's character substitutions, which keep a hash from spelling words."""


def build(folder: Path, *, is_restricted: bool = True) -> list[JsonDict]:
    """Return the objects of the kustomization in `folder`. Raises CommandError.

    With `is_restricted` each kustomization may read files only in or below its own directory.
    """
    objects = _accumulate(Root(folder, is_restricted=is_restricted))
    names = {}
    for value in objects:
        metadata = value["metadata"]
        original_name = str(metadata.pop("$was", metadata["name"]))
        if metadata.pop("$hashed", False):
            metadata["name"] += f"-{content_hash(value)}"
        names[value["kind"], original_name] = metadata["name"]
    rename(objects, names)
    return sorted(objects, key=_apply_order)


def _apply_order(value: JsonDict) -> tuple[Any, ...]:
    kind, metadata = value["kind"], value["metadata"]
    rank = (
        _ORDER_FIRST.index(kind) - len(_ORDER_FIRST)
        if kind in _ORDER_FIRST
        else int(kind in _ORDER_LAST)
    )
    group = value["apiVersion"].rpartition("/")[0]
    version = value["apiVersion"].rpartition("/")[2]
    return rank, group, version, kind, metadata.get("namespace", ""), metadata["name"]


def _accumulate(root: Root, inherited: list[JsonDict] | None = None) -> list[JsonDict]:
    """Build one kustomization. For a component, `inherited` holds its parent's objects."""
    kustomization = root.read_kustomization()
    objects = list(inherited or ())
    for name in [*(kustomization.get("resources") or ()), *(kustomization.get("bases") or ())]:
        objects += _load_resource(root, name)
    generator = _Generator(root, kustomization, objects)
    generator.generate("ConfigMap", kustomization.get("configMapGenerator") or ())
    generator.generate("Secret", kustomization.get("secretGenerator") or ())
    for name in kustomization.get("components") or ():
        objects = _accumulate(root.child(name), objects)
    _apply_patches(root, kustomization, objects)
    _transform(kustomization, objects)
    return objects


def _load_resource(root: Root, name: str) -> list[JsonDict]:
    path = root.folder / name
    if os.path.isdir(path):
        return _accumulate(root.child(name))
    operation = f"accumulating resources: accumulation err='accumulating resources from '{name}'"
    values = []
    for value in read_yaml(root.read_file(name, operation), str(path)):
        items = value.get("items") if str(value.get("kind", "")).endswith("List") else [value]
        for item in items if isinstance(items, list) else ():
            if mismatch := shape_error(item, _OBJECT_SHAPE):
                raise CommandError(f"error: invalid object in {path}: {mismatch}")
            if not (item.get("metadata") or {}).get("name"):
                raise CommandError(f"error: missing metadata.name in object of {path}")
            values.append({**item, "metadata": dict(item["metadata"])})
    return values


# -- generators ------------------------------------------------------------------------------------


class _Generator:
    def __init__(self, root: Root, plan: JsonDict, found: list[JsonDict]) -> None:
        self._root, self._objects = root, found
        self._options: JsonDict = plan.get("generatorOptions") or {}

    def generate(self, kind: str, wanted: Any) -> None:
        """Create an object for each generator entry, or merge into or replace an existing one."""
        for entry in wanted:
            value = self._build_object(kind, entry)
            behaviour = entry.get("behavior") or "create"
            name = value["metadata"]["name"]
            same_kind = (obj for obj in self._objects if obj["kind"] == kind)
            existing = next((obj for obj in same_kind if obj["metadata"]["name"] == name), None)
            if behaviour == "create" and existing is None:
                self._objects.append(value)
            elif existing is None or behaviour == "create":
                state = "exists already" if existing else "does not exist"
                raise CommandError(f"error: {kind} {name!r} {state}; cannot {behaviour}")
            elif behaviour == "merge":
                existing["data"] = {**(existing.get("data") or {}), **(value.get("data") or {})}
            else:
                existing["data"] = value.get("data") or {}

    def _build_object(self, kind: str, entry: JsonDict) -> JsonDict:
        contents: dict[str, bytes] = {}
        for key, text in self._entries(entry):
            if key in contents:
                raise CommandError(f"error: configmap {entry.get('name')} illegally repeats the "
                                   f"key `{key}`")  # fmt: skip
            contents[key] = text
        options = {**self._options, **(entry.get("options") or {})}
        metadata: JsonDict = {"name": entry["name"]}
        if entry.get("namespace"):
            metadata["namespace"] = entry["namespace"]
        for field in ("annotations", "labels"):
            pairs = {**(self._options.get(field) or {}), **(options.get(field) or {})}
            metadata |= {field: pairs} if pairs else {}
        value: JsonDict = {"apiVersion": "v1", "kind": kind, "metadata": metadata}
        if kind == "Secret":
            value["type"] = entry.get("type") or "Opaque"
            value["data"] = {k: base64.b64encode(text).decode() for k, text in contents.items()}
        else:
            for key, text in contents.items():
                try:
                    value.setdefault("data", {})[key] = text.decode()
                except UnicodeDecodeError:
                    encoded = base64.b64encode(text).decode()
                    value.setdefault("binaryData", {})[key] = encoded
        if options.get("immutable"):
            value["immutable"] = True
        if not options.get("disableNameSuffixHash"):
            metadata["$hashed"] = True
        return value

    def _entries(self, entry: JsonDict) -> Iterator[tuple[str, bytes]]:
        for text in entry.get("literals") or ():
            key, equals, value = str(text).partition("=")
            if not equals:
                raise CommandError(f"error: invalid literal source {text}, expected key=value")
            if len(value) > 1 and value[0] == value[-1] and value[0] in "'\"":
                value = value[1:-1]
            yield key, value.encode()
        for text in entry.get("files") or ():
            key, equals, name = str(text).partition("=")
            yield (key if equals else Path(key).name), self._bytes(name if equals else key)
        for name in [*(entry.get("envs") or ()), *([entry["env"]] if entry.get("env") else ())]:
            for line in decode(self._bytes(name), name).splitlines():
                if line.strip() and not line.lstrip().startswith("#"):
                    key, _, value = line.partition("=")
                    yield key.strip(), value.encode()

    def _bytes(self, name: str) -> bytes:
        return self._root.read_file(name, f"loading KV pairs: file sources: [{name}]")


def content_hash(value: Mapping[str, Any]) -> str:
    """Return kustomize's ten-character name suffix hash of a ConfigMap or Secret."""
    hashed: JsonDict = {"kind": value["kind"], "name": ""}
    hashed["data"] = value.get("data") or ""
    if value["kind"] == "Secret":
        hashed["type"] = value.get("type") or ""
    for field in ("binaryData", "stringData"):
        if value.get(field):
            hashed[field] = value[field]
    text = json.dumps(hashed, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    for character in "<>&\u2028\u2029":  # escape as Go's JSON encoder does
        text = text.replace(character, f"\\u{ord(character):04x}")
    return hashlib.sha256(text.encode()).hexdigest()[:10].translate(_HASH_SUBSTITUTIONS)


# -- patches ---------------------------------------------------------------------------------------


def _apply_patches(root: Root, kustomization: JsonDict, objects: list[JsonDict]) -> None:
    entries = [{"path": source} if "\n" not in str(source) else {"patch": source}
               for source in kustomization.get("patchesStrategicMerge") or ()]  # fmt: skip
    entries += [
        *(kustomization.get("patchesJson6902") or ()),
        *(kustomization.get("patches") or ()),
    ]
    for entry in entries:
        for patch in root.read_patches(entry):
            _apply_patch(patch, entry.get("target"), objects)


def _apply_patch(patch: Any, target: JsonDict | None, objects: list[JsonDict]) -> None:
    selector = target
    if selector is None:
        if isinstance(patch, list):
            raise CommandError("error: must specify a target for JSON patch")
        patch_metadata = patch.get("metadata") or {}
        selector = {"kind": patch.get("kind", ""), "name": patch_metadata.get("name", "")}
    matching = [index for index, value in enumerate(objects) if _matches_target(selector, value)]
    if not matching and target is None:
        raise CommandError(
            f"error: no resource matches strategic merge patch "
            f'"{selector["kind"]}.{selector["name"]}": no matches for Id'
        )
    for index in reversed(matching):
        value = objects[index]
        if isinstance(patch, list):
            objects[index] = json_patched(value, patch)
        elif patch.get("$patch") == "delete":
            del objects[index]
        else:
            metadata = value["metadata"]
            patched = strategically_merged(value, patch)
            patched["metadata"] = {**patched["metadata"], "name": metadata["name"]}
            objects[index] = {**patched, "kind": value["kind"], "apiVersion": value["apiVersion"]}


def _matches_target(target: JsonDict, value: JsonDict) -> bool:
    import re

    metadata = value["metadata"]
    group, _, version = value["apiVersion"].rpartition("/")
    identity = {"group": group, "version": version, "kind": value["kind"], "name": metadata["name"],
             "namespace": metadata.get("namespace", "")}  # fmt: skip
    for selector, labels in (("labelSelector", "labels"), ("annotationSelector", "annotations")):
        for pair in str(target.get(selector) or "").split(","):
            key, _, text = pair.partition("=")
            if pair and (metadata.get(labels) or {}).get(key.strip()) != text.strip("= "):
                return False
    try:
        return all(
            not target.get(field) or re.fullmatch(str(target[field]), actual)
            for field, actual in identity.items()
        )
    except re.error as error:
        raise CommandError(
            f"error: the target {error.pattern!r} of a patch is not a regular expression: {error}"
        ) from None


# -- transformers ----------------------------------------------------------------------------------


def _transform(kustomization: JsonDict, objects: list[JsonDict]) -> None:
    prefix, suffix = kustomization.get("namePrefix") or "", kustomization.get("nameSuffix") or ""
    for value in objects:
        metadata = value["metadata"]
        if kustomization.get("namespace") and value["kind"] not in CLUSTER_SCOPED_KINDS:
            metadata["namespace"] = kustomization["namespace"]
        if value["kind"] not in ("Namespace", "CustomResourceDefinition"):
            metadata.setdefault("$was", metadata["name"])
            metadata["name"] = f"{prefix}{metadata['name']}{suffix}"
        if annotations := kustomization.get("commonAnnotations"):
            _add_metadata(value, "annotations", annotations, templates=True)
        if labels := kustomization.get("commonLabels"):
            _add_metadata(value, "labels", labels, templates=True)
            _add_selector_labels(value, labels)
        for entry in kustomization.get("labels") or ():
            with_selectors = bool(entry.get("includeSelectors"))
            _add_metadata(value, "labels", entry["pairs"],
                  templates=with_selectors or bool(entry.get("includeTemplates")))  # fmt: skip
            if with_selectors:
                _add_selector_labels(value, entry["pairs"])
        for entry in kustomization.get("replicas") or ():
            if metadata.get("$was") == entry["name"] and value["kind"] in (
                "Deployment", "ReplicaSet", "ReplicationController", "StatefulSet",
            ):  # fmt: skip
                value["spec"] = {**(value.get("spec") or {}), "replicas": entry["count"]}
        for pod in pods_in(value):
            _replace_images(pod, kustomization.get("images") or ())


def _add_metadata(value: JsonDict, field: str, pairs: JsonDict, *, templates: bool) -> None:
    holders = [value]
    for path in _TEMPLATES if templates else ():
        holder: Any = value
        for name in path:
            holder = holder.get(name) if isinstance(holder, dict) else None
        if isinstance(holder, dict):
            holders.append(holder)
    for holder in holders:
        metadata = holder.setdefault("metadata", {})
        metadata[field] = {**(metadata.get(field) or {}), **pairs}


def _add_selector_labels(value: JsonDict, labels: JsonDict) -> None:
    spec = value.get("spec") or {}
    if value["kind"] in ("Service", "ReplicationController"):
        if spec.get("selector") or value["kind"] == "Service":
            spec["selector"] = {**(spec.get("selector") or {}), **labels}
    elif value["kind"] in ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"):
        selector = spec.setdefault("selector", {})
        selector["matchLabels"] = {**(selector.get("matchLabels") or {}), **labels}


def _replace_images(pod: JsonDict, overrides: Any) -> None:
    for container in [*(pod.get("containers") or ()), *(pod.get("initContainers") or ())]:
        image = str(container.get("image") or "")
        name, at, digest = image.partition("@")
        head, slash, tail = name.rpartition("/")
        base, colon, tag = tail.partition(":")
        repository = f"{head}{slash}{base}"
        for entry in overrides:
            if entry["name"] != repository:
                continue
            repository = entry.get("newName") or repository
            if entry.get("digest"):
                container["image"] = f"{repository}@{entry['digest']}"
            elif entry.get("newTag") is not None:
                container["image"] = f"{repository}:{entry['newTag']}"
            else:
                container["image"] = repository + colon + tag + at + digest
