"""The place of a repository's manifests, kustomization or chart, and the workloads in them."""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import read_text
from labkit.base.types import JsonDict
from labkit.commands.manifest_files import KUSTOMIZATIONS
from labkit.load.application import parse_application
from labkit.practice.project import manifests
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import WORKLOADS, name_of, of_kind, values_of
from labkit.practice.project.runner import Unmet
from labkit.practice.project.start.description import STAND_INS, Description
from labkit.practice.project.start.model import Model, Service, role_of
from labkit.practice.project.start.questions import User

_TOOLS = re.compile(r"(k3d\.io|kind\.x-k8s\.io|eksctl\.io|kubeadm\.k8s\.io|skaffold)/")
"""The API groups of files that configure a tool, and that no cluster takes."""


def read_kubernetes(
    directory: Path, paths: Sequence[Path], user: User, description: Description
) -> Model | None:
    """Return the model of the manifests, or else of the chart, if there is one that can be read."""
    charts = [path.parent for path in paths if path.name == "Chart.yaml"]
    charts = [chart for chart in charts if not any(other in chart.parents for other in charts)]
    outside = [path for path in paths if not any(chart in path.parents for chart in charts)]
    candidates = _deployments(directory, outside)
    _choose("chart", "Which chart", [[path.as_posix()] for path in charts], user, description)
    _choose("manifests", "Which manifests", candidates, user, description)
    facts = description.facts
    if "manifests" not in facts and (candidates or "chart" not in facts):
        return None
    try:
        trial = KubeTrial(directory, parse_application(STAND_INS | facts, directory))
        objects = trial.stated_objects()
    except LabkitError as error:
        problem = error.found if isinstance(error, Unmet) else error.message
        description.lacks("image", f"the name that Kubernetes has for it, because of: {problem}")
        return None
    _choose_secrets(directory, objects, user, description)
    services = [_service(workload, objects) for workload in of_kind(objects, *WORKLOADS)]
    return Model("kubernetes", {service.name: service for service in services})


def _choose(
    key: str, subject: str, candidates: list[list[str]], user: User, description: Description
) -> None:
    options = {", ".join(candidate): candidate for candidate in candidates}
    if choice := user.choose_if_several(f"{subject} should a local cluster get?", [*options]):
        description.facts[key] = options[choice] if len(options[choice]) > 1 else choice
    elif options:
        description.lacks(key, f"which of these to deploy: {'; '.join(options)}.")


def _deployments(directory: Path, paths: Sequence[Path]) -> list[list[str]]:
    """Return each set of paths that deploys the application."""
    kustomizations = [path for path in paths if path.name in KUSTOMIZATIONS]
    included: set[str] = set()
    for path in kustomizations:
        with suppress(LabkitError, OSError):
            for entry in re.findall(r"(?m)^\s*- +[\"']?([\w./-]+)", read_text(directory / path)):
                included.add(os.path.normpath(path.parent / entry))
    tops = [path.parent.as_posix() for path in kustomizations]
    candidates = [[top] for top in tops if top not in included]
    files: defaultdict[Path, dict[Path, list[JsonDict]]] = defaultdict(dict)
    for path in paths:
        is_plain = not any(item.parent in path.parents for item in kustomizations)
        if path.suffix in manifests.SUFFIXES and is_plain and str(path) not in included:
            files[path.parent][path] = _objects(directory, path)
    groups: dict[str, list[tuple[list[str], list[JsonDict]]]] = defaultdict(list)
    for parent, contents in files.items():
        if readable := [path.as_posix() for path, objects in contents.items() if objects]:
            places = [parent.as_posix()] if len(readable) == len(contents) else readable
            objects = [obj for items in contents.values() for obj in items]
            groups["".join(parent.parts[:1])].append((places, objects))
    for group in groups.values():
        # k8s/api and k8s/db are parts of one deployment, and k8s/dev and k8s/prod are rivals.
        parts = [(places, of_kind(objects, *WORKLOADS)) for places, objects in group]
        names = [name for _, workloads in parts for name in set(map(name_of, workloads))]
        if len(names) > len(set(names)):
            candidates += [places for places, workloads in parts if workloads]
        elif names:
            # A directory without workloads is an alternative if it defines an object again.
            main = {_key(obj) for _, items in group if of_kind(items, *WORKLOADS) for obj in items}
            main = {key for key in main if key[0] != "Namespace"}  # any part may repeat that
            wanted = (
                places
                for places, items in group
                if of_kind(items, *WORKLOADS) or main.isdisjoint(map(_key, items))
            )
            candidates.append([place for places in wanted for place in places])
    return candidates


def _key(obj: JsonDict) -> tuple[str, str, str]:
    return obj["kind"], name_of(obj), str(obj["metadata"].get("namespace"))


def _objects(directory: Path, path: Path) -> list[JsonDict]:
    with suppress(LabkitError, OSError):
        if "apiVersion" in read_text(directory / path):
            objects = manifests.read(directory / path, str(path))
            return [obj for obj in objects if not _TOOLS.match(str(obj.get("apiVersion")))]
    return []


def _service(workload: JsonDict, objects: list[JsonDict]) -> Service:
    containers = list(manifests.containers_in(workload, ["containers"]))
    images = [str(container.get("image")) for container in containers]
    image = min(images, key=lambda name: bool(role_of(name)), default="")
    service = Service(name_of(workload), image, role_of(image))
    service.ports = {p: 0 for p in values_of(containers, "containerPort") if isinstance(p, int)}
    service.is_published = any(manifests.selects(s, workload) for s in of_kind(objects, "Service"))
    probes = list(values_of(containers, "readinessProbe", "livenessProbe"))
    service.probe_paths = [str(path) for path in values_of(probes, "path")]
    return service


def _choose_secrets(
    directory: Path, objects: list[JsonDict], user: User, description: Description
) -> None:
    """Ask for the file of each Secret that the objects use and do not define."""
    references = values_of(objects, "secretRef", "secretKeyRef")
    used = {str(r.get("name")) for r in references if isinstance(r, dict) and not r.get("optional")}
    defined = {name_of(obj) for obj in objects if obj["kind"].endswith("Secret")}
    files = [path.name for path in sorted(directory.glob("*.env*")) if path.is_file()]
    for name in sorted(used - defined):
        stated = f"the Secret {name}, which the manifests use and do not define"
        if file := user.choose(f"Which file has the variables of {stated}?", files):
            description.facts.setdefault("secrets", {})[name] = file
        else:
            description.lacks("secrets", f"the file with the variables of {stated}.")
