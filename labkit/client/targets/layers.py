"""The data of the layers view, from `docker save` and `docker diff` in the Docker Engine API."""

from __future__ import annotations

import base64
import json
import posixpath
import stat
import time
from shlex import quote
from typing import IO, cast

from labkit.base.dockerapi.digests import chain_ids
from labkit.base.dockerapi.layer_rows import history_steps, layer_row
from labkit.base.dockerapi.mount_rows import mount_facts
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import NotFound, Unsupported
from labkit.base.types import JsonDict
from labkit.client import Client
from labkit.client.targets.image_archive import (
    FileEntry,
    LayerIndex,
    SavedImage,
    absolute_path,
    read_saved_image,
)
from labkit.client.targets.layer_choice import newest_name
from labkit.client.targets.layer_stack import WHITEOUT, LayerStack
from labkit.client.targets.source import Query

_IMAGE_BYTES_MAX = 2 * 10**9
_CHANGES_MAX = 200
_DELETED = 2
_REFRESH_S = 2.0
_INIT_LAYER = "mount points that every container gets; the API does not list them"
_GO_MODES = {31: stat.S_IFDIR, 27: stat.S_IFLNK, 26: stat.S_IFCHR, 25: stat.S_IFIFO}
"""The file types by their bit in Go's fs.FileMode."""


class LayerReader:
    """A reader of one engine's layers. It downloads each image once, to index its files."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._newest = ""
        self._images: dict[str, tuple[SavedImage, LayerStack]] = {}
        self._containers: dict[str, tuple[float, list[JsonDict], LayerStack]] = {}

    def __call__(self, query: Query) -> JsonDict:
        """Return the response of GET /v1/views/layers."""
        reference = query.get("of")
        if not reference:
            reference = self._newest = self._newest or newest_name(self._client)
        if not reference:
            raise NotFound("there is no image or container yet", hint="docker pull busybox")
        try:
            container = self._client.json("GET", f"/containers/{reference}/json")
        except NotFound:
            container = None
        view, image, image_stack = self._image(container["Image"] if container else reference)
        view |= {"kind": "image", "name": reference}
        stack = image_stack
        if container:
            own_layers, stack = self._own_layers(container, image)
            view |= {
                "kind": "container",
                "name": container["Name"].lstrip("/"),
                "state": container["State"]["Status"],
                "layers": [*view["layers"], *own_layers],
            }
            view |= mount_facts(container, lambda path: image_stack.listing(path)["entries"])
        paths = query.get("path") or ()
        view["folders"] = {
            path: stack.listing(path) for path in ([paths] if isinstance(paths, str) else paths)
        }
        view["matches"] = stack.matches(query["filter"]) if query.get("filter") else None
        if name := query.get("other"):
            other, other_image, other_stack = self._compared(name)
            chains = [
                chain_ids(saved.config["rootfs"]["diff_ids"]) for saved in (image, other_image)
            ]
            view["other"] = other | {
                "name": name,
                "shared": len(set(chains[0]) & set(chains[1])),
                "differences": image_stack.differences(other_stack),
            }
        return view

    def _compared(self, name: str) -> tuple[JsonDict, SavedImage, LayerStack]:
        """Return the image `name`, or else that container's, with its writable layer added."""
        try:
            return self._image(name)
        except NotFound as no_image:
            try:
                container = self._client.json("GET", f"/containers/{name}/json")
            except NotFound:
                raise no_image from None
        view, image, stack = self._image(container["Image"])
        own_layers, _ = self._own_layers(container, image)
        return view | {"writable": own_layers[-1]}, image, stack

    def _image(self, reference: str) -> tuple[JsonDict, SavedImage, LayerStack]:
        details = self._client.json("GET", f"/images/{reference}/json")
        if details["Size"] > _IMAGE_BYTES_MAX:
            raise Unsupported(
                f"cannot show the layers of {reference}: it has {format_size(details['Size'])}, "
                f"and at most {format_size(_IMAGE_BYTES_MAX)} are downloaded from another engine",
                hint=f"docker history {quote(reference)}",
            )
        if details["Id"] not in self._images:
            with self._client.open("GET", f"/images/{details['Id']}/get") as response:
                saved = read_saved_image(cast("IO[bytes]", response))
            self._images[details["Id"]] = saved, LayerStack(saved.layers)
        image, stack = self._images[details["Id"]]
        diff_ids = image.config["rootfs"]["diff_ids"]
        steps = history_steps(image.config, len(diff_ids))
        instructions = {step["layer"]: step["instruction"] for step in steps}
        rows = zip(image.layers, stack.changes, diff_ids, chain_ids(diff_ids), strict=True)
        layers = [
            layer_row(number, "image", instructions.get(number, ""), _size(index), changes)
            | {"diff_id": diff_id, "chain_id": chain_id}
            for number, (index, changes, diff_id, chain_id) in enumerate(rows, start=1)
        ]
        summary = {
            "id": details["Id"],
            "tags": details["RepoTags"] or [],
            "digests": details["RepoDigests"] or [],
            "bytes": sum(map(_size, image.layers)),
            "stand_in": False,
        }
        return {"image": summary, "layers": layers, "steps": steps}, image, stack

    def _own_layers(
        self, container: JsonDict, image: SavedImage
    ) -> tuple[list[JsonDict], LayerStack]:
        """Return a container's init layer and writable layer, and its whole stack."""
        cached = self._containers.get(container["Id"])
        if cached is None or time.monotonic() - cached[0] > _REFRESH_S:
            path = f"/containers/{container['Id']}"
            index, is_complete = self._changed_files(path)
            has_init = container.get("Driver") != "vfs"  # vfs copies the image instead
            stack = LayerStack([*image.layers, *([{}] if has_init else []), index])
            size = self._client.json("GET", f"{path}/json", query={"size": True}).get("SizeRw")
            number, changes = len(stack.changes), stack.changes[-1] | {"complete": is_complete}
            rows = [layer_row(number, "writable", "written by the container", size or 0, changes)]
            if has_init:
                rows.insert(0, layer_row(number - 1, "init", _INIT_LAYER, 0, stack.changes[-2]))
            cached = self._containers[container["Id"]] = time.monotonic(), rows, stack
        return cached[1:]

    def _changed_files(self, container_path: str) -> tuple[LayerIndex, bool]:
        """Return a container's changes, and whether that is all: each file costs a request."""
        changes = self._client.json("GET", f"{container_path}/changes") or []
        parents = {posixpath.dirname(change["Path"]) for change in changes}
        leaves = [change for change in changes if change["Path"] not in parents]
        index: LayerIndex = {}
        for change in sorted(leaves, key=lambda leaf: leaf["Path"])[:_CHANGES_MAX]:
            directory, name = posixpath.split(absolute_path(change["Path"]))
            if change["Kind"] == _DELETED:
                index[posixpath.join(directory, WHITEOUT + name)] = FileEntry(stat.S_IFREG)
            elif entry := self._stat(container_path, change["Path"]):
                index[posixpath.join(directory, name)] = entry
        return index, len(leaves) <= _CHANGES_MAX

    def _stat(self, container_path: str, path: str) -> FileEntry | None:
        """Return a file's type and size, or None if it is gone. The API reports no owner."""
        response = self._client.request(
            "HEAD", f"{container_path}/archive", query={"path": path}, check=False
        )
        header = response.headers.get("X-Docker-Container-Path-Stat")
        if not header:
            return None
        status = json.loads(base64.b64decode(header))
        kinds = (kind for bit, kind in _GO_MODES.items() if status["mode"] >> bit & 1)
        mode = next(kinds, stat.S_IFREG) | status["mode"] & 0o777
        return FileEntry(mode, status["size"], link=status.get("linkTarget", ""))


def _size(index: LayerIndex) -> int:
    return round(sum(entry.size / entry.names for entry in index.values()))
