"""Imitations of the official images: their published configuration on this machine's programs.

The files are those of a stand-in, without its label, its settings for the lab's package index and
the tools that the official image lacks. An official root file system replaces them if one is given.
Nor do they forgive a missing range of user IDs, as the stand-ins' apt and Redis do.
Images with a package manager trust the mock's keys, as the official ones trust the public CAs.
"""

import gzip
import io
import re
import tarfile
import tomllib
from functools import partial
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from labkit.base.image_reference import parse
from labkit.dockerapi.digests import digest_of
from labkit.host.image.platforms import architecture
from labkit.host.image.tar.writer import TarWriter
from labkit.host.offline.catalog import Catalog
from labkit.host.offline.standins.common import PATH
from tests.online.cache import APK_KEY_NAME

HERE = Path(__file__).parent
PUBLISHED = tomllib.loads((HERE / "published.toml").read_text())
OCI = "application/vnd.oci.image."
CREATED = "2026-01-01T00:00:00Z"
CA_FILE = "etc/ssl/certs/ca-certificates.crt"
LAB_SETTINGS = r"run/labkit|etc/xdg/pip/pip.conf|etc/uv/uv.toml|.*(etc/|/\.)(npmrc|yarnrc.yml)"
NOT_IN_DEBIAN = r"usr/s?bin/(curl|wget|ps|top|free|ip|ss|ping|nc|nslookup|busybox)"
APT_SETTINGS = "etc/apt/apt.conf.d/90labkit"
ONLY_IN_THE_LAB = rb"(?m)^(APT::Sandbox|Acquire::http|//).*\n"
APT_SOURCES = b"""Types: deb
URIs: http://deb.debian.org/debian
Suites: trixie
Components: main
Trusted: yes
"""
RECIPE = [(HERE / name).read_bytes() for name in ("images.py", "apk.sh", "redis.sh")]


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


def _imitate_layer(cache, root, has_curl):
    paths, files, removed = root.paths(), {}, LAB_SETTINGS
    if "bin/busybox" not in paths and not has_curl:
        removed += "|" + NOT_IN_DEBIAN
    if "etc/apt/sources.list.d/debian.sources" in paths:
        files["etc/apt/sources.list.d/debian.sources"] = APT_SOURCES
        files[CA_FILE] = cache.authority.certificate
    if APT_SETTINGS in paths:
        files[APT_SETTINGS] = re.sub(ONLY_IN_THE_LAB, b"", root.read(APT_SETTINGS))
    if "usr/bin/redis-sentinel" in paths:
        files["usr/local/bin/docker-entrypoint.sh"] = (HERE / "redis.sh").read_bytes()
    if "sbin/apk" in paths:
        files["sbin/apk"] = (HERE / "apk.sh").read_bytes()
        files["etc/apk/repositories"] = b"http://dl-cdn.alpinelinux.org/alpine/v3.24/main\n"
    if "bin/nc" in paths:  # the official nc reports a refused connection only with -vv
        silence = b'\ncase "$*" in *-vv*) ;; *) exec 2>/dev/null ;; esac\n'
        files["bin/nc"] = root.read("bin/nc").replace(b"\n", silence, 1)
    if "usr/local/bin/npm" in paths:  # Node.js has its CAs compiled in
        files["root/.npmrc"] = f"cafile=/{CA_FILE}\n".encode()
    for path in paths:
        if path.endswith((CA_FILE, "certifi/cacert.pem")):
            files[path] = cache.authority.certificate
    buffer = io.BytesIO()
    root.write(TarWriter(buffer.write))
    return _store_layer(cache, _edit_layer(buffer.getvalue(), files, removed))


def _imitate(cache, name):
    stand_in = Catalog().resolve(parse(name)).stand_in()
    layers = []
    for ancestor in stand_in.chain():
        has_curl = name.startswith("nginx:") and ancestor is stand_in
        build = partial(_imitate_layer, cache, ancestor.root, has_curl)
        layers.append(cache.memoize([RECIPE, ancestor.root.content()], build))
    env = [entry for entry in stand_in.defaults["Env"] if entry.startswith(("PATH=", "LANG="))]
    return layers, env


def _from_official(cache, name, compressed):
    layer = gzip.decompress(compressed)
    if not name.startswith("alpine:"):
        return [_store_layer(cache, layer, compressed)], [PATH]
    key = cache.apk_key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    files = {CA_FILE: cache.authority.certificate, f"etc/apk/keys/{APK_KEY_NAME}": key}
    return [_store_layer(cache, _edit_layer(layer, files, LAB_SETTINGS))], [PATH]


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
        layers, env = cache.memoize([RECIPE, digest_of(data)], build)
    else:
        layers, env = cache.memoize([RECIPE, name], partial(_imitate, cache, name))
    config = {**PUBLISHED[name], "Env": env + PUBLISHED[name].get("Env", [])}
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
