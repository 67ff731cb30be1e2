"""The findings that a container has in Docker, Swarm and Kubernetes alike."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import (
    Finding,
    Severity,
    Subject,
    quoted,
    unix_time,
)
from labkit.client.diagnosis.logs import last_error, log_excerpt
from labkit.client.diagnosis.model import listed
from labkit.client.diagnosis.mounts import Filesystem, PathError
from labkit.client.diagnosis.traffic import Traffic
from labkit.client.targets.selection import DEFAULT_NODE
from labkit.commands.explain.context import ADDED, Context
from labkit.commands.explain.stale_images import changed_sources

_REWRITTEN = re.compile(r"/(tmp|run|etc|dev|var(?!/www))\b|.*(/\.|\.(pyc|log|pid|lock)$)")
"""The paths of an image that programs and their entrypoints change as a matter of course."""
_EDITS_MAX = 20
_STAND_IN_WARNING = re.compile(r"(?m)^warning: this stand-in .*\n?.*")
_NO_CONNECTION = re.compile(
    r"(?i)connection refused|ECONNREFUSED|bad address|no route to host|name or service not known"
)


def file_findings(
    context: Context, filesystem: Filesystem, errors: Sequence[PathError], *, is_failing: bool
) -> list[Finding]:
    """Return what the files explain; failing that, what is odd about the mounts."""
    is_failing = is_failing or context.status in (403, 404, 500)
    findings = [*filesystem.explain(errors, is_failing=is_failing)][:2]
    if not findings and context.is_detailed and not 0 < context.status < 400:
        earlier = [*filesystem.explain(errors, is_failing=True)][:1]
        findings = [replace(finding, severity=Severity.NOTE) for finding in earlier]
    findings += filesystem.changes()
    if not findings:
        findings += filesystem.oddities(is_detailed=context.is_detailed or is_failing)
    return [*filesystem.unused(), *findings]


def log_notes(context: Context, filesystem: Filesystem, log: str, logs: str) -> Iterator[Finding]:
    """Yield what the log of a running container, which the command `logs` prints, may explain."""
    container, name = filesystem.container, filesystem.name
    has_scripts = any("initdb.d" in mount.target for mount in filesystem.files.mounts)
    is_refusing = re.search("authentication failed|does not exist", log)
    if "Skipping initialization" in log and (has_scripts or is_refusing or context.is_detailed):
        yield container.subject.note(
            DockerKind.SKIPPED_INITIALIZATION,
            f"{name} has logged “Skipping initialization”. The official postgres image applies "
            "POSTGRES_PASSWORD, POSTGRES_USER, POSTGRES_DB and the scripts in "
            "/docker-entrypoint-initdb.d only on an empty volume, so later changes have no effect",
            logs,
        )
    if warning := _STAND_IN_WARNING.search(log):
        text = f"the image of {name} is a stand-in, and warns that the official one would differ"
        yield container.subject.doubt(
            DockerKind.STAND_IN, text, logs, output=log_excerpt(warning[0])
        )
    is_unbuffered = container.variables.get("PYTHONUNBUFFERED") or container.config.get("Tty")
    if log.strip() or is_unbuffered:
        return
    for process in filesystem.files.processes:
        has_own_code = any(arg == "-c" or arg.endswith(".py") for arg in process["argv"])
        if process["program"].startswith("python") and has_own_code and "-u" not in process["argv"]:
            yield container.subject.note(
                DockerKind.BUFFERED_OUTPUT,
                f"the log of {name} is empty. Without a terminal, Python buffers what a program "
                "prints: if this one should have printed something, set PYTHONUNBUFFERED=1",
                logs,
            )


def logged_error(
    context: Context,
    name: str,
    log: str,
    logs: str,
    traffic: Sequence[Traffic],
    subject: Subject,
) -> Iterator[Finding]:
    """Yield the error at the end of a running program's log, for want of a known cause."""
    lines = log.splitlines() if context.status >= 500 else log.splitlines()[-3:]
    attempts = [item.attempted for item in traffic if not item.attempted.is_from_exec]
    if attempts and attempts[-1].has_succeeded:  # such errors are over
        lines = [line for line in lines if not _NO_CONNECTION.search(line)]
    error = last_error("\n".join(lines))
    if error and not 0 < context.status < 400:
        yield subject.doubt(
            DockerKind.LOGGED_ERROR, f"{name} has logged {quoted(error)}", f"{logs} --timestamps"
        )


def quoted_log(
    name: str,
    log: str,
    logs: str,
    subject: Subject,
) -> Iterator[Finding]:
    """Yield the telling lines of a log, beside a finding that another command shows."""
    if lines := log_excerpt(log):
        yield subject.note(DockerKind.LOG_EXCERPT, f"{name} has logged this", logs, output=lines)


def edited_files(context: Context, container: Container, name: str) -> Iterator[Finding]:
    """Yield the files of its image that were changed or deleted in a running container."""
    changes = context.changes(container)
    parents = {change["Path"].rpartition("/")[0] for change in changes}
    paths = [change["Path"] for change in changes if change["Kind"] != ADDED]
    paths = [path for path in paths if path not in parents and not _REWRITTEN.match(path)]
    if not (paths := paths[:_EDITS_MAX]):
        return
    # A directory counts as changed even after a file was created in it and removed again.
    files, edited = context.facts.files(container, paths), []
    for path in paths:
        entry = files.entries.get(path)
        if not (entry and entry.is_directory) and not files.mount_at(path):
            edited.append(path)
    if edited:
        yield container.subject.doubt(
            DockerKind.EDITED_IN_CONTAINER,
            f"{name} differs from its image in {listed(edited)}, which was changed or deleted "
            "inside it. A new container would have the image’s version",
            f"{container.docker} diff {container.name}",
        )


def rebuilt_image(
    context: Context, container: Container, name: str, remedy: str
) -> Iterator[Finding]:
    """Yield how the image of a task or Pod lags behind its tag or sources on the lab host."""
    engine, tag = context.engine(DEFAULT_NODE), container.config["Image"].partition("@")[0]
    image, command = engine.get(f"/images/{tag}/json"), f"docker image inspect {tag}"
    if not image or not container.is_live:
        return
    if image["Id"] == container.details["Image"]:
        sources = [mount["Source"] for mount in container.details["Mounts"]]
        yield from changed_sources(container.subject, tag, sources, engine)
    elif unix_time(image["Metadata"]["LastTagTime"]) > unix_time(container.details["Created"]):
        yield container.subject.fault(
            DockerKind.OLD_IMAGE,
            f"{name} runs an old image: {tag} was rebuilt or tagged after its start, and an "
            f"unchanged name starts no update. Use a new tag for each build, with {remedy}",
            command,
        )
