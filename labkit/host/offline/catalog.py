"""The catalog of stand-ins: images that are built locally when no registry is reachable.

A stand-in is marked as such in its labels (`org.labkit.stand-in`), in its history and in the pull
output. Its sources are outside the image store, so a pull can rebuild anything that `docker system
prune -a` removes.
"""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from importlib import import_module
from typing import Any

from labkit.base.dockerapi.digests import canonical_json
from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, Reference
from labkit.base.dockerapi.labels import STAND_IN_LABEL
from labkit.host.image.model import format_time
from labkit.host.image.platforms import architecture
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import LayerBlob, LayerRow
from labkit.host.image.tar.block_pipe import BlockPipe
from labkit.host.image.tar.gzip_writer import BLOCK, GzipWriter
from labkit.host.image.tar.writer import TarWriter
from labkit.host.offline.layer_cache import lookup_layer, record_layer
from labkit.host.offline.package_index import INDEX, pypi_redirect
from labkit.host.offline.standins.common import StandIn

LAYER_TYPE = "application/vnd.oci.image.layer.v1.tar+gzip"
CONFIG_TYPE = "application/vnd.oci.image.config.v1+json"
MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json"
_STANDINS = "labkit.host.offline.standins"
_BUILD_ATTEMPTS = 4
_RETRY_DELAY_S = 2.0


@dataclass(frozen=True, slots=True)
class CatalogEntry:
    """An image that the catalog can build. `summary` is its one-line description in lists."""

    name: str
    summary: str
    module: str
    function: str
    variants: tuple[str, ...] = ()
    """Tag substrings that select another build, such as `alpine`. `3.10` means versions
    up to it, and `+` joins conditions.
    """
    variant: str = ""
    upstream: str = ""
    """The name of the image that it stands in for, unless that is an official image."""

    def stand_in(self) -> StandIn:
        """Assemble the root file system. Raises Unsupported, naming what the host lacks."""
        build: Callable[..., StandIn] = getattr(
            import_module(f"{_STANDINS}.{self.module}"), self.function
        )
        return build(self.variant) if self.variants else build()

    def of_tag(self, tag: str) -> CatalogEntry:
        """Return this entry with the variant that `tag` selects."""
        return replace(
            self,
            variant=next((variant for variant in self.variants if _tag_matches(tag, variant)), ""),
        )


def _tag_matches(tag: str, variant: str) -> bool:
    if "+" in variant:
        return all(_tag_matches(tag, condition) for condition in variant.split("+"))
    if not variant[0].isdecimal():
        return variant in tag
    version = re.match(r"(\d+)(?:\.(\d+))?", tag)  # a major version alone means its last release
    max_version = [int(number) for number in variant.split(".")]
    return version is not None and [int(number) for number in version.groups("99")] <= max_version


@dataclass(frozen=True, slots=True)
class BuiltLayer:
    """A layer's diff id and blob digest. `size` is its compressed size in bytes."""

    diff_id: str
    digest: str
    size: int


@dataclass(frozen=True, slots=True)
class BuiltImage:
    """An image that was built or restored into the store."""

    image_id: str
    manifest_digest: str
    layers: tuple[BuiltLayer, ...]
    summary: str


_ALPINE = ("alpine",)
_LANGUAGE = ("alpine", "slim")
_ENTRIES = (
    CatalogEntry(
        "alpine", "busybox with Alpine's layout and apk add", "alpine", "build_alpine", ("3.10",)
    ),
    CatalogEntry("bash", "Debian's bash on top of busybox", "tools", "build_bash"),
    CatalogEntry("buildpack-deps", "compilers, headers, git", "buildpack", "build_buildpack"),
    CatalogEntry("busybox", "busybox of this machine", "busybox", "build_busybox", ("1.28",)),
    CatalogEntry(
        "debian",
        "this machine's GNU userland",
        "debian",
        "build_debian",
        ("wheezy", "jessie", "stretch", "buster", "bullseye", "bookworm", "12.99"),
    ),
    CatalogEntry("docker", "the docker client", "tools", "build_docker"),
    CatalogEntry("gcc", "Debian's compilers", "buildpack", "build_gcc"),
    CatalogEntry("hello-world", "prints a greeting", "hello", "build_hello"),
    CatalogEntry("httpd", "Debian's Apache httpd", "servers", "build_httpd", _ALPINE),
    CatalogEntry("mariadb", "Debian's MariaDB", "databases", "build_mariadb"),
    CatalogEntry("mysql", "Debian's MariaDB, compatible with MySQL", "databases", "build_mysql"),
    CatalogEntry("nginx", "Debian's nginx", "servers", "build_nginx", _ALPINE),
    CatalogEntry(
        "node",
        "this machine's or Debian's Node.js",
        "node",
        "build_node",
        ("24.99+alpine", "24.99+slim", "24.99", *_LANGUAGE),
    ),
    CatalogEntry("perl", "Debian's Perl", "tutorials", "build_perl"),
    CatalogEntry("php", "Debian's PHP, with Apache or alone", "php", "build_php", ("apache",)),
    CatalogEntry(
        "postgres",
        "Debian's PostgreSQL",
        "databases",
        "build_postgres",
        ("17.99+alpine", "17.99", "alpine"),
    ),
    CatalogEntry("python", "Debian's CPython", "python", "build_python", _LANGUAGE),
    CatalogEntry("redis", "Debian's redis", "servers", "build_redis", _ALPINE),
    CatalogEntry(
        "registry",
        "Debian's docker-registry, or labkit's own",
        "tools",
        "build_registry",
        ("2.99",),
    ),
    CatalogEntry(
        "ubuntu",
        "this machine's GNU userland",
        "debian",
        "build_ubuntu",
        ("xenial", "bionic", "focal", "jammy", "22.99"),
    ),
    CatalogEntry("wordpress", "Debian's WordPress with Apache", "php", "build_wordpress"),
)

PAUSE = CatalogEntry("pause", "the sandbox of a pod", "pause", "build_pause")
"""The pod sandbox image. Kubelets build it directly, so that no pod waits for a registry."""

_ECHO = CatalogEntry(
    "echoserver",
    "nginx that describes each request",
    "tutorials",
    "build_echo",
    upstream="registry.k8s.io/echoserver",
)
_TOOLBOX = CatalogEntry(
    "netshoot",
    "dig, curl, ip and tcpdump",
    "tutorials",
    "build_toolbox",
    upstream="docker.io/nicolaka/netshoot",
)
_KUBERNETES_REGISTRY = re.compile(
    r"(registry\.k8s\.io|k8s\.gcr\.io|gcr\.io/google[-_]containers)/(e2e-test-images/)?"
)
_IN_KUBERNETES_REGISTRY: Mapping[str, str | CatalogEntry] = {
    "busybox": "busybox",
    "nginx": "nginx",
    "nginx-slim": "nginx",
    "pause": replace(PAUSE, upstream="registry.k8s.io/pause"),
    "echoserver": _ECHO,
    "dnsutils": _TOOLBOX,
    "jessie-dnsutils": _TOOLBOX,
}
_OTHER_PUBLISHERS = {
    "docker.io/kicbase/echo-server": _ECHO,
    "docker.io/nicolaka/netshoot": _TOOLBOX,
}
"""Images of tutorials that are not official images."""

REFUSED: Mapping[str, str] = {
    "mongo": "MongoDB's licence keeps it out of Debian, so there is nothing to build it from",
    "centos": "its packages are not Debian's; debian and ubuntu have the same commands but yum",
    "fedora": "its packages are not Debian's; debian and ubuntu have the same commands but dnf",
    "nextcloud": "it is an application that its own makers package",
    "java": "a Java development kit is too large to be built while you wait",
    "openjdk": "a Java development kit is too large to be built while you wait",
    "maven": "a Java development kit is too large to be built while you wait",
    "microsoft/dotnet": ".NET comes in packages of its maker, not Debian's",
    "golang": "a Go toolchain is too large to be built while you wait",
}
"""Images in the course that have no stand-in, with the reason for each."""


class Catalog:
    """The available stand-ins and their builders, by name."""

    def __init__(self, entries: tuple[CatalogEntry, ...] = _ENTRIES) -> None:
        self._entries: Mapping[str, CatalogEntry] = {entry.name: entry for entry in entries}

    def names(self) -> list[str]:
        return sorted(self._entries)

    def entries(self) -> list[CatalogEntry]:
        return [self._entries[name] for name in self.names()]

    def resolve(self, reference: Reference) -> CatalogEntry | None:
        """Return the entry for an image name with any tag, or None. Digests never match."""
        if reference.digest:
            return None
        if registry := _KUBERNETES_REGISTRY.match(reference.name):
            known = _IN_KUBERNETES_REGISTRY.get(reference.name[registry.end() :])
            return self._entries.get(known) if isinstance(known, str) else known
        if reference.domain != DEFAULT_DOMAIN:
            return None
        if reference.name in _OTHER_PUBLISHERS:
            return _OTHER_PUBLISHERS[reference.name]
        prefix, _, name = reference.path.rpartition("/")
        entry = self._entries.get(name) if prefix == "library" else None
        return entry.of_tag(reference.tag) if entry else None

    def build(
        self,
        entry: CatalogEntry,
        store: ImageStore,
        progress: Callable[[str, int, int], None] = lambda _what, _done, _all: None,
    ) -> BuiltImage:
        """Build an entry into the store. The digests are reproducible on the same host.

        `progress` is called with (`Downloading` or `Extracting`, bytes done, total bytes or 0).
        Raises Unsupported, naming what the host lacks.
        """
        for _ in range(_BUILD_ATTEMPTS - 1):
            try:
                return self._build(entry, store, progress)
            except FileNotFoundError:
                # A package upgrade on the host has renamed a library since it was selected.
                time.sleep(_RETRY_DELAY_S)
        return self._build(entry, store, progress)

    def _build(
        self, entry: CatalogEntry, store: ImageStore, progress: Callable[[str, int, int], None]
    ) -> BuiltImage:
        stand_in = entry.stand_in()
        chain = stand_in.chain()
        layers: list[BuiltLayer] = []
        with contextlib.ExitStack() as leases:
            for ancestor in chain:
                layer = _store_layer(store, ancestor, progress, leases)
                layers.append(layer)
                store.index.add_layer_blob(
                    LayerBlob(layer.diff_id, layer.digest, LAYER_TYPE, layer.size)
                )
            config = _config(entry, chain, layers)
            manifest = _manifest(entry, stand_in, store.blobs.put(config), len(config), layers)
            manifest_digest = store.blobs.put(manifest)
            image_id = store.add_image(
                config,
                blobs=[
                    (manifest_digest, "manifest", MANIFEST_TYPE),
                    *((layer.digest, "layer", LAYER_TYPE) for layer in layers),
                ],
                origin="stand-in",
            )
        return BuiltImage(image_id, manifest_digest, tuple(layers), stand_in.description)


def describe_stand_in(config: Mapping[str, Any]) -> str:
    """Return what a built stand-in is made of and what it lacks, from its configuration."""
    comments = [str(step["comment"]) for step in config["history"] if "comment" in step]
    summary = comments[-1].removeprefix("stand-in: ")
    lacks = config["config"]["Labels"].get(f"{STAND_IN_LABEL}.lacks")
    return f"{summary}, without {lacks}" if lacks else summary


def _manifest(
    entry: CatalogEntry,
    stand_in: StandIn,
    config_digest: str,
    config_size: int,
    layers: Sequence[BuiltLayer],
) -> bytes:
    return canonical_json(
        {
            "schemaVersion": 2,
            "mediaType": MANIFEST_TYPE,
            "config": {"mediaType": CONFIG_TYPE, "digest": config_digest, "size": config_size},
            "layers": [
                {"mediaType": LAYER_TYPE, "digest": layer.digest, "size": layer.size}
                for layer in layers
            ],
            "annotations": _labels(entry, stand_in),
        }
    )


def _labels(entry: CatalogEntry, stand_in: StandIn) -> dict[str, str]:
    extra = {f"{STAND_IN_LABEL}.lacks": stand_in.lacks} if stand_in.lacks else {}
    if any(pypi_redirect.FOLDER in ancestor.root for ancestor in stand_in.chain()):
        extra[pypi_redirect.LABEL] = INDEX
    return {
        **extra,
        STAND_IN_LABEL: "true",
        "org.labkit.stand-in.of": entry.upstream or f"docker.io/library/{entry.name}",
        "org.labkit.stand-in.from": ", ".join(str(source) for source in stand_in.sources),
    }


def _config(entry: CatalogEntry, chain: Sequence[StandIn], layers: Sequence[BuiltLayer]) -> bytes:
    history: list[dict[str, Any]] = []
    created = ""
    newest = 0
    for stand_in, layer in zip(chain, layers, strict=True):
        newest = max(newest, stand_in.root.newest_ns)
        # The time of the newest file, not of the build, so that the digest is reproducible.
        created = format_time(newest // 1_000_000_000 * 1_000_000_000)
        added = f"/bin/sh -c #(nop) ADD file:{layer.diff_id[7:]} in / "
        history.append(
            {"created": created, "created_by": added, "comment": f"stand-in: {stand_in.summary}"}
        )
        history += [
            {"created": created, "created_by": f"/bin/sh -c #(nop)  {step}", "empty_layer": True}
            for step in stand_in.steps
        ]
    return canonical_json(
        {
            "created": created,
            "architecture": architecture(),
            "os": "linux",
            "config": {**chain[-1].defaults, "Labels": _labels(entry, chain[-1])},
            "rootfs": {"type": "layers", "diff_ids": [layer.diff_id for layer in layers]},
            "history": history,
        }
    )


def _store_layer(
    store: ImageStore,
    stand_in: StandIn,
    progress: Callable[[str, int, int], None],
    leases: contextlib.ExitStack,
) -> BuiltLayer:
    """Return a stand-in's layer under a lease, packing it unless it is already in the store."""
    content = stand_in.root.content()
    if (names := lookup_layer(content)) is not None:
        # Take the lease first, or a prune could remove the layer right after the checks.
        leases.enter_context(store.lease(*names))
        if store.cache:
            store.cache.lend_layers(store, [names])
        diff_id, digest = names
        blob = store.blobs.find(digest)
        if blob is not None and store.index.layer(diff_id) is not None:
            return BuiltLayer(diff_id, digest, blob.stat().st_size)
    layer = _pack_layer(store, stand_in, progress)
    leases.enter_context(store.lease(layer.diff_id, layer.digest))
    record_layer(content, layer.diff_id, layer.digest)
    return layer


def _pack_layer(
    store: ImageStore, stand_in: StandIn, progress: Callable[[str, int, int], None]
) -> BuiltLayer:
    """Write the layer blob and unpack the same stream in parallel, because each needs a CPU."""
    writer = store.blobs.writer()
    tree = BlockPipe()

    def unpack() -> LayerRow:
        try:
            return store.layers.unpack(tree, None)
        finally:
            # After a failed unpack, the writer would otherwise wait forever for the pipe to drain.
            tree.close_reader()

    done = size = 0
    buffer: list[bytes] = []

    def flush() -> None:
        nonlocal done, size
        block = b"".join(buffer)
        buffer.clear()
        done, size = done + size, 0
        tree.write(block)
        packed.write(block)
        progress("Downloading", done, 0)

    def write(data: bytes) -> None:
        nonlocal size
        buffer.append(data)
        size += len(data)
        if size >= BLOCK:
            flush()

    with ThreadPoolExecutor(1, "labkit-unpack") as pool:
        unpacking = pool.submit(unpack)
        try:
            with contextlib.closing(tree), GzipWriter(writer.write) as packed:
                stand_in.root.write(TarWriter(write))
                flush()
            digest = writer.commit()
        except BrokenPipeError:
            writer.abandon()
            unpacking.result()  # raises the error that stopped the reader
            raise
        except BaseException:
            writer.abandon()
            raise
        row = unpacking.result()
    progress("Extracting", writer.size, writer.size)
    return BuiltLayer(row.diff_id, digest, writer.size)
