"""The data for the layers view: an image's or container's layers, their changes and directories.

Image layers never change, so their analysis is cached for the most recently viewed images. A
container's writable layer is read again each time.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.dockerapi.digests import chain_ids
from labkit.base.dockerapi.layer_rows import MATCHES_MAX, directory_totals, history_steps, layer_row
from labkit.base.errors import NotFound
from labkit.base.types import JsonDict
from labkit.host.image.layers.listing import NumberedLayer, list_directory
from labkit.host.image.layers.stats import layer_changes, matching_files
from labkit.host.image.model import Image

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.image.store.snapshots import Snapshotter


_CACHED_IMAGES = 8
_NO_CHANGES: JsonDict = {"files": 0, "added": 0, "replaced": 0, "deleted": 0, "wasted": 0}


class _Analysis(NamedTuple):
    """The changes of each layer of an image, and the size of each directory of their union."""

    changes: list[JsonDict]
    sizes: dict[str, float]


class LayerViews:
    """The queries of the layers view on one image store. Thread-safe."""

    def __init__(self, store: ImageStore, snapshots: Snapshotter) -> None:
        self._store = store
        self._snapshots = snapshots
        self._changes_cache: OrderedDict[tuple[str, ...], _Analysis] = OrderedDict()
        self._matching_in_image = lru_cache(maxsize=128)(matching_files)

    def of_image(self, reference: str, folders: Sequence[str] = (), pattern: str = "") -> JsonDict:
        """Return the layers of an image, with listings of `folders`. Raises NotFound."""
        image = self._store.get(reference)
        sources = self._sources(image)
        return {
            "kind": "image",
            "name": reference,
            **self._stack(image),
            "folders": _list_directories(sources, folders, [self._analyse(image).sizes]),
            "matches": self._matches(sources, len(image.diff_ids), pattern),
        }

    def of_container(
        self,
        identifier: str,
        name: str,
        image_id: str,
        folders: Sequence[str] = (),
        pattern: str = "",
    ) -> JsonDict:
        """Return the layers of a container: its image's, the init layer and the writable layer.

        Raises NotFound if it has no writable layer or its image is gone.
        """
        image = self._store.get(image_id)
        below = self._sources(image)
        spec = self._snapshots.root_spec(identifier)
        number = len(image.diff_ids)
        stack = self._stack(image)
        sources = below
        growth: dict[str, float] = {}
        if spec.lowers:
            sources = [NumberedLayer(number + 1, spec.lowers[0]), *below]
            changes = layer_changes(sources[0], below, growth)
            init_label = "mount points that every container gets"
            stack["layers"].append(
                layer_row(number + 1, "init", init_label, 0, {**changes, "wasted": 0})
            )
            number += 1
        upper = self._snapshots.upper(identifier)
        writable = NumberedLayer(number + 1, upper, whole=not spec.lowers)
        changes = (
            self._full_copy_changes(identifier)
            if writable.whole
            else layer_changes(writable, sources, growth)
        )
        size = self._snapshots.size(identifier)
        writable_label = "written by the container"
        stack["layers"].append(
            layer_row(writable.number, "writable", writable_label, size, changes)
        )
        # The changes of a full copy do not say what they hide, so its directories get no size.
        sizes = [] if writable.whole else [self._analyse(image).sizes, directory_totals(growth)]
        return {
            "kind": "container",
            "name": name,
            **stack,
            "folders": _list_directories([writable, *sources], folders, sizes),
            "matches": self._matches([writable, *sources], len(image.diff_ids), pattern),
        }

    def entries(self, reference: str, directory: str) -> list[JsonDict]:
        """Return the entries of one of an image's directories, or none if it has no such one."""
        listings = _list_directories(self._sources(self._store.get(reference)), [directory], [])
        return list(listings[directory]["entries"])

    def compare(self, one: str, other: str) -> JsonDict:
        """Return how many base layers two images share, and which files differ."""
        from labkit.host.image.layers.compare import compare

        left, right = self._store.get(one), self._store.get(other)
        shared = 0
        for left_id, right_id in zip(left.diff_ids, right.diff_ids, strict=False):
            if left_id != right_id:
                break
            shared += 1
        sources = self._sources(left), self._sources(right)
        common_paths = {source.path for source in sources[0]} & {
            source.path for source in sources[1]
        }
        shared_sources = min(
            sum(1 for source in side if source.number <= shared and source.path in common_paths)
            for side in sources
        )
        return {
            "name": other,
            **self._stack(right),
            "shared": shared,
            "differences": compare(*sources, shared_sources),
        }

    # -- helpers ---------------------------------------------------------------------------

    def _matches(
        self, sources: Sequence[NumberedLayer], image_layers: int, pattern: str
    ) -> JsonDict | None:
        """List the largest files of any layer whose paths match, with those paths as names."""
        if not pattern:
            return None
        sizes: dict[str, int] = {}
        for source in reversed(sources):
            search = self._matching_in_image if source.number <= image_layers else matching_files
            sizes |= search(source, pattern)
        entries = []
        for path in sorted(sizes, key=lambda path: (-sizes[path], path))[:MATCHES_MAX]:
            directory, _, name = path.rpartition("/")
            with suppress(NotFound, FileNotFoundError, NotADirectoryError):  # it is gone again
                listing = list_directory(sources, directory, [name])
                entries += [entry | {"name": path} for entry in listing["entries"]]
        return {"pattern": pattern, "entries": entries, "left_out": len(sizes) - len(entries)}

    def _sources(self, image: Image) -> list[NumberedLayer]:
        """Return an image's layers, topmost first; a repeated layer keeps its topmost position."""
        numbered = {path: n for n, path in enumerate(self._store.layer_paths(image), start=1)}
        return sorted(
            (NumberedLayer(n, path) for path, n in numbered.items()), key=lambda s: -s.number
        )

    def _stack(self, image: Image) -> JsonDict:
        instructions = _instructions_by_layer(image)
        chains = chain_ids(image.diff_ids)
        changes = self._analyse(image).changes
        layers = []
        for number, diff_id in enumerate(image.diff_ids, start=1):
            row = self._store.index.layer(diff_id)
            size = row.size if row is not None else 0
            layer = layer_row(
                number, "image", instructions.get(number, ""), size, changes[number - 1]
            )
            layer["diff_id"], layer["chain_id"] = diff_id, chains[number - 1]
            layer["blobs"] = [
                {"digest": blob.digest, "media_type": blob.media_type, "bytes": blob.size}
                for blob in self._store.index.layer_blobs(diff_id)
            ]
            layers.append(layer)
        return {
            "image": {
                "id": image.id,
                "tags": list(image.repo_tags),
                "digests": list(image.repo_digests),
                "bytes": image.size,
                "stand_in": image.origin == "stand-in",
            },
            "layers": layers,
            "steps": history_steps(image.config, len(image.diff_ids)),
        }

    def _analyse(self, image: Image) -> _Analysis:
        key = tuple(image.diff_ids)
        cached = self._changes_cache.get(key)
        if cached is not None:
            self._changes_cache.move_to_end(key)
            return cached
        sources = self._sources(image)
        growth: dict[str, float] = {}
        by_number = {
            source.number: layer_changes(source, sources[position + 1 :], growth)
            for position, source in enumerate(sources)
        }
        changes = [
            by_number.get(number, {**_NO_CHANGES, "complete": True, "deeds": []})
            for number in range(1, len(image.diff_ids) + 1)
        ]
        analysis = self._changes_cache[key] = _Analysis(changes, directory_totals(growth))
        while len(self._changes_cache) > _CACHED_IMAGES:
            self._changes_cache.popitem(last=False)
        return analysis

    def _full_copy_changes(self, identifier: str) -> JsonDict:
        """Return the changes of a container whose root is a full copy, by comparing the trees."""
        from labkit.host.image.layers.changes import ADDED, CHANGED

        labels = {ADDED: "added", CHANGED: "replaced"}
        rows: list[JsonDict] = []
        with self._snapshots.view(identifier) as tree:
            for change in self._snapshots.changes(identifier):
                action = labels.get(change.kind, "deleted")
                size, kind = 0, "file"
                if action != "deleted":
                    entry = tree.lookup(change.path, follow=False)
                    if entry.is_dir:
                        continue
                    size = entry.stat.st_size
                row = {"path": change.path, "kind": kind, "bytes": size, "how": action, "hides": []}
                rows.append(row)
        counts = {
            action: sum(1 for listed in rows if listed["how"] == action)
            for action in labels.values()
        }
        deleted = sum(1 for listed in rows if listed["how"] == "deleted")
        files = counts["added"] + counts["replaced"]
        rest = {"files": files, "wasted": 0, "complete": True, "deeds": rows[:400]}
        return {**counts, "deleted": deleted, **rest}


def _list_directories(
    sources: Sequence[NumberedLayer], paths: Sequence[str], sizes: Sequence[dict[str, float]]
) -> JsonDict:
    """List directories. A subdirectory's `total` is the sum of what `sizes` have for it."""
    listings = {}
    for path in paths:
        try:
            listings[path] = list_directory(sources, path)
        except (NotFound, FileNotFoundError, NotADirectoryError) as error:
            # The directory existed when the user opened it; show the error in the view instead of
            # failing.
            listings[path] = {"path": path, "entries": [], "left_out": 0, "error": str(error)}
        for entry in listings[path]["entries"]:
            if sizes and entry["kind"] == "folder":
                directory = f"{listings[path]['path'].rstrip('/')}/{entry['name']}"
                entry["total"] = round(sum(part.get(directory, 0) for part in sizes))
    return listings


def _instructions_by_layer(image: Image) -> dict[int, str]:
    steps = history_steps(image.config, len(image.diff_ids))
    return {step["layer"]: step["instruction"] for step in steps if step["layer"]}
