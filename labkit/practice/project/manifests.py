"""A project's Kubernetes objects, as its files state them. The cluster has not validated them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.text_files import read_bytes
from labkit.base.types import JsonDict
from labkit.commands.manifest_files import read_yaml
from labkit.practice.project.runner import Unmet, require

SUFFIXES = (".yaml", ".yml", ".json")
WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet")


def read(path: Path, name: str) -> list[JsonDict]:
    """Return the objects in a file. Raises Unmet."""
    try:
        return parse(read_bytes(path, name), name)
    except (OSError, InvalidParameter) as error:
        raise Unmet(str(error), "manifests that can be read") from None


def parse(data: bytes, name: str) -> list[JsonDict]:
    """Return the objects in a YAML stream. Raises Unmet."""
    try:
        documents = list(read_yaml(data, name))
    except LabkitError as error:
        raise Unmet(error.message, "valid manifests") from None
    objects: list[Any] = []
    for document in documents:
        items = document.get("items")
        objects += items if isinstance(items, list) else [document]
    for obj in objects:
        match obj:
            case {"kind": str(), "metadata": {"name": str()}}:
                continue
        raise Unmet(f"an object in {name} lacks one", "a `kind` and a `metadata.name`")
    return objects


def require_portable(objects: Sequence[JsonDict], namespace: str) -> None:
    """Raise Unmet if an object is defined twice, or ties the application to one cluster."""
    counts = Counter(
        f"the {obj['kind']} {obj['metadata'].get('namespace') or namespace}/{name_of(obj)}"
        for obj in objects
        if obj["kind"] != "Namespace"
    )
    for name, count in counts.items():
        expected = "each object is defined once, because the last definition would win"
        require(count == 1, f"{name} is defined {count} times", expected)
    for key in ("hostPath", "hostPort", "hostNetwork", "volumeName", "externalIPs"):
        expected = "nothing that ties the application to one cluster"
        require(not any(values_of(list(objects), key)), f"a manifest sets {key}", expected)


def name_of(obj: JsonDict) -> str:
    return str(obj["metadata"]["name"])


def of_kind(objects: Iterable[JsonDict], *kinds: str) -> list[JsonDict]:
    return [obj for obj in objects if obj["kind"] in kinds]


def called(objects: Sequence[JsonDict], name: str) -> list[JsonDict]:
    """Return the objects of a name. A chart or an overlay makes `orders-db` of `db`."""
    name = name.replace("_", "-").lower()  # Compose allows more than Kubernetes does
    exact = [obj for obj in objects if name_of(obj) == name]
    suffixed = [obj for obj in objects if name_of(obj).endswith(f"-{name}")]
    containing = [obj for obj in objects if f"-{name}-" in f"-{name_of(obj)}-"]
    return exact or suffixed or main_of(containing)


def main_of(objects: Sequence[JsonDict]) -> list[JsonDict]:
    """Return the object after which a chart has named the others, or else all of them.

    Of `prod-shop`, `prod-shop-worker` and `prod-shop-db`, that is the first.
    """
    names = [f"{name_of(obj)}-" for obj in objects]
    for obj, prefix in zip(objects, names, strict=True):
        if all(name.startswith(prefix) for name in names):
            return [obj]
    return list(objects)


def pod_template(obj: JsonDict) -> JsonDict:
    """Return the metadata and the specification of a workload's Pods, or {}."""
    template = next(values_of(obj.get("spec"), "template"), None)
    return template if isinstance(template, dict) else {}


def selects(service: JsonDict, workload: JsonDict) -> bool:
    """Return whether a Service sends requests to a workload's Pods."""
    match service, pod_template(workload):
        case {"spec": {"selector": dict(selector)}}, {"metadata": {"labels": dict(labels)}}:
            return bool(selector) and selector.items() <= labels.items()
    return False


def replicas_of(workload: JsonDict) -> int:
    match workload:
        case {"spec": {"replicas": int(count)}}:
            return count
    return 1


def images_of(document: object) -> list[str]:
    return [str(container.get("image")) for container in containers_in(document)]


def values_of(document: object, *keys: str) -> Iterator[Any]:
    """Yield the values of these keys at any depth of a document, which may be invalid."""
    if isinstance(document, dict):
        yield from (document[key] for key in keys if key in document)
        document = list(document.values())
    if isinstance(document, list):
        for item in document:
            yield from values_of(item, *keys)


def containers_in(
    document: object, keys: Sequence[str] = ("containers", "initContainers")
) -> Iterator[JsonDict]:
    for containers in values_of(document, *keys):
        if isinstance(containers, list):
            yield from (container for container in containers if isinstance(container, dict))
