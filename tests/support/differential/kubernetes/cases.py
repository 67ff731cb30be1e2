"""The manifests to compare: valid ones, and every mutation of one field of each."""

from __future__ import annotations

import json
import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from labkit.cluster.kube.apiserver.resources import Catalog

CATALOG = Catalog()
_REMOVED = object()
_DIALLED_GROUPS = ("admissionregistration.k8s.io", "apiregistration.k8s.io")
"""The groups whose objects name addresses that a real server would connect to."""
_STRICTER = re.compile(
    r"(replicas|parallelism)( := |=)70000"  # the limit on a workload's pods
    r"|volumeClaimTemplates\.0(\.metadata(\.name)?)? (removed|:= (\{\}|\"\"))"  # refused early
    r"|nodePort := (-1|70000)"  # a real dry run skips the allocation
    r"|^LimitRange/.* \.metadata(\.name)? (removed|:= (\{\}|\"\"))"  # gets a random name there
)
"""The mutations that the lab refuses on purpose, as docs/differences.md says."""
_NEWER = re.compile(
    # A Service's name is an RFC 1123 label: RelaxedServiceNameValidation (KEP-5311), on in 1.36.
    r"^create service \w+ (1|NEW|'Not_valid!') |--name=1\b"
    r"|--external-ip="  # warns since 1.36 (kubernetes/kubernetes#137293)
)
"""The cases whose answer has changed since 1.34, the newest server to compare with."""
_SEEDED_CASES = 3000


def differs_on_purpose(name: str) -> bool:
    """Return whether the lab's verdict on a case differs on purpose."""
    return bool(_STRICTER.search(name) or _NEWER.search(name))


def _replacements(value: Any) -> list[Any]:
    """Return the mistakes that people make in a value of this type."""
    if isinstance(value, bool):
        return [not value, "yes"]
    if isinstance(value, int):
        return [0, -1, 70000, str(value)]
    if isinstance(value, str):
        return ["", "Not_valid!", value.swapcase() if value.islower() else value.lower(), 1]
    return [[], value * 2, *value[:1]] if isinstance(value, list) else [{}, [value]]


def mutations(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield a description of each mutation, and the value after it."""
    is_mapping = isinstance(value, dict)
    children = value.items() if is_mapping else enumerate(value) if isinstance(value, list) else ()
    for key, child in children:
        if not path and key in ("apiVersion", "kind"):
            continue
        child_path = f"{path}.{key}"
        mutated = [
            (f"{child_path} := {json.dumps(new)[:24]}", new)
            for new in _replacements(child)
            if new != child
        ]
        for name, new in (
            (f"{child_path} removed", _REMOVED),
            *mutated,
            *mutations(child, child_path),
        ):
            copy = value.copy()
            if new is _REMOVED:
                del copy[key]
            else:
                copy[key] = new
            yield name, copy


def own_cases() -> dict[str, Any]:
    """Return the manifests of manifests.yaml and their mutations, by a name that starts with
    `Kind/name`.
    """
    cases = {}
    text = Path(__file__).with_name("manifests.yaml").read_text()
    for manifest in yaml.load(text, yaml.CSafeLoader):
        title = f"{manifest['kind']}/{manifest['metadata']['name']}"
        cases[title] = manifest
        cases.update((f"{title} {name}", mutated) for name, mutated in mutations(manifest))
    return {name: manifest for name, manifest in cases.items() if not differs_on_purpose(name)}


def seeded_cases(cases: dict[str, Any], seed: int) -> dict[str, Any]:
    """Return a sample of the cases, each with one more mutation at random."""
    rng, seeded = random.Random(seed), {}
    for title, manifest in rng.choices(list(cases.items()), k=_SEEDED_CASES):
        if mutated := list(mutations(manifest)):
            name, seeded_manifest = rng.choice(mutated)
            seeded[f"{title} {name}"] = seeded_manifest
    return {name: manifest for name, manifest in seeded.items() if not differs_on_purpose(name)}


def public_cases(directory: Path) -> dict[str, Any]:
    """Return the distinct manifests of built-in kinds in a directory's YAML and Markdown files."""
    cases = {}
    for file in sorted(directory.rglob("*")):
        if file.suffix not in (".yaml", ".yml", ".md") or not file.is_file():
            continue
        text = file.read_text(errors="replace")
        blocks = re.findall(r"(?ims)^```ya?ml\n(.*?)^```", text) if file.suffix == ".md" else [text]
        for index, manifest in enumerate(item for block in blocks for item in _documents(block)):
            resource = CATALOG.of_kind(str(manifest.get("apiVersion")), str(manifest.get("kind")))
            if resource and "update" in resource.verbs and resource.group not in _DIALLED_GROUPS:
                if isinstance(manifest.get("metadata"), dict):
                    manifest["metadata"].pop("namespace", None)
                name = f"{resource.kind}/public:{file.relative_to(directory)}#{index}"
                cases.setdefault(json.dumps(manifest), (name, manifest))
    return dict(cases.values())


def _documents(text: str) -> list[Any]:
    try:
        documents = json.loads(json.dumps(list(yaml.safe_load_all(text)), default=str))
    except (yaml.YAMLError, TypeError, ValueError):  # a template, or a fragment
        return []
    return [document for document in documents if isinstance(document, dict)]
