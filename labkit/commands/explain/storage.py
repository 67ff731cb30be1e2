"""Where a container keeps data that a new one would not have, and volumes that are not in use."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator

from labkit.client.diagnosis.docker_facts import docker_command
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.file_facts import Files, Mount
from labkit.client.diagnosis.findings import Finding, Section, Severity, Subject, ago, unix_time
from labkit.client.diagnosis.model import listed
from labkit.client.diagnosis.traffic import CURRENT_S
from labkit.client.targets.selection import DEFAULT_NODE
from labkit.commands.explain.context import DELETED, Context
from labkit.commands.explain.observation import Observation

_SCRATCH = re.compile(r"/(tmp|run|etc|dev|usr|var/(cache|log|run|tmp|lib/nginx))\b|.*(/\.|\.pyc$)")


def unused_volumes(context: Context) -> Iterator[Section]:
    """Yield the new named volumes that no container mounts, as a failed deployment leaves them."""
    node = context.facts.engine.lab_node or DEFAULT_NODE
    unused = context.engine(node).get("/volumes", filters={"dangling": ["true"]})
    for volume in unused.get("Volumes") or ():
        name, created = volume["Name"], volume.get("CreatedAt")
        is_new = created and time.time() - unix_time(created) < CURRENT_S
        if is_new and not re.fullmatch("[0-9a-f]{64}", name):
            text = (
                f"no container mounts the volume {name}, which was created "
                f"{ago(unix_time(created))}. If one should, it is missing or mounts something else"
            )
            command = f"{docker_command(node)} ps -a --filter volume={name}"
            finding = Subject("volume", name).doubt(DockerKind.UNUSED_VOLUME, text, command)
            yield Section(f"volume {name}", [finding])


def old_volumes(seen: Observation) -> Iterator[Finding]:
    """Yield the volumes that hide newer files of a container's image."""
    container = seen.container
    for mount in seen.filesystem.files.mounts:
        if not mount.outdated:
            continue
        filled_s = unix_time(seen.engine.get(f"/volumes/{mount.source}")["CreatedAt"])
        image = seen.engine.get(f"/images/{container.details['Image']}/json")
        if filled_s < unix_time(image["Created"]):
            yield seen.subject.fault(
                DockerKind.OLD_VOLUME,
                f"{mount} is older than the image of {seen.name}, and hides the image’s "
                f"version of {listed(mount.outdated)}. A volume is filled only while it is "
                "empty: mount it only where the data is, or replace it if it has none",
                f"{container.docker} volume inspect {mount.source}",
            )


def unsaved_data(seen: Observation) -> Iterator[Finding]:
    """Yield where a container has files that a new one would not have."""
    container, files = seen.container, seen.filesystem.files
    unused = files.empty_mounts()
    if not (seen.context.is_detailed or unused):
        return
    severity, beside, remedy = Severity.NOTE, "", "mount a named volume at that path"
    # Beside an empty volume that was meant for it, data elsewhere is no detail.
    if meant := [mount for mount in unused if mount.kind != "tmpfs" and not mount.is_anonymous]:
        severity, beside = Severity.DOUBT, f", while {meant[0]} is empty"
        remedy = "move that mount to this path"
    for mount in files.mounts:
        if names := _anonymous_data(files, mount):
            text = (
                f"{seen.name} has {listed(names)} in {mount}{beside}. After `rm` or `down`, a "
                f"new container gets an empty one: if that is data to keep, {remedy}"
            )
            yield seen.subject.finding(severity, DockerKind.UNSAVED_DATA, text, seen.inspect)
    if paths := _written_outside_mounts(seen):
        text = (
            f"{seen.name} has written {listed(paths)} outside any volume, so that is lost "
            f"when the container is removed or recreated{beside}"
        )
        command = f"{container.docker} diff {container.name}"
        yield seen.subject.finding(severity, DockerKind.UNSAVED_DATA, text, command)


def _anonymous_data(files: Files, mount: Mount) -> list[str]:
    """Return the names in an anonymous volume that the image has not filled."""
    entry, built = files.entries.get(mount.target), files.image.get(mount.target)
    if not (mount.is_anonymous and entry) or (built and built.names):
        return []
    return [name for name in entry.names if not files.has_mount(f"{mount.target}/{name}")]


def _written_outside_mounts(seen: Observation) -> list[str]:
    changes, files = seen.context.changes(seen.container), seen.filesystem.files
    parents = {change["Path"].rpartition("/")[0] for change in changes}
    paths = [change["Path"] for change in changes if change["Kind"] != DELETED]
    paths = [path for path in paths if path not in parents and not _SCRATCH.match(path)]
    return [path for path in paths if not files.mount_at(path) and "-init" not in path]
