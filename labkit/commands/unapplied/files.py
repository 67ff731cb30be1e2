"""The manifests, Compose files and Dockerfiles that differ from what runs, for Check and %explain.

The next command of each finding applies the file. What cannot be read yields nothing.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from labkit.client import Client
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Finding, Section, Subject, unix_time
from labkit.client.diagnosis.model import listed
from labkit.client.selection import Selection
from labkit.client.targets.selection import DEFAULT_NODE, selected_cluster
from labkit.commands.compose import labels
from labkit.commands.explain import NO_EVIDENCE, RuleGuard
from labkit.commands.explain.stale_images import (
    changed_sources,
    dockerfile_of,
    outdated_image,
)
from labkit.commands.explain.stale_settings import ComposeFiles, up_command
from labkit.commands.unapplied.manifests import Manifests, changed_at
from labkit.records.help_policy import Help


def unapplied_manifests(directory: Path, selection: Selection) -> list[Section]:
    """Return a section for each object that differs from its edited manifest in a directory."""
    with RuleGuard():
        if cluster := selected_cluster(selection):
            with closing(cluster.client):
                return list(Manifests(cluster.client).survey(directory))
    return []


def unapplied_in(directory: Path, selection: Selection) -> list[Finding]:
    """Return the edits in a directory that are not applied, unless finding them is the task."""
    policy = selection.help
    if not policy.allows(Help.GENERAL):
        return []
    findings = [section.findings[0] for section in unapplied_manifests(directory, selection)]
    with RuleGuard(), closing(Client.selected(selection)) as client:
        engine = EngineEvidence(lambda: client)
        services = _compose_containers(engine, directory)
        findings += _outdated_services(engine, services)
        built_by_compose = {container.details["Image"] for container in services}
        for row in engine.get("/images/json"):
            for tag in () if row["Id"] in built_by_compose else row.get("RepoTags") or ():
                findings += _outdated_image(engine, tag, directory)
    return [finding for finding in _distinct(findings) if policy.allows(Help.GENERAL, finding.text)]


def unapplied_by(command: str, selection: Selection, *, since_s: float = 0) -> list[Finding]:
    """Return what `kubectl apply`, `compose up`, `docker build` or `stack deploy` has yet to do.

    With `since_s`, only a manifest or a stack file that was written after that time counts.
    """
    with suppress(*NO_EVIDENCE):
        args = shlex.split(command, comments=True)
        file = _option(args, "-f", "-k", "-c")
        if file and changed_at(Path(file)) < since_s:
            return []
        if args[0] == "kubectl":
            if file and {"apply", "create"} & {*args} and (cluster := selected_cluster(selection)):
                with closing(cluster.client):
                    namespace = _option(args, "-n", "--namespace")
                    return list(Manifests(cluster.client).compare(Path(file), namespace))
        elif args[0] in ("docker", "compose"):
            with closing(Client.selected(selection)) as client:
                engine = EngineEvidence(lambda: client)
                if args[1:3] == ["stack", "deploy"] and file:
                    return list(_outdated_stack(engine, args[-1], file, command))
                if args[1] == "build" and not since_s:
                    return list(_outdated_image(engine, _option(args, "-t", "--tag"), Path()))
                if "compose" in args[:2] and "up" in args and not since_s:
                    containers = _compose_containers(engine, Path(file or "compose.yaml"))
                    return _distinct(_outdated_services(engine, containers))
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


def _unapplied(finding: Finding, what: str, reason: str, command: str) -> Finding:
    """Return a finding in the words of a card, which begins with the file or the tag."""
    finding = finding.with_evidence(text=f"{what} is not applied: {reason}")
    return replace(finding, next_command=command)


def _outdated_services(
    engine: EngineEvidence, containers: Sequence[Container]
) -> Iterator[Finding]:
    for container in containers:
        up, service = up_command(container), container.label(labels.SERVICE)
        compose_files, tag = ComposeFiles(container), container.config["Image"]
        for finding in compose_files.changes(container):
            files = container.label(labels.CONFIG_FILES).split(",")
            names = listed(f"`{os.path.relpath(file)}`" for file in files)
            yield _unapplied(finding, names, f"the service {service} has older settings", up)
        for finding in outdated_image(container, engine):
            if finding.kind is DockerKind.OLD_IMAGE:
                reason = f"the service {service} runs an older image"
                yield _unapplied(finding, f"`{tag}`", reason, up)
        project = compose_files.project
        is_built = project and project.services.get(service, {}).get("build")
        for finding in _outdated_image(engine, tag, Path("/")):
            command = f"{up} --build" if is_built else f"{finding.next_command} && {up}"
            yield replace(finding, next_command=command)


def _outdated_image(engine: EngineEvidence, tag: str, directory: Path) -> Iterator[Finding]:
    """Yield an image whose Dockerfile has changed. A copied file may be mounted over instead."""
    for finding in changed_sources(Subject("image", tag), tag, (), engine):
        record = engine.get("/build/record", tag=tag)
        context, file = Path(record["directory"]), os.path.relpath(dockerfile_of(record))
        is_dockerfile = finding.kind is DockerKind.CHANGED_DOCKERFILE
        if is_dockerfile and context.is_relative_to(directory.resolve()):
            flags = [] if record["dockerfile"] == "Dockerfile" else ["-f", file]
            reason = (
                f"the image {tag} was built before its last change, and a container keeps the "
                "image that it was created from"
            )
            build = shlex.join(["docker", "build", "-t", tag, *flags, os.path.relpath(context)])
            yield _unapplied(finding, f"`{file}`", reason, build)


def _distinct(findings: Iterable[Finding]) -> list[Finding]:
    """Return one finding for all replicas of a service."""
    return list({(item.text, item.next_command): item for item in findings}.values())


def _outdated_stack(
    engine: EngineEvidence, stack: str, file: str, command: str
) -> Iterator[Finding]:
    services = engine.get("/services", filters={"label": [f"com.docker.stack.namespace={stack}"]})
    updates_s = [unix_time(service["UpdatedAt"]) for service in services]
    if updates_s and changed_at(Path(file)) > max(updates_s):
        yield Subject("stack", stack).fault(
            DockerKind.OLD_STACK,
            f"`{file}` is not applied: it was saved after {stack} was deployed",
            f"docker stack ps {shlex.quote(stack)}",
            next_command=command,
        )
