"""Remedies for the files of one Docker host. Each yields sentences that say what it did.

A database is rebuilt under another name and replaces the damaged one last, so an interrupted repair
can be repeated.
"""

from __future__ import annotations

import json
import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

from labkit.base.dockerapi.ids import short_id
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.daemon.docker_host.host import shared_images
from labkit.daemon.docker_host.image_cache import open_cache
from labkit.daemon.repair.damage import Damage, host_directories
from labkit.daemon.repair.integrity import open_read_only
from labkit.daemon.repair.lost_and_found import LostAndFound, keep_as_volume
from labkit.host.engine.core.records import open_database
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import ImageIndex
from labkit.host.image.store.reindex import reindex

_DATABASE_FILES = ("", "-wal", "-shm")


def rebuild_engine_database(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Keep the readable rows. The engine finds the other volumes by their directories."""
    host, fresh = damage.subject, _fresh_path(damage.path)
    open_database(fresh).close()
    _copy_readable_rows(damage.path, fresh)
    with closing(sqlite3.connect(fresh)) as database:
        kept = {row[0] for row in database.execute("SELECT id FROM containers")}
    for directory in sorted(host.glob("docker/containers/*")):
        if directory.name not in kept:
            yield _keep_container_files(host, directory.name, lost)
    _replace_database(damage.path, fresh, lost)
    volumes = list(filter(os.listdir, host.glob("docker/volumes/*/_data")))
    yield f"Rebuilt it. Containers: {len(kept)}; volumes with data: {len(volumes)}."
    yield "Networks, empty volumes and the labels of volumes remain only if they were readable."


def rewrite_snapshot(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Record again which layers are below a container's writable layer."""
    host, layer = damage.subject, damage.path.parent
    with closing(open_read_only(host / "engine.sqlite")) as database:
        query = "SELECT json_extract(definition, '$.image_id') FROM containers WHERE id = ?"
        (image_id,) = database.execute(query, (layer.name,)).fetchone()
    with closing(ImageIndex(host / "docker/image.db")) as index:
        diff_ids = [diff_id for diff_id, _ in index.image_layers(image_id)]
    if not diff_ids:  # its image was removed by force
        yield _keep_container_files(host, layer.name, lost)
        return
    record = {"image": image_id, "diff_ids": diff_ids, "overlay": (layer / "diff").is_dir()}
    lost.move(damage.path)
    replace_file(damage.path, json.dumps({**record, "plain": True}))
    yield "Rewrote it."


def _keep_container_files(host: Path, container_id: str, lost: LostAndFound) -> str:
    layer = host / "docker/overlay2" / container_id
    files = layer / "diff" if (layer / "diff").exists() else layer / "merged"
    outcome = "it had written no files"
    if files.is_dir() and os.listdir(files):
        volume = keep_as_volume(files, host, f"recovered-{short_id(container_id)}")
        outcome = f"the files that it wrote are in the volume {volume}"
    lost.move(layer)
    lost.move(host / "docker/containers" / container_id)
    return f"Container {short_id(container_id)} is lost; {outcome}."


def rebuild_image_index(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Register every image that the blobs hold, with the names that are still readable."""
    root, fresh = damage.path.parent, _fresh_path(damage.path)
    ImageIndex(fresh).close()
    _copy_readable_rows(damage.path, fresh)
    with closing(ImageIndex(fresh)) as index:
        for path in reindex(root, index):
            lost.move(path)
        if damage.subject.name == "default":
            _restore_loans(lost.home, root, index)
        images = index.images()
        named = [image for image in images if index.tags_of(image.id)]
    _replace_database(damage.path, fresh, lost)
    yield f"Rebuilt it. Images: {len(images)}; with a name: {len(named)}."
    if len(named) < len(images):
        yield "`docker images -a` lists the others. Tag, pull or build them again."


def _restore_loans(home: Path, root: Path, index: ImageIndex) -> None:
    """Record which layers the nodes use in place, so that the lab host keeps them."""
    for node in host_directories(home)[1:]:
        # If a node's index is damaged too, its rebuilt store borrows nothing.
        with (
            suppress(sqlite3.DatabaseError),
            closing(open_read_only(node / "docker/image.db")) as database,
        ):
            rows = database.execute("SELECT diff_id FROM layers WHERE root != ''")
            index.lend([row[0] for row in rows], os.path.relpath(node / "docker", root))


def repair_layers(paths: LabPaths, host: Path) -> Iterator[str]:
    """Compare all layers of a host with their blobs, and unpack the damaged ones again."""
    cache = open_cache(paths)
    with closing(ImageStore(host / "docker", shared=shared_images(paths), cache=cache)) as store:
        local_layers = [layer.diff_id for layer in store.index.layers() if not layer.root]
        for diff_id in store.repair_layers(local_layers):
            yield f"Layer {short_id(diff_id)} of host {host.name} was damaged. Unpacked it again."
        damaged_blobs = {
            digest for digest in store.blobs.all() if not store.blobs.is_intact(digest)
        }
        for digest in damaged_blobs:
            cache.remove_blob(digest)
        for image in store.images():
            blobs = {digest for digest, _, _ in store.index.image_blobs(image.id)}
            if blobs & damaged_blobs or store.blobs.find(image.id) is None:
                name = ", ".join(image.repo_tags) or short_id(image.id)
                yield (
                    f"Image {name} of host {host.name} has a damaged or missing blob. "
                    "Remove it with docker rmi, then pull or build it again."
                )


def _fresh_path(database: Path) -> Path:
    """Return the name of a new database. SQLite opens it by name, so `replacing` cannot."""
    for suffix in _DATABASE_FILES:
        Path(f"{database}.new{suffix}").unlink(missing_ok=True)  # from an interrupted repair
    return Path(f"{database}.new")


def _replace_database(database: Path, fresh: Path, lost: LostAndFound) -> None:
    for suffix in _DATABASE_FILES:
        lost.move(Path(f"{database}{suffix}"))
    fresh.rename(database)


def _copy_readable_rows(damaged: Path, fresh: Path) -> None:
    """Fill each table of `fresh` with the rows before the first error in `damaged`."""
    if not damaged.exists() or not damaged.stat().st_size:
        return  # SQLite would delete the log of an empty database
    with closing(sqlite3.connect(fresh)) as target, target:
        target.execute("PRAGMA foreign_keys = ON")
        tables = "SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY rowid"
        for (table,) in target.execute(tables).fetchall():
            for row in _readable_rows(damaged, table):
                values = ", ".join("?" * len(row))
                with suppress(sqlite3.IntegrityError):  # it refers to a lost row
                    target.execute(f"INSERT INTO {table} VALUES ({values})", row)  # noqa: S608


def _readable_rows(damaged: Path, table: str) -> Iterator[tuple[object, ...]]:
    with suppress(sqlite3.DatabaseError), closing(open_read_only(damaged)) as source:
        # This also makes SQLite accept a file that is shorter than its header says.
        source.execute("PRAGMA writable_schema = ON")
        for row in source.execute(f"SELECT * FROM {table} NOT INDEXED"):  # noqa: S608
            # The rest of a page that was cut reads as zeros.
            if not any(isinstance(value, str) and "\0" in value for value in row):
                yield row
