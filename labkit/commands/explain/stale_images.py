"""Why a change is not in a container: its image is older than its tag, or than its sources."""

from __future__ import annotations

import hashlib
import os
import posixpath
import re
from collections.abc import Sequence
from itertools import islice
from pathlib import Path

from labkit.base.dockerapi.build_sources import FILES_MAX, list_changes
from labkit.base.types import Json
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.commands.compose.labels import CONFIG_HASH

_BYTES_MAX = 16 << 20
_UPLOAD_NS = 10 * 10**9
"""A file may have changed between its upload and the start of the build."""
# `COPY . .` takes these too, but they change all the time and are no part of the application.
_INCIDENTAL = re.compile(
    r"(^|/)(\.git|\.dockerignore|\.dockerfile\.\w+|\.ipynb_checkpoints|__pycache__)(/|$)"
    r"|\.(ipynb|swp)$|compose[^/]*\.ya?ml$"
)


def explain_stale_container(container: Json, engine: EngineEvidence) -> str | None:
    """Return how a container, given by its details, lags behind its tag or sources, or None."""
    name, tag = container["Name"].lstrip("/"), container["Config"]["Image"]
    is_service = CONFIG_HASH in (container["Config"].get("Labels") or {})
    tagged_id = engine.get(f"/images/{tag}/json").get("Id")
    if tagged_id and tagged_id != container["Image"]:
        fix = "`%compose up -d` replaces it" if is_service else "remove it and run a new one"
        return (
            f"{tag} now names another image than the one that {name} runs. A container keeps its "
            f"image, even when it restarts: {fix}"
        )
    mounted = [mount["Source"] for mount in container["Mounts"] if mount["Type"] == "bind"]
    return explain_stale_image(tag, mounted, engine, is_service=is_service)


def explain_stale_image(
    tag: str, mounted: Sequence[str], engine: EngineEvidence, *, is_service: bool = False
) -> str | None:
    """Return which sources have changed since a tag was built, apart from the `mounted` ones."""
    _, changes = changed_since_build(tag, mounted, engine, is_service=is_service)
    if not changes:
        return None
    fix = "`%compose up -d --build`" if is_service else "build it again, and run a new container"
    return f"the image {tag} is older than its sources ({list_changes(changes)}): {fix}"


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
    for path, change in sorted(_changed_sources(record).items()):
        is_mounted = any(map(Path(record["directory"], path).is_relative_to, mounts))
        if not _INCIDENTAL.search(path) and (path == record["dockerfile"] or not is_mounted):
            changes.append(f"{path} {change}")
    return record, changes


def _changed_sources(record: Json) -> dict[str, str]:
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
