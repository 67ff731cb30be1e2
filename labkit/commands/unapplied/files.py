"""The manifests, Compose files and Dockerfiles that differ from what runs, for Check and %explain.

The command of each finding is the one that applies the file. What cannot be read yields nothing.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from pathlib import Path

from labkit.client import Client
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Finding, Section, unix_time
from labkit.client.diagnosis.model import listed
from labkit.client.diagnosis.practice import is_advice_paused, names_drill
from labkit.client.targets.selection import DEFAULT_NODE, selected_cluster
from labkit.commands.compose import labels
from labkit.commands.explain import NO_EVIDENCE, RuleGuard
from labkit.commands.explain.stale_images import changed_since_build
from labkit.commands.explain.stale_settings import ComposeFiles
from labkit.commands.unapplied.manifests import Manifests, changed_at


def unapplied_manifests(directory: Path) -> list[Section]:
    """Return a section for each object that differs from its edited manifest in a directory."""
    with RuleGuard():
        if cluster := selected_cluster():
            with closing(cluster.client):
                return list(Manifests(cluster.client).survey(directory))
    return []


def unapplied_in(directory: Path) -> list[Finding]:
    """Return the edits in a directory that are not applied, unless finding them is the task."""
    if is_advice_paused():
        return []
    findings = [section.findings[0] for section in unapplied_manifests(directory)]
    with RuleGuard(), closing(Client.from_environment()) as client:
        engine = EngineEvidence(lambda: client)
        services = _compose_containers(engine, directory)
        findings += _outdated_services(engine, services)
        built_by_compose = {container.details["Image"] for container in services}
        for row in engine.get("/images/json"):
            for tag in () if row["Id"] in built_by_compose else row.get("RepoTags") or ():
                findings += _outdated_image(engine, tag, directory)
    return [finding for finding in dict.fromkeys(findings) if not names_drill(finding.text)]


def unapplied_by(command: str, *, since_s: float = 0) -> list[Finding]:
    """Return what `kubectl apply`, `compose up`, `docker build` or `stack deploy` has yet to do.

    With `since_s`, only a manifest or a stack file that was written after that time counts.
    """
    with suppress(*NO_EVIDENCE):
        args = shlex.split(command, comments=True)
        file = _option(args, "-f", "-k", "-c")
        if file and changed_at(Path(file)) < since_s:
            return []
        if args[0] == "kubectl":
            if file and {"apply", "create"} & {*args} and (cluster := selected_cluster()):
                with closing(cluster.client):
                    namespace = _option(args, "-n", "--namespace")
                    return list(Manifests(cluster.client).compare(Path(file), namespace))
        elif args[0] in ("docker", "compose"):
            with closing(Client.from_environment()) as client:
                engine = EngineEvidence(lambda: client)
                if args[1:3] == ["stack", "deploy"] and file:
                    return list(_outdated_stack(engine, args[-1], file, command))
                if args[1] == "build" and not since_s:
                    return list(_outdated_image(engine, _option(args, "-t", "--tag"), Path()))
                if "compose" in args[:2] and "up" in args and not since_s:
                    containers = _compose_containers(engine, Path(file or "compose.yaml"))
                    return list(dict.fromkeys(_outdated_services(engine, containers)))
    return []


def _option(args: Sequence[str], *flags: str) -> str:
    return next((args[index + 1] for index, arg in enumerate(args[:-1]) if arg in flags), "")


def _compose_containers(engine: EngineEvidence, path: Path) -> list[Container]:
    """Return the containers that were created from a Compose file at or below `path`."""
    containers = []
    for name, row in engine.containers.items():
        files = (row.get("Labels") or {}).get(labels.CONFIG_FILES, "").split(",")
        if any(Path(file).is_relative_to(path.resolve()) for file in files):
            containers.append(Container(engine.inspect(name), DEFAULT_NODE))
    return containers


def _outdated_services(
    engine: EngineEvidence, containers: Sequence[Container]
) -> Iterator[Finding]:
    for container in containers:
        files = [os.path.relpath(file) for file in container.label(labels.CONFIG_FILES).split(",")]
        args = ["docker", "compose", "-p", container.label(labels.PROJECT)]
        for file in files:
            args += ["-f", file]
        for file in filter(None, container.label(labels.ENVIRONMENT_FILE).split(",")):
            args += ["--env-file", os.path.relpath(file)]
        up, service = shlex.join([*args, "up", "-d"]), container.label(labels.SERVICE)
        compose_files = ComposeFiles(container)
        if any(compose_files.changes(container)):
            names = listed(f"`{file}`" for file in files)
            yield Finding(f"{names} is not applied: the service {service} has older settings", up)
        tag = container.config["Image"]
        if engine.get(f"/images/{tag}/json").get("Id") not in (None, container.details["Image"]):
            yield Finding(f"`{tag}` is not applied: the service {service} runs an older image", up)
        project = compose_files.project
        is_built = project and project.services.get(service, {}).get("build")
        for finding in _outdated_image(engine, tag, Path("/")):
            command = f"{up} --build" if is_built else f"{finding.command} && {up}"
            yield finding._replace(command=command)


def _outdated_image(engine: EngineEvidence, tag: str, directory: Path) -> Iterator[Finding]:
    """Yield an image whose Dockerfile has changed. A copied file may be mounted over instead."""
    record, changes = changed_since_build(tag, (), engine)
    if changes and f"{record['dockerfile']} changed" in changes:
        context = Path(record["directory"])
        if context.is_relative_to(directory.resolve()):
            file = os.path.relpath(context / record["dockerfile"])
            flags = [] if record["dockerfile"] == "Dockerfile" else ["-f", file]
            yield Finding(
                f"`{file}` is not applied: the image {tag} was built before its last change, and a "
                "container keeps the image that it was created from",
                shlex.join(["docker", "build", "-t", tag, *flags, os.path.relpath(context)]),
            )


def _outdated_stack(
    engine: EngineEvidence, stack: str, file: str, command: str
) -> Iterator[Finding]:
    services = engine.get("/services", filters={"label": [f"com.docker.stack.namespace={stack}"]})
    updates_s = [unix_time(service["UpdatedAt"]) for service in services]
    if updates_s and changed_at(Path(file)) > max(updates_s):
        yield Finding(f"`{file}` is not applied: it was saved after {stack} was deployed", command)
