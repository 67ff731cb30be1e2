"""The files of the mock package servers, by host and path.

PyPI has Flask and its dependencies, Alpine has bash and gcc, and Debian and npm have `hello-mock`.
Debian also has this machine's make, and npm the packages in the samples' lock files.
"""

import base64
import gzip
import hashlib
import io
import json
import platform
import shutil
import subprocess
import sys
import tarfile
import tempfile
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from functools import partial
from pathlib import Path

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding

from labkit.host.image.platforms import architecture
from labkit.host.offline.package_index.node import NodeIndex
from labkit.host.offline.standins.apk_packages import pack
from labkit.lessons.toolbox.samples import SAMPLES
from labkit.records.course.image_lock import read_lock
from tests.support.online.cache import APK_KEY_NAME
from tests.support.online.images import LOCK, major_version, tar_of

PYPI, PYPI_FILES = "pypi.org", "files.pythonhosted.org"
ALPINE, DEBIAN, NPM = "dl-cdn.alpinelinux.org", "deb.debian.org", "registry.npmjs.org"
HOSTS = (PYPI, PYPI_FILES, ALPINE, DEBIAN, NPM)
ALPINE_BRANCHES = [f"v3.{minor}" for minor in range(20, 30)]
PYTHON = "python:slim"
APK_VERSIONS = {"bash": "5.2-r0", "gcc": "12.2-r0", "musl-dev": "1.2-r0"}
NPM_LOCKS = sorted(SAMPLES.glob("*/package-lock.json"))
NPM_CPU = {"amd64": "x64"}.get(architecture(), architecture())


def _pypi(_cache):
    version = major_version(PYTHON, read_lock(LOCK)[PYTHON].version)
    files = {}
    with tempfile.TemporaryDirectory() as directory:
        pip = [sys.executable, "-m", "pip", "download", "--quiet", "--only-binary=:all:"]
        subprocess.run([*pip, "--python-version", version, "-d", directory, "flask"], check=True)
        for wheel in Path(directory).iterdir():
            data = wheel.read_bytes()
            key = hashlib.blake2b(data, digest_size=32).hexdigest()
            url = f"{PYPI_FILES}/packages/{key[:2]}/{key[2:4]}/{key[4:]}/{wheel.name}"
            link = f"https://{url}#sha256={hashlib.sha256(data).hexdigest()}"
            page = f'<!DOCTYPE html><a href="{link}">{wheel.name}</a>'
            files[url] = data
            files[f"{PYPI}/simple/{wheel.name.partition('-')[0].lower()}/"] = page.encode()
    return files


def _apk_segment(name, data):
    """Return a leading segment of an apk file: a compressed tar archive without its end marker."""
    blocks = 1 + -(-len(data) // tarfile.BLOCKSIZE)
    return gzip.compress(tar_of({name: data})[: blocks * tarfile.BLOCKSIZE])


def _apk_data(archive):
    """Return the last segment of an apk file, in which every file carries its checksum."""
    buffer = io.BytesIO()
    with (
        tarfile.open(archive) as source,
        tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=1) as target,
    ):
        for member in source:
            data = source.extractfile(member).read() if member.isreg() else member.linkname.encode()
            member.uname = member.gname = "root"
            member.pax_headers = {"APK-TOOLS.checksum.SHA1": hashlib.sha1(data).hexdigest()}
            target.addfile(member, io.BytesIO(data))
    return buffer.getvalue()


def _apk(name, version):
    """Return the file and the index entry of a package with this machine's programs."""
    packed, machine = pack(name), platform.machine()
    data = _apk_data(packed.file)
    info = f"pkgname = {name}\npkgver = {version}\narch = {machine}\nsize = {packed.size}\n"
    # Each package has all the libraries that it needs, so their files overlap.
    info += "".join(f"replaces = {other}\n" for other in APK_VERSIONS if other != name)
    info += f"datahash = {hashlib.sha256(data).hexdigest()}\n"
    control = _apk_segment(".PKGINFO", info.encode())
    entry = f"C:Q1{base64.b64encode(hashlib.sha1(control).digest()).decode()}\n"
    entry += f"P:{name}\nV:{version}\nA:{machine}\nS:{len(control + data)}\nI:{packed.size}\n\n"
    return control + data, entry


def _alpine(cache):
    """Return a signed repository in the format of https://wiki.alpinelinux.org/wiki/Apk_spec."""
    main, listing = {}, ""
    for name, version in APK_VERSIONS.items():
        main[f"{name}-{version}.apk"], entry = _apk(name, version)
        listing += entry
    files = {}
    for repository, packages, entries in (("main", main, listing), ("community", {}, "")):
        index = gzip.compress(tar_of({"APKINDEX": entries.encode()}))
        signature = cache.apk_key.sign(index, padding.PKCS1v15(), hashes.SHA1())
        signed_index = _apk_segment(f".SIGN.RSA.{APK_KEY_NAME}", signature) + index
        for branch in ALPINE_BRANCHES:
            directory = f"{ALPINE}/alpine/{branch}/{repository}/{platform.machine()}"
            files[f"{directory}/APKINDEX.tar.gz"] = signed_index
            files |= {f"{directory}/{name}": data for name, data in packages.items()}
    return files


def _deb(program, content, version=1):
    """Return the path, the file and the index entry of a package with one program."""
    control = f"Package: {program}\nVersion: {version}\n"
    control += "Architecture: all\nMaintainer: -\nDescription: -\n"
    members = {
        "debian-binary": b"2.0\n",
        "control.tar": tar_of({"./control": control.encode()}),
        "data.tar": tar_of({f"./usr/bin/{program}": content}),
    }
    package = b"!<arch>\n"
    for name, data in members.items():
        package += f"{name:<16}{0:<12}{0:<6}{0:<6}{644:<8}{len(data):<10}`\n".encode() + data
    pool_path = f"pool/main/{program[0]}/{program}/{program}_{version}_all.deb"
    listing = f"{control}Filename: {pool_path}\nSize: {len(package)}\n"
    listing += f"SHA256: {hashlib.sha256(package).hexdigest()}\n"
    return pool_path, package, listing


def debian_archive(age_days=0, version=1):
    """Return an archive whose lists expire after seven days, as those of Debian's security do."""
    date = datetime.now(UTC) - timedelta(days=age_days)
    packages = [
        _deb("hello-mock", b"#!/bin/sh\necho hello\n", version),
        _deb("make", Path(shutil.which("make")).read_bytes()),
    ]
    listing = "\n".join(entry for _, _, entry in packages)
    listing_path = f"main/binary-{architecture()}/Packages"
    release = f"Codename: trixie\nDate: {format_datetime(date)}\nComponents: main\n"
    release += f"Valid-Until: {format_datetime(date + timedelta(days=7))}\nSHA256:\n"
    release += f" {hashlib.sha256(listing.encode()).hexdigest()} {len(listing)} {listing_path}\n"
    return {
        **{f"{DEBIAN}/debian/{path}": package for path, package, _ in packages},
        f"{DEBIAN}/debian/dists/trixie/{listing_path}": listing.encode(),
        f"{DEBIAN}/debian/dists/trixie/Release": release.encode(),
    }


def _npm_package(name, version, tarball):
    url = f"{NPM}/{name}/-/{Path(name).name}-{version}.tgz"
    integrity = "sha512-" + base64.b64encode(hashlib.sha512(tarball).digest()).decode()
    manifest = {"name": name, "version": version}
    manifest["dist"] = {"tarball": f"https://{url}", "integrity": integrity}
    page = {"name": name, "dist-tags": {"latest": version}, "versions": {version: manifest}}
    escaped = name.replace("/", "%2f")  # as npm asks for a name with a scope
    return {url: tarball, f"{NPM}/{escaped}": json.dumps(page).encode()}


def _npm(_cache):
    manifest = {"name": "hello-mock", "version": "1.0.0"}
    tarball = gzip.compress(tar_of({"package/package.json": json.dumps(manifest).encode()}))
    return _npm_package("hello-mock", "1.0.0", tarball)


def _locked_npm(_cache):
    files = {}
    for lock in NPM_LOCKS:
        for path, package in json.loads(lock.read_bytes())["packages"].items():
            is_for_linux = "linux" in package.get("os", ["linux"])
            if path and is_for_linux and NPM_CPU in package.get("cpu", [NPM_CPU]):
                name, version = path.removeprefix("node_modules/"), package["version"]
                download = NodeIndex().fetch(name, Path(package["resolved"]).name)
                files |= _npm_package(name, version, b"".join(download.pieces))
    return files


def _store(cache, build):
    return {url: cache.put(data)["digest"] for url, data in build(cache).items()}


def build_packages(cache, images):
    """Store the packages that `images` can install, and return each file's digest by URL."""
    builders = [_npm]
    if PYTHON in images:
        builders.append(_pypi)
    if "node:slim" in images:
        builders.append(_locked_npm)
    if "alpine:latest" in images:
        builders.append(_alpine)
    digests = {}
    for build in builders:
        inputs = [
            Path(__file__).read_bytes(),
            [lock.read_bytes() for lock in NPM_LOCKS],
            LOCK.read_bytes(),
            build.__name__,
        ]
        digests |= cache.memoize(inputs, partial(_store, cache, build))
    return digests
