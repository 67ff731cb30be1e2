"""Files that are missing because a build step wrote them to a cache mount."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence

from labkit.client.diagnosis.mounts import path_errors

STAGE_START = re.compile(r"(?mi)^(?= *FROM )")
_PYTHON_LIBRARIES = re.compile(r"(site|dist)-packages$|/\.?venv$|/lib/python[\d.]*$")


def step_mounts(step: str, kind: str) -> Iterator[dict[str, str]]:
    """Yield the options of each `--mount` of a type in a RUN instruction."""
    for text in re.findall(r"--mount=(\S+)", step):
        options = dict(option.partition("=")[::2] for option in text.replace('"', "").split(","))
        options.setdefault("target", options.get("dst") or options.get("destination") or "")
        if options.get("type") == kind:
            yield options


def _cache_targets(stage: str) -> Iterator[str]:
    workdir = "/"
    for line in re.findall(r"(?m)^[ \t]*[^#\s].*", stage):
        if setting := re.match(r"(?i) *WORKDIR +(\S+)", line):
            workdir = posixpath.join(workdir, setting[1])
        for mount in step_mounts(line, "cache"):
            yield posixpath.normpath(posixpath.join(workdir, mount["target"]))


def explain_cached_paths(stage: str, paths: Sequence[str]) -> str | None:
    """Return the cache mount in a stage's instructions that holds one of the missing paths."""
    for target in _cache_targets(stage):
        if any(f"{path}/".startswith(f"{target}/") for path in paths):
            return (
                f"a RUN has a cache mount at {target}. It hides the image’s files there, and what "
                "the step installs there stays in the cache, outside the image: cache only the "
                "downloads, as in /root/.npm or /root/.cache/pip"
            )
    return None


def explain_cache_mount(stage: str, output: str, workdir: str) -> str | None:
    """Return the cache mount that holds a file or a module which a program misses, or None."""
    errors = path_errors(output, workdir)
    paths = [error.path for error in errors if error.kind in ("missing", "module")]
    if "No module named" in output:
        paths = [target for target in _cache_targets(stage) if _PYTHON_LIBRARIES.search(target)]
    return explain_cached_paths(stage, paths)
