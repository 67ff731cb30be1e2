"""Finding the containers that mount something from a directory."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.lab.lab_state import DISK
from labkit.base.lab.paths import LabPaths
from labkit.client.engine_api import EngineApi
from labkit.client.ownership.engine_objects import Engine
from labkit.client.ownership.lab_objects import Lab, node_engine
from labkit.client.spawn import ensure_daemon


def mounts_in(directory: Path) -> dict[Path, str]:
    """Return the mounted paths at or below `directory`, each with the name of a container.

    Stopped containers count too. Those of an engine that does not answer cannot.
    """
    mounts, real = {}, directory.resolve()
    for engine in _engines():
        with closing(engine.client), suppress(LabkitError):
            for container in engine.list_all("container"):
                for mount in container.get("Mounts") or ():
                    if mount.get("Type") != "bind":
                        continue
                    source = Path(os.path.realpath(mount["Source"]))
                    if source.is_relative_to(real) and os.path.exists(source):
                        name = container["Names"][0].lstrip("/")
                        mounts[directory / source.relative_to(real)] = name
    return mounts


def _engines() -> Iterator[Engine]:
    paths = LabPaths.from_environment()
    if paths.host_data().exists() or (paths.home / DISK).exists():  # else the lab has never run
        with suppress(LabkitError):
            ensure_daemon(paths)
            yield from map(node_engine, {"default", *Lab().inventory()["running"]})
    with suppress(LabkitError):
        selected = Engine(EngineApi.from_environment())
        if "://" in selected.place:
            yield selected
