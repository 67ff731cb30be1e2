"""The images that a chapter's cells would pull, as far as their text shows."""

from __future__ import annotations

import contextlib
import re
import shlex
from collections.abc import Iterator

from labkit.base.errors import LabkitError
from labkit.commands import docker
from labkit.commands.grammar.flags import parse_flags
from labkit.lessons.outline.lesson import Lesson, Step
from labkit.records.course.image_lock import lock_key

_RUN = re.compile(r"[%!]docker (?:container )?(run|create|service create) (.+)")
_USED = re.compile(r"""(?:^FROM +|\bimage: +|--image[= ])["']?([^\s"',}]+)""", re.MULTILINE)
_PROVIDED = re.compile(
    r"(?:\bbuild\b.* (?:-t|--tag)|^FROM .* (?i:as)|docker (?:pull|tag|commit)\b.*) +([\w./:-]+)",
    re.MULTILINE,
)


def undeclared_images(lesson: Lesson) -> dict[str, Step]:
    """Return each image that is neither declared, built nor pulled, with the first step to use it.

    A cell that is meant to fail may name an image that does not exist, and is passed over.
    """
    sources = {step.id: step.source.replace("\\\n", " ") for step in lesson.steps}
    provided = ["scratch", *_PROVIDED.findall("\n".join(sources.values()))]
    for part in lesson.parts:
        provided += part.names.get("images", ())
    repositories = {name.partition(":")[0] for name in provided}
    undeclared: dict[str, Step] = {}
    for step in lesson.steps:
        declared = {lock_key(name) for part in lesson.parts[: step.part] for name in part.pulls}
        for name in () if step.exit_status else _images_in(sources[step.id]):
            with contextlib.suppress(LabkitError):  # a name with a variable is no valid reference
                if lock_key(name) not in declared and name.partition(":")[0] not in repositories:
                    undeclared.setdefault(name, step)
    return undeclared


def _images_in(source: str) -> Iterator[str]:
    yield from _USED.findall(source)
    for name, line in _RUN.findall(source):
        with contextlib.suppress(LabkitError, ValueError):
            table = docker.COMMANDS.index[name].table
            yield from parse_flags(table, shlex.split(line), interspersed=False)[1][:1]
