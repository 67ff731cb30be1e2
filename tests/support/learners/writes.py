"""A learner's writes inside a chapter's files, volumes, claims and nodes."""

from __future__ import annotations

import io
import random
import re
import tarfile
from collections.abc import Iterator
from contextlib import chdir, closing, contextmanager
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client import ensure_daemon
from labkit.client.ownership import removal
from labkit.client.ownership.engine_objects import Engine
from labkit.client.ownership.lab_objects import node_engine
from labkit.client.selection import Selection
from labkit.commands.lab.trash import run
from labkit.commands.surface import BufferSurface

from .decoys import lab_api, succeed

PREFIX = ".learners-note-"
"""Hidden, so that it does not change what a chapter's `ls` shows."""
NODE_DIRECTORY = "/srv"


def trash(*args: str) -> BufferSurface:
    surface = BufferSurface()
    assert run(args, surface, "labkit trash", LabPaths.from_environment()) == 0
    return surface


def restore_all() -> list[str]:
    """Restore every item, newest first, and return the names of the new volumes."""
    identifiers = re.findall(r"(?m)^[0-9a-f]{8}\b", trash().stdout)
    output = trash("restore", *identifiers).stdout if identifiers else ""
    return re.findall(r"as the volume (\S+)\. ", output)


@contextmanager
def mounted(node: str, source: str) -> Iterator[tuple[Engine, str]]:
    """Yield an engine, and the path for `docker cp` of a container with `source` at /data."""
    docker = "docker" if node == "default" else f"docker on {node}"
    output = succeed(f"{docker} create -q -v {source}:/data busybox")
    container, engine = output.split()[0], node_engine(node, LabPaths.from_environment())
    with closing(engine.client):
        try:
            yield engine, f"/containers/{container}/archive"
        finally:
            engine.send("DELETE", f"/containers/{container}")


def archive_of(node: str, source: str) -> tarfile.TarFile:
    with mounted(node, source) as (engine, path):
        body = engine.client.request("GET", path, query={"path": "/data"}).body
    return tarfile.open(fileobj=io.BytesIO(body))


class Writes:
    """The files that a learner has written into what `owner` created. Each holds its own name."""

    def __init__(self, owner: str, notebooks: Path, seed: object = 0) -> None:
        self.owner, self.notebooks = owner, notebooks
        self.random = random.Random(f"writes {seed}")
        self.written: dict[str, Path | tuple[str, str]] = {}

    def places(self) -> list[Path | tuple[str, str]]:
        """Return directories, and pairs of a node and a volume or directory on it."""
        ensure_daemon(LabPaths.from_environment())
        places: list[Path | tuple[str, str]] = []
        for marker in sorted(self.notebooks.glob("work-*/.labkit-id")):
            below = [path for path in sorted(marker.parent.iterdir()) if path.is_dir()]
            places += [marker.parent, *(path for path in below if path.owner() == marker.owner())]
        running = lab_api("GET", "/v1/inventory")["running"]
        for entry in removal.existing(self.owner, Selection.from_environment()):
            if entry.kind == "volume":
                places.append((entry.place, entry.name))
            elif entry.kind == "node" and entry.name in running:
                places.append((entry.name, NODE_DIRECTORY))
        return places + sorted(LabPaths.from_environment().home.glob("kube/volumes/pvc-*"))

    def write_everywhere(self) -> None:
        for place in self.places():
            self.write(place)

    def write(self, place: Path | tuple[str, str]) -> None:
        name = f"{PREFIX}{self.random.getrandbits(48):x}"
        if isinstance(place, Path):
            (place / name).write_text(name)
        else:
            archive, member = io.BytesIO(), tarfile.TarInfo(name)
            member.size = len(name)
            with tarfile.open(fileobj=archive, mode="w") as tar:
                tar.addfile(member, io.BytesIO(name.encode()))
            with mounted(*place) as (engine, path):
                engine.client.request("PUT", path, query={"path": "/data"}, body=archive.getvalue())
        self.written[name] = place

    def lost(self) -> list[str]:
        """Restore the trash, and return the writes that are still missing."""
        with chdir(self.notebooks):
            volumes = restore_all()
        contents = set()
        for place in {self.notebooks, *self.places(), *(("default", name) for name in volumes)}:
            contents |= self.read(place)
        for name in volumes:
            succeed(f"docker volume rm {name}")
        return [
            f"{name} in {place}" for name, place in self.written.items() if name not in contents
        ]

    def read(self, place: Path | tuple[str, str]) -> set[str]:
        if isinstance(place, Path):
            return {path.read_text() for path in place.rglob(f"{PREFIX}*")}
        with archive_of(*place) as tar:
            members = [member for member in tar if PREFIX in member.name]
            return {tar.extractfile(member).read().decode() for member in members}
