"""The SQLite index of an image store: its names, images, layers and blobs.

Every change is one transaction, durable before the call returns (WAL, synchronous=FULL). Repository
names are canonical (`docker.io/library/alpine`); the familiar form is derived for display.
"""

from __future__ import annotations

import sqlite3
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.host.image.store.upgrade import upgrade_index

SCHEMA_VERSION = 1
SCHEMA = """
CREATE TABLE images (
    id TEXT PRIMARY KEY,
    parent TEXT NOT NULL DEFAULT '',
    created_ns INTEGER NOT NULL,
    added_ns INTEGER NOT NULL,
    last_tag_ns INTEGER NOT NULL DEFAULT 0,
    origin TEXT NOT NULL DEFAULT ''
) WITHOUT ROWID;
CREATE TABLE image_layers (
    image_id TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE,
    position INTEGER NOT NULL,
    diff_id TEXT NOT NULL,
    chain_id TEXT NOT NULL,
    PRIMARY KEY (image_id, position)
) WITHOUT ROWID;
CREATE INDEX image_layers_diff ON image_layers(diff_id);
CREATE TABLE image_blobs (
    image_id TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE,
    digest TEXT NOT NULL,
    role TEXT NOT NULL,
    media_type TEXT NOT NULL,
    PRIMARY KEY (image_id, digest)
) WITHOUT ROWID;
CREATE INDEX image_blobs_digest ON image_blobs(digest);
CREATE TABLE tags (
    name TEXT NOT NULL,
    tag TEXT NOT NULL,
    image_id TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE,
    PRIMARY KEY (name, tag)
) WITHOUT ROWID;
CREATE INDEX tags_image ON tags(image_id);
CREATE TABLE digests (
    name TEXT NOT NULL,
    digest TEXT NOT NULL,
    image_id TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE,
    PRIMARY KEY (name, digest)
) WITHOUT ROWID;
CREATE INDEX digests_image ON digests(image_id);
CREATE TABLE layers (
    diff_id TEXT PRIMARY KEY,
    size INTEGER NOT NULL,
    root TEXT NOT NULL DEFAULT ''
) WITHOUT ROWID;
CREATE TABLE layer_blobs (
    diff_id TEXT NOT NULL,
    digest TEXT NOT NULL,
    media_type TEXT NOT NULL,
    size INTEGER NOT NULL,
    PRIMARY KEY (diff_id, digest)
) WITHOUT ROWID;
CREATE INDEX layer_blobs_digest ON layer_blobs(digest);
CREATE TABLE shared_seen (
    root TEXT NOT NULL,
    image_id TEXT NOT NULL,
    PRIMARY KEY (root, image_id)
) WITHOUT ROWID;
"""

LOANS = """
CREATE TABLE IF NOT EXISTS loans (
    diff_id TEXT NOT NULL,
    borrower TEXT NOT NULL,
    PRIMARY KEY (diff_id, borrower)
) WITHOUT ROWID;
"""
"""The table of layers that other stores of the lab use in place."""

_UNSYNCED = "CREATE TABLE IF NOT EXISTS unsynced_layers (diff_id TEXT PRIMARY KEY) WITHOUT ROWID;"
"""The table of layers whose files may be only in the page cache."""

CACHED_STEP = "build-cache"
"""The origin of a row that caches one of BuildKit's steps. It is not listed as an image."""
_STEP_USES = """
CREATE TABLE IF NOT EXISTS step_uses (
    image_id TEXT PRIMARY KEY REFERENCES images(id) ON DELETE CASCADE,
    used_ns INTEGER NOT NULL,
    uses INTEGER NOT NULL
) WITHOUT ROWID;
"""
_BUILDS = """
CREATE TABLE IF NOT EXISTS builds (
    name TEXT NOT NULL,
    tag TEXT NOT NULL,
    image_id TEXT NOT NULL REFERENCES images(id) ON DELETE CASCADE,
    directory TEXT NOT NULL,
    record TEXT NOT NULL,
    PRIMARY KEY (name, tag)
);
"""
"""The last build of each tag. A later build has a higher rowid."""


@dataclass(frozen=True, slots=True)
class ImageRow:
    """The index record of one image."""

    id: str
    parent: str
    created_ns: int
    last_tag_ns: int
    origin: str
    """The image's source: a registry, `stand-in`, `build`, `load`, or '' if unknown."""


@dataclass(frozen=True, slots=True)
class LayerRow:
    """One unpacked layer. `root` is the shared store that holds it, or '' for this one."""

    diff_id: str
    size: int
    root: str


@dataclass(frozen=True, slots=True)
class LayerBlob:
    """One blob, compressed or not, that contains a layer."""

    diff_id: str
    digest: str
    media_type: str
    size: int


class ImageIndex:
    """Thread-safe access to the tables of an image store. Group changes with `transaction()`."""

    def __init__(self, path: Path, *, readonly: bool = False) -> None:
        self._lock = threading.RLock()
        self._depth = 0
        if readonly:
            self._db = _open_readonly(path)
        else:
            self._db = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
            try:
                self._prepare(path)
            except SystemFailure:
                self._db.close()
                raise

    def _prepare(self, path: Path) -> None:
        try:
            self._db.execute("PRAGMA journal_mode = WAL")
            self._db.execute("PRAGMA synchronous = FULL")
            self._db.execute("PRAGMA foreign_keys = ON")
            version = self._db.execute("PRAGMA user_version").fetchone()[0]
            if version == 0:
                self._db.executescript(
                    f"BEGIN IMMEDIATE; {SCHEMA} PRAGMA user_version = {SCHEMA_VERSION}; COMMIT;"
                )
            elif version != SCHEMA_VERSION:
                raise SystemFailure(
                    f"cannot read the image index {path.name}: unsupported schema "
                    f"version {version}",
                    hint="it was written by another version of labkit; run labkit reset to start "
                    "with an empty lab",
                )
            self._db.executescript(_UNSYNCED + LOANS + _STEP_USES + _BUILDS)
            upgrade_index(self._db, path.parent)
        except sqlite3.DatabaseError as error:
            raise SystemFailure(
                f"cannot open the image index {path.name}: {error}",
                hint="check that the disk is not full; if the file is damaged, run labkit repair",
            ) from error

    def close(self) -> None:
        with self._lock:
            self._db.close()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Commit all changes in the block atomically. Transactions may be nested."""
        with self._lock:
            if self._depth:
                yield
                return
            self._db.execute("BEGIN IMMEDIATE")
            self._depth += 1
            try:
                yield
            except BaseException:
                if self._db.in_transaction:  # on a full disk, SQLite has rolled back by itself
                    self._db.execute("ROLLBACK")
                raise
            else:
                self._db.execute("COMMIT")
            finally:
                self._depth -= 1

    @property
    def changes(self) -> int:
        """A counter of changes; cached reads remain valid while it is unchanged."""
        return self._db.total_changes

    def _query(self, query: str, *values: object) -> list[tuple[str, ...]]:
        with self._lock:
            return self._db.execute(query, values).fetchall()

    def _execute(self, query: str, *values: object) -> int:
        with self._lock:
            return self._db.execute(query, values).rowcount

    # -- images ----------------------------------------------------------------------------

    def add_image(
        self,
        row: ImageRow,
        layers: Sequence[tuple[str, str]],
        blobs: Sequence[tuple[str, str, str]],
        *,
        now_ns: int,
    ) -> None:
        """Insert an image with its layers and blobs.

        `layers` are (diff ID, chain ID), bottom first; `blobs` are (digest, role, media type).
        """
        with self.transaction():
            self._execute(
                "INSERT INTO images(id, parent, created_ns, added_ns, origin) "
                "VALUES(?, ?, ?, ?, ?) "
                # A repair registers images without knowing where they came from.
                "ON CONFLICT(id) DO UPDATE SET origin = excluded.origin WHERE origin = ''",
                row.id,
                row.parent,
                row.created_ns,
                now_ns,
                row.origin,
            )
            for position, (diff_id, chain_id) in enumerate(layers):
                self._execute(
                    "INSERT OR IGNORE INTO image_layers VALUES(?, ?, ?, ?)",
                    row.id,
                    position,
                    diff_id,
                    chain_id,
                )
            for digest, role, media_type in blobs:
                self._execute(
                    "INSERT OR IGNORE INTO image_blobs VALUES(?, ?, ?, ?)",
                    row.id,
                    digest,
                    role,
                    media_type,
                )

    def image(self, image_id: str) -> ImageRow | None:
        rows = self._images("WHERE id = ?", image_id)
        return rows[0] if rows else None

    def images(self) -> list[ImageRow]:
        return self._images("ORDER BY created_ns DESC, id")

    def images_by_prefix(self, prefix: str) -> list[str]:
        """Return up to two image IDs that begin with the hex `prefix`, enough to detect
        ambiguity.
        """
        # "g" sorts after every hex digit, so the range is a prefix search that uses the primary
        # key.
        low = f"sha256:{prefix}"
        return [
            row[0]
            for row in self._query(
                "SELECT id FROM images WHERE id >= ? AND id < ? LIMIT 2", low, low + "g"
            )
        ]

    def children(self, image_id: str) -> list[str]:
        """Return the images that are built on an image. Cached steps do not depend on it."""
        return [row.id for row in self.child_rows(image_id) if row.origin != CACHED_STEP]

    def child_rows(self, parent: str) -> list[ImageRow]:
        """Return the images whose parent is `parent`; "" selects those without one."""
        return self._images("WHERE parent = ?", parent)

    def _images(self, tail: str, *values: object) -> list[ImageRow]:
        with self._lock:
            rows = self._db.execute(
                f"SELECT id, parent, created_ns, last_tag_ns, origin FROM images {tail}",  # noqa: S608
                values,
            ).fetchall()
        return [ImageRow(*row) for row in rows]

    def remove_image(self, image_id: str) -> None:
        self._execute("DELETE FROM images WHERE id = ?", image_id)

    def image_layers(self, image_id: str) -> list[tuple[str, str]]:
        """Return (diff ID, chain ID) for each layer of an image, bottom first."""
        return [
            (row[0], row[1])
            for row in self._query(
                "SELECT diff_id, chain_id FROM image_layers WHERE image_id = ? ORDER BY position",
                image_id,
            )
        ]

    def image_blobs(self, image_id: str) -> list[tuple[str, str, str]]:
        """Return an image's blobs as (digest, role, media type).

        The role is config, manifest, index or layer.
        """
        return [
            (row[0], row[1], row[2])
            for row in self._query(
                "SELECT digest, role, media_type FROM image_blobs WHERE image_id = ?", image_id
            )
        ]

    # -- cached steps (cached_steps.py) ----------------------------------------------------

    def mark_cached_steps(self, image_ids: Iterable[str]) -> None:
        """Turn images into cached steps, and detach the images that are built on them."""
        with self.transaction():
            for image_id in image_ids:
                self._execute("UPDATE images SET origin = ? WHERE id = ?", CACHED_STEP, image_id)
            self._execute(
                "UPDATE images SET parent = '' "
                "WHERE origin != ? AND parent IN (SELECT id FROM images WHERE origin = ?)",
                CACHED_STEP,
                CACHED_STEP,
            )

    def count_step_use(self, image_id: str, *, now_ns: int) -> None:
        self._execute(
            "INSERT INTO step_uses SELECT id, ?, 1 FROM images WHERE id = ? "
            "ON CONFLICT(image_id) DO UPDATE SET used_ns = excluded.used_ns, uses = uses + 1",
            now_ns,
            image_id,
        )

    def step_uses(self) -> dict[str, tuple[int, int]]:
        """Return when each cached step was last used, and by how many builds."""
        rows = self._query(
            "SELECT id, coalesce(used_ns, added_ns), coalesce(uses, 1) "
            "FROM images LEFT JOIN step_uses ON image_id = id WHERE origin = ?",
            CACHED_STEP,
        )
        return {image_id: (int(used_ns), int(uses)) for image_id, used_ns, uses in rows}

    def record_build(self, name: str, tag: str, image_id: str, directory: str, record: str) -> None:
        values = name, tag, image_id, directory, record
        self._execute("INSERT OR REPLACE INTO builds VALUES(?, ?, ?, ?, ?)", *values)

    def previous_build(self, name: str, tag: str, directory: str) -> str:
        """Return the record of a directory's build under this tag, or else this name, or ''."""
        rows = self._query(
            "SELECT record FROM builds WHERE name = ? AND directory = ? "
            "ORDER BY tag = ? DESC, rowid DESC LIMIT 1",
            name,
            directory,
            tag,
        )
        return rows[0][0] if rows else ""

    def build(self, name: str, tag: str) -> tuple[str, bool] | None:
        """Return a tag's build record, and whether its directory has since given another image."""
        rows = self._query(
            "SELECT record, EXISTS (SELECT 1 FROM builds AS later WHERE later.rowid > builds.rowid "
            "AND later.directory = builds.directory AND later.image_id != builds.image_id) "
            "FROM builds WHERE name = ? AND tag = ?",
            name,
            tag,
        )
        return (rows[0][0], bool(rows[0][1])) if rows else None

    # -- names -----------------------------------------------------------------------------

    def set_tag(self, name: str, tag: str, image_id: str, *, now_ns: int) -> str:
        """Point a tag at an image, and return the ID it pointed at before, or ''."""
        with self.transaction():
            previous_id = self.tag(name, tag)
            self._execute(
                "INSERT INTO tags VALUES(?, ?, ?) "
                "ON CONFLICT(name, tag) DO UPDATE SET image_id = excluded.image_id",
                name,
                tag,
                image_id,
            )
            self._execute("UPDATE images SET last_tag_ns = ? WHERE id = ?", now_ns, image_id)
            self._execute(  # a cached step that is tagged by its ID becomes an image
                "UPDATE images SET origin = 'build' WHERE id = ? AND origin = ?",
                image_id,
                CACHED_STEP,
            )
        return previous_id or ""

    def tag(self, name: str, tag: str) -> str | None:
        rows = self._query("SELECT image_id FROM tags WHERE name = ? AND tag = ?", name, tag)
        return rows[0][0] if rows else None

    def tags_of(self, image_id: str) -> list[tuple[str, str]]:
        return [
            (row[0], row[1])
            for row in self._query(
                "SELECT name, tag FROM tags WHERE image_id = ? ORDER BY name, tag", image_id
            )
        ]

    def tags_in(self, name: str) -> list[str]:
        """Return all tags of a repository."""
        return [row[0] for row in self._query("SELECT tag FROM tags WHERE name = ?", name)]

    def remove_tag(self, name: str, tag: str) -> bool:
        return self._execute("DELETE FROM tags WHERE name = ? AND tag = ?", name, tag) > 0

    def set_digest(self, name: str, digest: str, image_id: str) -> None:
        self._execute(
            "INSERT INTO digests VALUES(?, ?, ?) "
            "ON CONFLICT(name, digest) DO UPDATE SET image_id = excluded.image_id",
            name,
            digest,
            image_id,
        )

    def digest(self, name: str, digest: str) -> str | None:
        rows = self._query(
            "SELECT image_id FROM digests WHERE name = ? AND digest = ?", name, digest
        )
        return rows[0][0] if rows else None

    def digests_of(self, image_id: str) -> list[tuple[str, str]]:
        return [
            (row[0], row[1])
            for row in self._query(
                "SELECT name, digest FROM digests WHERE image_id = ? ORDER BY name, digest",
                image_id,
            )
        ]

    def remove_digest(self, name: str, digest: str) -> bool:
        return self._execute("DELETE FROM digests WHERE name = ? AND digest = ?", name, digest) > 0

    # -- layers ----------------------------------------------------------------------------

    def add_layer(self, row: LayerRow) -> None:
        self._execute(
            "INSERT INTO layers VALUES(?, ?, ?) ON CONFLICT(diff_id) DO NOTHING",
            row.diff_id,
            row.size,
            row.root,
        )

    def mark_layer_local(self, diff_id: str) -> None:
        """Record that a layer is now unpacked in this store."""
        self._execute("UPDATE layers SET root = '' WHERE diff_id = ?", diff_id)

    def mark_unsynced(self, diff_id: str) -> None:
        """Record that a power cut could still damage a layer's files."""
        self._execute("INSERT OR IGNORE INTO unsynced_layers VALUES(?)", diff_id)

    def mark_synced(self, diff_ids: Iterable[str]) -> None:
        with self.transaction():
            for diff_id in diff_ids:
                self._execute("DELETE FROM unsynced_layers WHERE diff_id = ?", diff_id)

    def unsynced_layers(self) -> list[str]:
        return [row[0] for row in self._query("SELECT diff_id FROM unsynced_layers")]

    def layer(self, diff_id: str) -> LayerRow | None:
        with self._lock:
            row = self._db.execute(
                "SELECT diff_id, size, root FROM layers WHERE diff_id = ?", (diff_id,)
            ).fetchone()
        return LayerRow(*row) if row else None

    def layers(self) -> list[LayerRow]:
        with self._lock:
            rows = self._db.execute("SELECT diff_id, size, root FROM layers").fetchall()
        return [LayerRow(*row) for row in rows]

    def remove_layer(self, diff_id: str) -> None:
        with self.transaction():
            self._execute("DELETE FROM layers WHERE diff_id = ?", diff_id)
            self._execute("DELETE FROM layer_blobs WHERE diff_id = ?", diff_id)
            self.mark_synced([diff_id])

    def layer_users(self, diff_id: str) -> int:
        """Return the number of images and borrowing stores that use a layer."""
        return int(
            self._query(
                "SELECT (SELECT count(DISTINCT image_id) FROM image_layers WHERE diff_id = ?1) "
                "+ (SELECT count(*) FROM loans WHERE diff_id = ?1)",
                diff_id,
            )[0][0]
        )

    def chain_users(self, chain_id: str) -> int:
        return int(
            self._query("SELECT count(*) FROM image_layers WHERE chain_id = ?", chain_id)[0][0]
        )

    def add_layer_blob(self, blob: LayerBlob) -> None:
        self._execute(
            "INSERT OR IGNORE INTO layer_blobs VALUES(?, ?, ?, ?)",
            blob.diff_id,
            blob.digest,
            blob.media_type,
            blob.size,
        )

    def layer_blobs(self, diff_id: str) -> list[LayerBlob]:
        return self._layer_blobs("diff_id", diff_id)

    def layer_by_blob(self, digest: str) -> LayerBlob | None:
        blobs = self._layer_blobs("digest", digest)
        return blobs[0] if blobs else None

    def _layer_blobs(self, column: str, value: str) -> list[LayerBlob]:
        with self._lock:
            rows = self._db.execute(
                "SELECT diff_id, digest, media_type, size FROM layer_blobs "  # noqa: S608
                f"WHERE {column} = ?",
                (value,),
            ).fetchall()
        return [LayerBlob(*row) for row in rows]

    def blob_users(self, digest: str) -> int:
        return int(self._query("SELECT count(*) FROM image_blobs WHERE digest = ?", digest)[0][0])

    def images_with_blob(self, digest: str) -> list[str]:
        return [
            row[0]
            for row in self._query("SELECT image_id FROM image_blobs WHERE digest = ?", digest)
        ]

    # -- loans (lending.py) ----------------------------------------------------------------

    def lend(self, diff_ids: Iterable[str], borrower: str) -> None:
        """Record that another store uses these layers in place."""
        with self.transaction():
            for diff_id in diff_ids:
                self._execute("INSERT OR IGNORE INTO loans VALUES(?, ?)", diff_id, borrower)

    def end_loan(self, diff_id: str, borrower: str) -> None:
        self._execute("DELETE FROM loans WHERE diff_id = ? AND borrower = ?", diff_id, borrower)

    def loans_to(self, borrower: str) -> list[str]:
        """Return the diff IDs of the layers that a store has borrowed from this one."""
        return [
            row[0] for row in self._query("SELECT diff_id FROM loans WHERE borrower = ?", borrower)
        ]

    def borrowers(self) -> list[str]:
        return [row[0] for row in self._query("SELECT DISTINCT borrower FROM loans")]

    # -- shared stores ---------------------------------------------------------------------

    def was_shared_seen(self, root: str, image_id: str) -> bool:
        return bool(
            self._query("SELECT 1 FROM shared_seen WHERE root = ? AND image_id = ?", root, image_id)
        )

    def forget_shared_stores(self) -> None:
        """Make the next start import the images of the shared stores again."""
        self._execute("DELETE FROM shared_seen")

    def mark_shared_seen(self, root: str, image_id: str) -> None:
        self._execute("INSERT OR IGNORE INTO shared_seen VALUES(?, ?)", root, image_id)


def _open_readonly(path: Path) -> sqlite3.Connection:
    """Open another store's index; as immutable on a read-only mount, where WAL cannot work."""
    last_error: sqlite3.Error | None = None
    # Without `mode`, SQLite would create a missing file.
    for option in ("mode=ro", "mode=ro&immutable=1"):
        try:
            database = sqlite3.connect(
                f"{path.absolute().as_uri()}?{option}",
                uri=True,
                isolation_level=None,
                check_same_thread=False,
            )
        except sqlite3.Error as error:
            last_error = error
            continue
        try:
            # SQLite reads the file only at the first query, so connecting proves nothing.
            database.execute("SELECT count(*) FROM images").fetchone()
        except sqlite3.Error as error:
            last_error = error
            database.close()
            continue
        return database
    raise SystemFailure(
        f"cannot read the shared image index {path.name}: {last_error}"
    ) from last_error
