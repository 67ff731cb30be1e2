"""Imitations of the official images: their published configuration on the closest programs.

Where Debian or conda-forge has the locked major version, `build-layer` builds the image from their
packages. The others have the files of a stand-in, without its label and its settings for the lab's
package index. An official root file system replaces either if one is given.
Images with a package manager trust the mock's keys, as the official ones trust the public CAs.
"""

import gzip
import io
import re
import subprocess
import sys
import tarfile
import tomllib
from functools import partial
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from labkit.base.dockerapi.digests import digest_of
from labkit.base.dockerapi.image_reference import parse
from labkit.host.image.platforms import architecture
from labkit.host.image.tar.writer import TarWriter
from labkit.host.offline.catalog import Catalog
from labkit.host.offline.standins.common import PATH
from labkit.records.course.image_lock import LOCK_NAME, read_lock
from tests.support.online.cache import APK_KEY_NAME

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
LOCK = ROOT / "notebooks" / LOCK_NAME
PUBLISHED = tomllib.loads((HERE / "published.toml").read_text())
OCI = "application/vnd.oci.image."
CREATED = "2026-01-01T00:00:00Z"
CA_FILE = "etc/ssl/certs/ca-certificates.crt"
CA_BUNDLES = r".*/(ca-certificates\.crt|cacert\.pem)"
LAB_SETTINGS = r"run/labkit|etc/xdg/pip/pip.conf|etc/uv/uv.toml|.*(etc/|/\.)(npmrc|yarnrc.yml)"
APT_SOURCES = b"""Types: deb
URIs: http://deb.debian.org/debian
Suites: trixie
Components: main
Trusted: yes
"""
BUILD_LAYER = HERE / "build-layer"
STAND_IN_FILES = ROOT / "labkit/host/offline/standins/files"
RECIPE = [(HERE / name).read_bytes() for name in ("images.py", "apk.sh")]
DEBIAN = "debian:latest"
FROM_PACKAGES = {
    DEBIAN: 1,
    "nginx:latest": 2,
    "node:slim": 1,
    "postgres:17": 1,
    "python:slim": 2,
    "redis:7": 1,
    "redis:latest": 1,
}
"""The images of `build-layer`, and how many numbers of a version make up the major version."""


def tar_of(files):
    """Return a tar archive with executable files of the given paths and contents."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        _add_files(archive, files)
    return buffer.getvalue()


def _add_files(archive, files):
    for name, data in files.items():
        member = tarfile.TarInfo(name)
        member.size, member.mode = len(data), 0o755
        archive.addfile(member, io.BytesIO(data))


def _edit_layer(layer, files, removed):
    """Return a tar archive with `files` added or replaced, and without paths matching `removed`."""
    buffer = io.BytesIO()
    with (
        tarfile.open(fileobj=io.BytesIO(layer)) as source,
        tarfile.open(fileobj=buffer, mode="w") as target,
    ):
        for member in source:
            name = member.name.removeprefix("./")
            if name not in files and not re.fullmatch(removed, name):
                target.addfile(member, source.extractfile(member) if member.isreg() else None)
        _add_files(target, files)
    return buffer.getvalue()


def _store_layer(cache, layer, compressed=None):
    blob = cache.put(compressed or gzip.compress(layer, 1, mtime=0))
    return [digest_of(layer), {"mediaType": OCI + "layer.v1.tar+gzip", **blob}]


def _imitate_layer(cache, root):
    paths, files = root.paths(), {}
    if "sbin/apk" in paths:
        files["sbin/apk"] = (HERE / "apk.sh").read_bytes()
        files["etc/apk/repositories"] = b"http://dl-cdn.alpinelinux.org/alpine/v3.24/main\n"
    buffer = io.BytesIO()
    root.write(TarWriter(buffer.write))
    return _store_layer(cache, _edit_layer(buffer.getvalue(), files, LAB_SETTINGS))


def _imitate(cache, name):
    layers = []
    for ancestor in Catalog().resolve(parse(name)).stand_in().chain():
        build = partial(_imitate_layer, cache, ancestor.root)
        layers.append(cache.memoize([RECIPE, ancestor.root.content()], build))
    return layers


def major_version(name, version):
    """Return the part of a version in which an image of FROM_PACKAGES agrees with the lock."""
    return ".".join(version.split(".")[: FROM_PACKAGES[name]])


def _run_build_layer(cache, name, base=None):
    """Return the digest of a tar archive with the layer of `name`, which lies on that of `base`."""
    program, version = name.partition(":")[0], major_version(name, read_lock(LOCK)[name].version)

    def build():
        print(f"Building {program} {version} for the mock Docker Hub.", file=sys.stderr)
        given = cache.path(base).read_bytes() if base else b""
        process = subprocess.run(
            [BUILD_LAYER, program, version], input=given, capture_output=True, check=False
        )
        assert process.returncode == 0, process.stderr.decode(errors="replace")[-4000:]
        return cache.put(process.stdout)["digest"]

    sources = [BUILD_LAYER, *HERE.glob(f"{program}.sh"), *STAND_IN_FILES.glob(f"{program}*")]
    contents = sorted(path.read_bytes() for path in sources)
    return cache.memoize([contents, program, version, base], build)


def _point_at_mock(cache, digest):
    """Store a layer of `build-layer` in which the package managers use the mock's servers."""
    layer, files = cache.path(digest).read_bytes(), {}
    with tarfile.open(fileobj=io.BytesIO(layer)) as archive:
        paths = [name.removeprefix("./") for name in archive.getnames()]
    for path in paths:
        if re.fullmatch(CA_BUNDLES, path):
            files[path] = cache.authority.certificate
    if "etc/apt/sources.list" in paths:
        files["etc/apt/sources.list.d/debian.sources"] = APT_SOURCES
    if "usr/local/bin/npm" in paths:  # Node.js has its CAs compiled in
        files["root/.npmrc"] = b"cafile=/usr/local/ssl/cacert.pem\n"
    return _store_layer(cache, _edit_layer(layer, files, "etc/apt/sources.list"))


def _from_packages(cache, name):
    archives = [_run_build_layer(cache, DEBIAN)]
    if name != DEBIAN:
        archives.append(_run_build_layer(cache, name, base=archives[0]))
    return [
        cache.memoize([RECIPE, digest], partial(_point_at_mock, cache, digest))
        for digest in archives
    ]


def _from_official(cache, name, compressed):
    layer = gzip.decompress(compressed)
    if not name.startswith("alpine:"):
        return [_store_layer(cache, layer, compressed)]
    key = cache.apk_key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    files = {CA_FILE: cache.authority.certificate, f"etc/apk/keys/{APK_KEY_NAME}": key}
    return [_store_layer(cache, _edit_layer(layer, files, LAB_SETTINGS))]


def _store_manifest(cache, platform, config, layers, comment):
    document = {
        **platform,
        "created": CREATED,
        "config": config,
        "rootfs": {"type": "layers", "diff_ids": [diff_id for diff_id, _ in layers]},
        "history": [{"created": CREATED, "created_by": comment} for _ in layers],
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": OCI + "manifest.v1+json",
        "config": {"mediaType": OCI + "config.v1+json", **cache.put(document)},
        "layers": [descriptor for _, descriptor in layers],
    }
    return {"mediaType": manifest["mediaType"], **cache.put(manifest), "platform": platform}


def _store_attestation(cache, subject):
    statement = cache.put({"_type": "https://in-toto.io/Statement/v0.1", "subject": [subject]})
    layer = [statement["digest"], {"mediaType": "application/vnd.in-toto+json", **statement}]
    platform = {"os": "unknown", "architecture": "unknown"}
    annotations = {
        "vnd.docker.reference.digest": subject["digest"],
        "vnd.docker.reference.type": "attestation-manifest",
    }
    return {**_store_manifest(cache, platform, {}, [layer], ""), "annotations": annotations}


def build_image(cache, name, rootfs_directory=None):
    """Store an image of PUBLISHED, and return the digest of its index and its compressed size."""
    rootfs = Path(rootfs_directory or "", f"{name.replace(':', '-')}.tar.gz")
    if rootfs_directory and rootfs.exists():
        data = rootfs.read_bytes()
        build = partial(_from_official, cache, name, data)
        layers = cache.memoize([RECIPE, digest_of(data)], build)
    elif name in FROM_PACKAGES:
        layers = _from_packages(cache, name)
    else:
        layers = cache.memoize([RECIPE, name], partial(_imitate, cache, name))
    env = PUBLISHED[name].get("Env", [])
    if not any(entry.startswith("PATH=") for entry in env):
        env = [PATH, *env]
    config = {**PUBLISHED[name], "Env": env}
    manifests = []
    for machine in ("amd64", "arm64", "s390x"):
        own_layers = layers
        if machine != architecture():
            own_layers = [_store_layer(cache, tar_of({"architecture": machine.encode()}))]
        platform = {"os": "linux", "architecture": machine}
        manifest = _store_manifest(cache, platform, config, own_layers, f"imitation of {name}")
        manifests += [manifest, _store_attestation(cache, manifest)]
    index = {"schemaVersion": 2, "mediaType": OCI + "index.v1+json", "manifests": manifests}
    return cache.put(index)["digest"], sum(descriptor["size"] for _, descriptor in layers)
