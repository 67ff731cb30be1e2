"""The parts of the build context that a build reads, so that a client need not list the rest."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable

from labkit.base.dockerapi.git_context import is_git_url
from labkit.host.image.builder.dockerfile.instructions import (
    Add,
    Copy,
    Instruction,
    OnBuild,
    Run,
    Stage,
)
from labkit.host.image.model import Image

_PATHS_MAX = 1000
_NOT_LITERAL = re.compile(r"""[$"'`\\]|^[!\s]|\s$|^$""")
"""A path that only its step can expand, that a client would misread, or that is the root."""


def context_paths(stages: Iterable[Stage], images: Iterable[Image]) -> list[str] | None:
    """Return the patterns of what `stages` read, or None if that may be anything.

    `COPY src/*.py main.js /app/` gives `main.js` and `src/*.py`. `COPY $NAME /` gives None, and so
    does an ONBUILD, in a stage or in one of the base `images`.
    """
    steps = [step for stage in stages for step in stage.steps]
    has_triggers = any(isinstance(step, OnBuild) for step in steps)
    if has_triggers or any(image.defaults.get("OnBuild") for image in images):
        return None
    sources = [source for step in steps for source in _sources(step)]
    paths = {posixpath.normpath(f"/{source}").lstrip("/") for source in sources}
    if len(paths) > _PATHS_MAX or any(_NOT_LITERAL.search(text) for text in (*sources, *paths)):
        return None
    return sorted(paths)


def _sources(step: Instruction) -> list[str]:
    if isinstance(step, Run):
        binds = [mount for mount in step.mounts if mount.kind == "bind" and not mount.origin]
        return [mount.source or "." for mount in binds]
    if not isinstance(step, Copy) or step.flags.origin:
        return []
    sources = [source for source in step.sources if not source.startswith("<<")]
    if isinstance(step, Add):
        return [source for source in sources if not ("://" in source or is_git_url(source))]
    return sources
