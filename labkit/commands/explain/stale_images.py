"""Why a change is not in a container: its image is older than its tag, or than its sources."""

from __future__ import annotations

import hashlib
import os
import posixpath
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path

from labkit.base.dockerapi.build_sources import FILES_MAX, list_changes
from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Finding, Subject
from labkit.commands.compose.labels import CONFIG_HASH
from labkit.commands.explain.stale_settings import RUN_ANEW, up_command

_BYTES_MAX = 16 << 20
_UPLOAD_NS = 10 * 10**9
"""A file may have changed between its upload and the start of the build."""
# `COPY . .` takes these too, but they change all the time and are no part of the application.
_INCIDENTAL = re.compile(
    r"(^|/)(\.git|\.dockerignore|\.dockerfile\.\w+|\.ipynb_checkpoints|__pycache__)(/|$)"
    r"|\.(ipynb|swp)$|compose[^/]*\.ya?ml$"
)


def outdated_image(container: Container, engine: EngineEvidence) -> Iterator[Finding]:
    """Yield how a container lags behind its image's tag, or that image behind its sources."""
    tag, details = container.config["Image"], container.details
    up = up_command(container) if container.label(CONFIG_HASH) else ""
    tagged_id = engine.get(f"/images/{tag}/json").get("Id")
    if tagged_id and tagged_id != details["Image"]:
        text = (
            f"{tag} now names another image than the one that {container.name} runs. A container "
            "keeps its image, even when it restarts"
        )
        yield container.subject.fault(
            DockerKind.OLD_IMAGE,
            text if up else f"{text}: {RUN_ANEW}",
            f"{container.docker} inspect {container.name}; {container.docker} image inspect {tag}",
            next_command=up,
        )
    else:
        mounted = [mount["Source"] for mount in details["Mounts"] if mount["Type"] == "bind"]
        yield from changed_sources(container.subject, tag, mounted, engine, up=up)


def changed_sources(
    subject: Subject, tag: str, mounted: Sequence[str], engine: EngineEvidence, *, up: str = ""
) -> Iterator[Finding]:
    """Yield the sources that have changed since a tag was built, apart from the `mounted` ones.

    `up` is the command that starts the Compose project which uses the image, if one does.
    """
    record, changes = changed_since_build(tag, mounted, engine, is_service=bool(up))
    if not changes:
        return
    text = f"the image {tag} is older than its sources ({list_changes(changes)})"
    is_dockerfile = f"{record['dockerfile']} changed" in changes
    yield subject.fault(
        DockerKind.CHANGED_DOCKERFILE if is_dockerfile else DockerKind.CHANGED_SOURCES,
        text if up else f"{text}: build it again, and run a new container",
        f"docker image inspect {tag}",
        next_command=up and f"{up} --build",
    )


def dockerfile_of(record: Json) -> Path:
    return Path(record["directory"], record["dockerfile"])


def built_dockerfile(tag: str, image: str, engine: EngineEvidence) -> str:
    """Return the Dockerfile of an image that the user has built, or "" if it has changed since."""
    record = engine.get("/build/record", tag=tag) if engine.client.lab_node else {}
    if record.get("directory") and image in (tag, record["image"]):
        with suppress(OSError):
            file = dockerfile_of(record)
            content = file.read_bytes() if file.is_file() else b""
            if hashlib.sha256(content).hexdigest() == record["dockerfile_digest"]:
                return content.decode(errors="replace")
    return ""


def changed_since_build(
    tag: str, mounted: Sequence[str], engine: EngineEvidence, *, is_service: bool = False
) -> tuple[Json, list[str]]:
    """Return the record of a tag's build, and a phrase such as `app.py changed` for each source."""
    record = engine.get("/build/record", tag=tag) if engine.client.lab_node else {}
    # After a build of app:2, it is no mistake to run app:1.
    if not os.path.isdir(record.get("directory", "")) or (record["superseded"] and not is_service):
        return record, []
    if record["image"] != engine.get(f"/images/{tag}/json").get("Id"):
        return record, []
    mounts = [os.path.realpath(source) for source in mounted]
    changes = []
    for path, change in sorted(_file_changes(record).items()):
        is_mounted = any(map(Path(record["directory"], path).is_relative_to, mounts))
        if not _INCIDENTAL.search(path) and (path == record["dockerfile"] or not is_mounted):
            changes.append(f"{path} {change}")
    return record, changes


def _file_changes(record: Json) -> dict[str, str]:
    """Return what has happened to the files that a build read from its context, by path."""
    from labkit.commands.docker.image.build_context import local_context
    from labkit.commands.docker.image.local_tar import walk

    directory, dockerfile = Path(record["directory"]), record["dockerfile"]
    contents = {}
    for step in record["steps"]:
        for path, signature in step["files"].items():
            if not path.startswith("/"):
                contents[path] = signature.split(" ")[1:3]
    if record["dockerfile_digest"]:
        contents[dockerfile] = ["file", record["dockerfile_digest"]]
    changes = {path: "was removed" for path in contents if not os.path.lexists(directory / path)}
    stdin = None if (directory / dockerfile).exists() else b""
    rules = local_context(directory, directory, dockerfile, stdin).rules
    for path, entry in islice(walk(directory, rules), FILES_MAX):
        info = entry.stat(follow_symlinks=False)
        after_start_ns = info.st_ctime_ns - record["started_ns"]
        is_readable = entry.is_file(follow_symlinks=False) and info.st_size <= _BYTES_MAX
        if path not in contents:
            if posixpath.dirname(path) in contents and after_start_ns > 0 and path != dockerfile:
                changes[path] = "was added"
        elif is_readable and after_start_ns > -_UPLOAD_NS:
            digest = hashlib.sha256(Path(entry).read_bytes()).hexdigest()
            if contents[path] != ["file", digest]:
                changes[path] = "changed"
    return changes
