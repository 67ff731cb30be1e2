"""The cause that the output of a container's failed process shows, as far as the state confirms it.

The process is the container's own, or one of `exec`. After `run --rm`, only its settings are known.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from functools import partial
from shlex import join, quote

from labkit.client.diagnosis.cache_mounts import STAGE_START, explain_cache_mount
from labkit.client.diagnosis.diagnose import Source, confirm, shown_failure, walk
from labkit.client.diagnosis.docker_facts import COMPOSE_SERVICE, Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import Finding, Subject, secret_values
from labkit.client.diagnosis.mentions import after_failure, may_name_destination
from labkit.client.diagnosis.model import Destination
from labkit.client.diagnosis.mounts import container_filesystem, explain_created_source, path_errors
from labkit.client.diagnosis.processes import SHELLS, Process, explain_failure
from labkit.client.diagnosis.verdict import ATTEMPT
from labkit.commands.explain.context import Context
from labkit.commands.explain.stale_images import built_dockerfile

RUN_OPTION = re.compile(
    r"(-p|--publish)[ =][\d.:]+:\d+|(-v|--volume)[ =]\S+:/|(-e|--env)[ =][A-Z_]+="
    r"|(-d|-it|--rm|--name|--network|--restart)([ =]|$)"
)
_DESTINATIONS_MAX = 4


def output_findings(context: Context, container: Container, output: str) -> Iterator[Finding]:
    """Yield the causes, the most certain first. Each is looked for only when it is asked for."""
    context.secrets |= secret_values(container.variables)
    inspect = f"{container.docker} inspect {container.name}"
    origin = _origin(context, container)
    if text := _misplaced_arguments(container, output, origin):
        yield container.subject.fault(DockerKind.FAILED, text, inspect)
    yield from _path_findings(context, container, output)
    if text := _created_source(container, output) or _process(context, container, output, origin):
        yield container.subject.fault(DockerKind.FAILED, text, inspect)
    yield from named_connections(context, container, " ".join(container.argv), output)


def _origin(context: Context, container: Container) -> str:
    """Return where a container's command is written, or "" if it was typed."""
    defaults = context.engine(container.node).image_config(container.details["Image"])
    command, entrypoint = container.config.get("Cmd") or [], container.config.get("Entrypoint")
    if command == (defaults.get("Cmd") or []) and entrypoint == defaults.get("Entrypoint"):
        return "the list of CMD or ENTRYPOINT"
    return "the list of `command:`" if container.label(COMPOSE_SERVICE) else ""


def _misplaced_arguments(container: Container, output: str, origin: str) -> str | None:
    command, entrypoint = container.config.get("Cmd") or [], container.config.get("Entrypoint")
    first = "".join(command[:1])
    option = RUN_OPTION.match(" ".join(command))
    # A program may have an option such as --name too; then it does not complain about it.
    if not origin and option and (first in output or ":" in option[0]):
        return (
            f"{first} comes after the image’s name, so it went to the container’s program: "
            "docker’s options come before the image"
        )
    is_program = posixpath.basename(first) in (*SHELLS, "ls", "python", "python3", "node")
    is_wrapper = "entrypoint" in "".join(entrypoint or ())
    if entrypoint and is_program and not is_wrapper and re.search(rf"[/' ]{first}[':]", output):
        return (
            "the image has an ENTRYPOINT, so the command became its arguments: "
            f"`{join(container.argv)}`. `--entrypoint` replaces it"
        )
    return None


def _path_findings(context: Context, container: Container, output: str) -> Iterator[Finding]:
    """Yield what the files of an existing container show about the paths in its errors."""
    errors = path_errors(output, container.config.get("WorkingDir") or "")
    if not (errors and container.id and context.facts.engine.lab_node):
        return
    files = context.facts.files(container, [error.path for error in errors])
    own_user = context.engine(container.node).inspect(container.id)["Config"].get("User")
    if container.config.get("User") != own_user:
        files = files._replace(users=())  # an exec with `--user`
    yield from container_filesystem(container, files).explain(errors, is_failing=False)


def _created_source(container: Container, output: str) -> str | None:
    # Node's error names no path, and another engine's files cannot be read.
    if re.search(r"(?i)is a directory|EISDIR|can't find '__main__'", output):
        for mount in container.details.get("Mounts") or ():
            if text := explain_created_source(mount.get("Source", "")):
                return text
    return None


def _process(context: Context, container: Container, output: str, origin: str) -> str | None:
    engine, image = context.engine(container.node), container.details["Image"]
    workdir = container.config.get("WorkingDir") or ""
    tag = container.config.get("Image") or image
    last_stage = STAGE_START.split(built_dockerfile(tag, image, engine))[-1]
    process = Process(
        argv=container.argv,
        output=output,
        origin=origin,
        user=container.config.get("User") or "",
        workdir=workdir,
        find_file=partial(engine.find_file, image),
        has_dockerfile=engine.may_be_own_image(tag),
        offline_managers=context.facts.offline_managers,
    )
    return explain_cache_mount(last_stage, output, workdir) or explain_failure(process)


def named_connections(
    context: Context, container: Container, command: str, output: str
) -> Iterator[Finding]:
    """Yield the faults on the ways to the destinations that a failed program names."""
    if may_name_destination(f"{output}\n{command}"):
        names = context.facts.engines.names
        destinations = after_failure(command, container.variables, output, names)
        typed = container.id and container.title
        yield from broken_connections(context, container.subject, container, typed, destinations)


def broken_connections(
    context: Context,
    subject: Subject,
    source: Source,
    typed: str,
    destinations: Sequence[Destination],
) -> Iterator[Finding]:
    """Yield each destination's fault. `typed` names the source for `%explain`, if it exists."""
    facts = context.facts
    for to in destinations[:_DESTINATIONS_MAX]:
        result = walk(facts, source, to)
        if not (result.failure if context.is_asked else shown_failure(facts, result)):
            continue  # a connection that works is not touched
        if to.port:
            confirm(facts, source, result)
        hop = result.failure
        if hop is None or hop.name == ATTEMPT:
            continue
        text = hop.finding
        if typed and to.port:
            header = f"--host {to.host_header} " if to.host_header else ""
            text += "" if text.endswith("?") else "."
            text += f" `%explain {header}{typed} {quote(str(to))}` shows each hop"
        yield subject.fault(DockerKind.BROKEN_CONNECTION, text, hop.command)
