"""`docker save` and `docker load`: images as a tar that is both OCI layout and Docker archive.

Blobs and the original manifest are written unchanged, so a reloaded image keeps its digests.
Loading accepts OCI layouts and both the current and the legacy Docker format.
"""

from __future__ import annotations

import json
import os
import posixpath
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from labkit.base.dockerapi.digests import REPO_DIGEST_ANNOTATION, canonical_json, digest_of
from labkit.base.dockerapi.ids import new_id
from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.base.files.directories import open_directory
from labkit.host.image.confined_fs import remove_tree
from labkit.host.image.model import Image, check_config
from labkit.host.image.registry.client import INDEX_TYPES
from labkit.host.image.registry.manifests import choose_platform
from labkit.host.image.registry.push import OCI_TYPES, manifest_of
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import LayerBlob
from labkit.host.image.store.ingest import ingest_file
from labkit.host.image.tar.decompress import open_decompressed
from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.reader import TarReader
from labkit.host.image.tar.writer import TarWriter

_INDEX_TYPE = "application/vnd.oci.image.index.v1+json"
_MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json"
_MAX_JSON = 8 << 20
_MAX_MEMBERS = 100_000
_PROGRESS_INTERVAL_S = 0.1


class _Source(Protocol):
    def read(self, size: int, /) -> bytes: ...


# -- save ----------------------------------------------------------------------------------


def save(store: ImageStore, names: Sequence[str], write: Callable[[bytes], object]) -> None:
    """Write the named images (or ids) through `write`. Raises NotFound before writing anything."""
    images: dict[str, tuple[Image, list[str]]] = {}
    pinned: dict[str, list[Reference]] = {}
    for name in names:
        image = store.get(name)
        _, tags = images.setdefault(image.id, (image, []))
        # An image that is named by its ID is saved without a tag.
        if not image.id.removeprefix("sha256:").startswith(name.removeprefix("sha256:")):
            parsed = parse(name)
            if parsed.digest:
                pinned.setdefault(image.id, []).append(parsed)
            elif parsed.familiar not in tags:
                tags.append(parsed.familiar)
    writer = TarWriter(write)
    with ExitStack() as stack:
        stack.enter_context(store.lease(*images))
        docker, index, blobs = _plan(store, list(images.values()), pinned)
        writer.add(TarEntry("blobs", "dir", 0o755))
        writer.add(TarEntry("blobs/sha256", "dir", 0o755))
        for digest in sorted(blobs):
            _add_blob(store, writer, digest, blobs[digest])
        _add_json(writer, "index.json", index)
        _add_json(writer, "manifest.json", docker)
        _add_json(writer, "oci-layout", {"imageLayoutVersion": "1.0.0"})
        repositories: dict[str, dict[str, str]] = {}
        for image, tags in images.values():
            for tag in tags:
                name, _, tag_name = tag.rpartition(":")
                repositories.setdefault(name, {})[tag_name] = image.id[7:]
        if repositories:
            _add_json(writer, "repositories", repositories)
    writer.close()


def _plan(
    store: ImageStore, images: list[tuple[Image, list[str]]], pinned: Mapping[str, list[Reference]]
) -> tuple[list[Any], dict[str, Any], dict[str, bytes]]:
    docker: list[Any] = []
    manifests: list[Any] = []
    blobs: dict[str, bytes] = {}
    for image, tags in images:
        media_type, manifest = manifest_of(store, image, types=OCI_TYPES)
        layers = [layer["digest"] for layer in json.loads(manifest)["layers"]]
        blobs[digest_of(manifest)] = manifest
        # Empty bytes make _add_blob stream the blob from the store.
        blobs.update(dict.fromkeys([image.id, *layers], b""))
        docker.append(
            {
                "Config": _blob_name(image.id),
                "RepoTags": tags or None,
                "Layers": [_blob_name(digest) for digest in layers],
            }
        )
        descriptor = {
            "mediaType": media_type,
            "digest": digest_of(manifest),
            "size": len(manifest),
        }
        for tag in tags:
            annotations = {
                "io.containerd.image.name": parse(tag).canonical,
                "org.opencontainers.image.ref.name": tag.rpartition(":")[2],
            }
            for digest, role, _ in store.index.image_blobs(image.id):
                if role == "index" and store.index.digest(parse(tag).name, digest) == image.id:
                    annotations[REPO_DIGEST_ANNOTATION] = f"{parse(tag).name}@{digest}"
                    blobs[digest] = b""
            manifests.append({**descriptor, "annotations": annotations})
        for reference in pinned.get(image.id, ()):
            if store.blobs.find(reference.digest) is not None:
                blobs.setdefault(reference.digest, b"")
            manifests.append(
                {**descriptor, "annotations": {REPO_DIGEST_ANNOTATION: str(reference)}}
            )
        if not tags and image.id not in pinned:
            manifests.append(descriptor)
    index = {"schemaVersion": 2, "mediaType": _INDEX_TYPE, "manifests": manifests}
    return docker, index, blobs


def _blob_name(digest: str) -> str:
    return f"blobs/sha256/{digest[7:]}"


def _add_json(writer: TarWriter, name: str, value: Any) -> None:
    data = canonical_json(value)
    writer.add(TarEntry(name, size=len(data)), [(0, data)])


def _add_blob(store: ImageStore, writer: TarWriter, digest: str, data: bytes) -> None:
    if data:
        writer.add(TarEntry(_blob_name(digest), size=len(data)), [(0, data)])
        return
    with open(store.blobs.path(digest), "rb") as file:
        size = os.fstat(file.fileno()).st_size

        def chunks() -> Iterator[tuple[int, bytes]]:
            position = 0
            while chunk := file.read(1 << 20):
                yield position, chunk
                position += len(chunk)

        writer.add(TarEntry(_blob_name(digest), size=size), chunks())


# -- load ----------------------------------------------------------------------------------


def load(store: ImageStore, source: _Source, *, platform: str = "") -> Iterator[dict[str, Any]]:
    """Load every image of a possibly compressed archive, and yield Docker's progress messages.

    Raises InvalidParameter if it is not an image archive, and NotFound for an image that does not
    match `platform`. Images loaded before the error are kept.
    """
    # On the store's disk, so that layers become blobs by a hard link; a leftover is swept at start.
    spool_dir = store.root / "blobs" / "ingest" / f"load-{new_id()}"
    spool_dir.mkdir()
    try:
        yield from _Archive(store, _spool(spool_dir, open_decompressed(source)), platform).load()
    finally:
        parent = open_directory(spool_dir.parent)
        try:
            remove_tree(spool_dir.name, dir_fd=parent)
        finally:
            os.close(parent)


@dataclass(frozen=True, slots=True)
class _Member:
    path: Path
    size: int


def _clean(name: str) -> str:
    return posixpath.normpath("/" + name).lstrip("/")


def _spool(spool_dir: Path, source: _Source) -> dict[str, _Member]:
    """Extract the archive's files under generated names; its own names are only lookup keys."""
    files: dict[str, _Member] = {}
    links: dict[str, str] = {}
    reader = TarReader(source)
    for number, entry in enumerate(reader):
        if number >= _MAX_MEMBERS:
            raise InvalidParameter(f"invalid archive: more than {_MAX_MEMBERS} members")
        name = _clean(entry.name)
        if entry.kind == "file":
            path = spool_dir / str(number)
            with open(path, "xb") as file:
                for offset, data in reader.content():
                    file.seek(offset)
                    file.write(data)
                file.truncate(entry.size)
            files[name] = _Member(path, entry.size)
        elif entry.kind == "symlink":
            links[name] = _clean(posixpath.join(posixpath.dirname(name), entry.link))
        elif entry.kind == "link":
            links[name] = _clean(entry.link)
    for name, target in links.items():
        # Archives of old clients link a layer.tar that two images share.
        for _ in range(8):
            if target not in links:
                break
            target = links[target]
        if target in files:
            files[name] = files[target]
    return files


class _Archive:
    def __init__(self, store: ImageStore, files: Mapping[str, _Member], platform: str) -> None:
        self._store = store
        self._files = files
        self._platform = platform
        self._manifests = self._manifests_by_config()

    def load(self) -> Iterator[dict[str, Any]]:
        if "manifest.json" in self._files:
            entries = self._json("manifest.json")
            if not isinstance(entries, list):
                raise InvalidParameter("invalid manifest.json: not a list")
            for entry in entries:
                yield from self._load_docker_entry(entry)
        elif "index.json" in self._files:
            yield from self._load_oci_layout()
        else:
            raise InvalidParameter(
                "invalid archive: it contains neither manifest.json nor index.json",
                hint="docker load reads an archive of images; for a tar of a file system, use "
                "docker import",
            )
        if "index.json" in self._files:
            for descriptor, _, _ in self._iter_manifests("index.json"):
                self._restore_repo_digest(descriptor)

    def _restore_repo_digest(self, descriptor: Mapping[str, Any]) -> None:
        """Give a loaded image the digest that its registry reported, by which it may be pinned."""
        annotations = descriptor.get("annotations")
        if not isinstance(annotations, dict) or REPO_DIGEST_ANNOTATION not in annotations:
            return
        reference = parse(str(annotations[REPO_DIGEST_ANNOTATION]))
        if _blob_name(reference.digest) not in self._files:
            return
        data = self._bytes(_blob_name(reference.digest))
        document = _manifest_document(data)
        entries = document.get("manifests")
        covered = [reference.digest]
        if isinstance(entries, list):
            covered += [str(entry.get("digest")) for entry in entries if isinstance(entry, dict)]
        # Otherwise an archive could give any image the digest of a trusted one.
        if digest_of(data) != reference.digest or descriptor["digest"] not in covered:
            return
        store = self._store
        with store.lock:
            for image_id in store.index.images_with_blob(descriptor["digest"]):
                if reference.digest != descriptor["digest"]:
                    media_type = str(document.get("mediaType", _INDEX_TYPE))
                    blobs = [(store.blobs.put(data), "index", media_type)]
                    store.add_image(store.blobs.read(image_id), blobs=blobs)
                store.index.set_digest(reference.name, reference.digest, image_id)

    def _bytes(self, name: str) -> bytes:
        member = self._files.get(_clean(name))
        if member is None:
            raise InvalidParameter(f"invalid archive: {name} is missing")
        if member.size > _MAX_JSON:
            raise InvalidParameter(f"invalid archive: {name} is larger than {_MAX_JSON} bytes")
        return member.path.read_bytes()

    def _json(self, name: str) -> Any:
        try:
            return json.loads(self._bytes(name))
        except ValueError as error:
            raise InvalidParameter(f"invalid archive: {name} is not JSON") from error

    # -- Docker's own format ---------------------------------------------------------------

    def _load_docker_entry(self, entry: Any) -> Iterator[dict[str, Any]]:
        if not isinstance(entry, dict) or not isinstance(entry.get("Config"), str):
            raise InvalidParameter("invalid manifest.json: an entry has no Config")
        layers = entry.get("Layers") or []
        tags = entry.get("RepoTags") or []
        if not isinstance(layers, list) or not isinstance(tags, list):
            raise InvalidParameter("invalid manifest.json: Layers and RepoTags must be lists")
        config = self._bytes(entry["Config"])
        manifest = self._manifests.get(digest_of(config))
        image_id = yield from self._load_image(config, [str(layer) for layer in layers], manifest)
        yield from self._tag_image(image_id, [str(tag) for tag in tags])

    def _manifests_by_config(self) -> dict[str, tuple[str, bytes]]:
        """Return the manifests of the archive's OCI index, keyed by config digest."""
        manifests: dict[str, tuple[str, bytes]] = {}
        if "index.json" not in self._files:
            return manifests
        for descriptor, document, data in self._iter_manifests("index.json"):
            config = document.get("config")
            if isinstance(config, dict) and isinstance(config.get("digest"), str):
                media_type = str(descriptor.get("mediaType") or _MANIFEST_TYPE)
                manifests[config["digest"]] = (media_type, data)
        return manifests

    def _load_image(
        self, config: bytes, layers: list[str], manifest: tuple[str, bytes] | None
    ) -> Generator[dict[str, Any], None, str]:
        try:
            document = json.loads(config)
        except ValueError as error:
            raise InvalidParameter("invalid archive: an image config is not JSON") from error
        diff_ids = check_config(document)
        if self._platform and choose_platform([{"platform": document}], self._platform) is None:
            raise NotFound(
                f"the archive's image is for {document.get('os')}/{document.get('architecture')}, "
                f"which does not match the specified platform ({self._platform})"
            )
        if len(diff_ids) != len(layers):
            raise InvalidParameter(
                f"invalid manifest, layers length mismatch: expected {len(diff_ids)}, "
                f"got {len(layers)}"
            )
        store = self._store
        with ExitStack() as leases:
            leases.enter_context(store.lease(digest_of(config), *diff_ids))
            blobs = []
            for name, diff_id in zip(layers, diff_ids, strict=True):
                blob = yield from self._load_layer(name, diff_id, keep=manifest is not None)
                leases.enter_context(store.lease(blob.digest))
                blobs.append((blob.digest, "layer", blob.media_type))
            if manifest is not None and self._matches_layers(manifest[1], blobs):
                blobs.append((store.blobs.put(manifest[1]), "manifest", manifest[0]))
            return store.add_image(config, blobs=blobs, origin="load")

    @staticmethod
    def _matches_layers(manifest: bytes, blobs: list[tuple[str, str, str]]) -> bool:
        """Return whether all layers of the manifest are among `blobs`."""
        digests = {layer.get("digest") for layer in json.loads(manifest).get("layers", [])}
        return digests <= {digest for digest, _, _ in blobs}

    def _load_layer(
        self, name: str, diff_id: str, *, keep: bool
    ) -> Generator[dict[str, Any], None, LayerBlob]:
        """Store and unpack one layer, yielding progress messages if it is new."""
        member = self._files.get(_clean(name))
        if member is None:
            raise InvalidParameter(f"invalid archive: layer {name} is missing")
        fd = os.open(member.path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            if self._store.index.layer(diff_id) is not None:
                return ingest_file(self._store, member.path, fd, diff_id=diff_id, keep=keep)
            short = diff_id.partition(":")[2][:12]
            with ThreadPoolExecutor(1, "load") as worker:
                future = worker.submit(
                    ingest_file, self._store, member.path, fd, diff_id=diff_id, keep=keep
                )
                is_done = False
                while not is_done:
                    is_done = bool(wait((future,), _PROGRESS_INTERVAL_S).done)
                    # The worker reads from the same descriptor, so its offset is the progress.
                    progress = {"current": os.lseek(fd, 0, os.SEEK_CUR), "total": member.size}
                    yield {"status": "Loading layer", "progressDetail": progress, "id": short}
            return future.result()
        except LabkitError as error:
            raise InvalidParameter(f"invalid archive: {name}: {error.message}") from error
        finally:
            os.close(fd)

    def _tag_image(self, image_id: str, tags: list[str]) -> Iterator[dict[str, Any]]:
        for tag in tags:
            reference = parse(tag).with_default_tag()
            self._store.set_tag(reference, image_id)
            yield {"stream": f"Loaded image: {reference.familiar}\n"}
        if not tags:
            yield {"stream": f"Loaded image ID: {image_id}\n"}

    # -- OCI layouts -----------------------------------------------------------------------

    def _load_oci_layout(self) -> Iterator[dict[str, Any]]:
        for descriptor, document, data in self._iter_manifests("index.json"):
            config, layers = document.get("config"), document.get("layers")
            if not isinstance(config, dict) or not isinstance(layers, list):
                raise InvalidParameter("invalid archive: a manifest lacks its config or layers")
            names = [_digest_name(layer) for layer in layers]
            kind = str(descriptor.get("mediaType") or _MANIFEST_TYPE)
            config_data = self._bytes(_digest_name(config))
            if digest_of(config_data) != config["digest"]:
                raise InvalidParameter(f"invalid archive: {config['digest']} is damaged")
            image_id = yield from self._load_image(config_data, names, (kind, data))
            annotations = descriptor.get("annotations") or {}
            name = annotations.get("io.containerd.image.name") or annotations.get(
                "org.opencontainers.image.ref.name"
            )
            # A bare tag has no repository, so the image stays untagged.
            is_name = isinstance(name, str) and ("/" in name or ":" in name)
            yield from self._tag_image(image_id, [name] if is_name and name else [])

    def _iter_manifests(
        self, name: str
    ) -> Iterator[tuple[Mapping[str, Any], Mapping[str, Any], bytes]]:
        """Yield (descriptor, document, bytes) for each manifest of an index, for our platform."""
        index = self._json(name)
        entries = index.get("manifests") if isinstance(index, dict) else None
        for descriptor in entries if isinstance(entries, list) else []:
            selected = descriptor
            data = self._bytes(_digest_name(descriptor))
            if descriptor.get("mediaType") in INDEX_TYPES:
                candidates = _manifest_document(data).get("manifests") or []
                platform_match = choose_platform(candidates, self._platform)
                if platform_match is None:
                    continue
                selected = {**platform_match, "annotations": descriptor.get("annotations")}
                data = self._bytes(_digest_name(platform_match))
            if digest_of(data) != selected["digest"]:
                raise InvalidParameter(f"invalid archive: {selected['digest']} is damaged")
            yield selected, _manifest_document(data), data


def _manifest_document(data: bytes) -> dict[str, Any]:
    try:
        document = json.loads(data)
    except ValueError:
        document = None
    if not isinstance(document, dict):
        raise InvalidParameter("invalid archive: a manifest is not a JSON object")
    return document


def _digest_name(descriptor: Any) -> str:
    digest = descriptor.get("digest") if isinstance(descriptor, dict) else None
    if not isinstance(digest, str) or not digest.startswith("sha256:") or "/" in digest:
        raise InvalidParameter("invalid archive: a descriptor has no sha256 digest")
    return _blob_name(digest)
