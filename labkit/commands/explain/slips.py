"""Settings of a running container that are valid, but look like a slip. Each is an open point."""

from __future__ import annotations

import re
from collections.abc import Iterator
from difflib import get_close_matches
from enum import auto

from labkit.client.diagnosis.docker_facts import SWARM_SERVICE, Container
from labkit.client.diagnosis.findings import Finding, Kind
from labkit.client.diagnosis.model import listed
from labkit.commands.explain.context import Context

_PATH = re.compile(r"""(['"])(/[^'"\n]+)\1|(?<![^\s=(\[])(/\S+)""")
_PUNCTUATION = "/.,:;!?)]'\""


class SlipKind(Kind):
    """The kind of a slip."""

    ONLY_EXPOSED = auto()
    UNUSED_VERSION = auto()
    MISSPELT_MOUNT = auto()


def likely_slips(context: Context, container: Container, log: str) -> Iterator[Finding]:
    """Yield the slips in a container that was started by hand. `log` is what may be quoted."""
    if not container.label(SWARM_SERVICE):
        yield from _only_exposed(context, container)
        yield from _unused_newer_version(context, container)
        yield from _misspelt_mount_point(context, container, log)


def _only_exposed(context: Context, container: Container) -> Iterator[Finding]:
    exposed = set(container.config.get("ExposedPorts") or ())
    # In Compose files, `expose` is a common note on a port that is meant to be private.
    if not exposed or container.bindings or container.label("com.docker.compose.project"):
        return
    built = context.engine(container.node).image_config(container.details["Image"])
    if added := sorted(exposed - set(built.get("ExposedPorts") or ())):
        yield container.subject.doubt(
            SlipKind.ONLY_EXPOSED,
            f"{container.title} was started with `--expose` for {listed(added)}, which publishes "
            "nothing. To reach it from the host, use `-p`",
            f"{container.docker} port {container.name}",
        )


def _unused_newer_version(context: Context, container: Container) -> Iterator[Finding]:
    repository, _, tag = container.config["Image"].rpartition(":")
    if not (repository and tag.isdecimal()):
        return
    newer = f"{repository}:{int(tag) + 1}"
    image = context.engine(container.node).get(f"/images/{newer}/json")
    used = {other.details["Image"] for other in context.facts.engines.containers}
    if image and image["Id"] not in used:
        yield container.subject.doubt(
            SlipKind.UNUSED_VERSION,
            f"{container.title} runs {repository}:{tag}, and no container uses {newer}. "
            "A container keeps the image from which it was created",
            f"{container.docker} images {repository}",
        )


def paths_in(log: str) -> list[str]:
    """Return the absolute paths in a log, each up to its closing quote or the end of its word."""
    return sorted({quoted or word.rstrip(_PUNCTUATION) for _, quoted, word in _PATH.findall(log)})


def _misspelt_mount_point(context: Context, container: Container, log: str) -> Iterator[Finding]:
    targets = [mount["Destination"] for mount in container.details["Mounts"]]
    named = paths_in(log)
    for target in targets:
        if re.search(rf"{re.escape(target)}(?![\w-])", log):  # the program knows the mount
            continue
        similar = get_close_matches(target, named, n=1, cutoff=0.8)
        if not similar:
            continue
        entries = context.facts.files(container, similar).entries
        if similar[0] in entries and entries[similar[0]] is None:
            yield container.subject.doubt(
                SlipKind.MISSPELT_MOUNT,
                f"{container.title} has a mount at {target}, but its log names {similar[0]}, "
                "which does not exist in it",
                f"{container.docker} inspect -f '{{{{json .Mounts}}}}' {container.name}",
            )
