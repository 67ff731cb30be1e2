"""The packages for `apk add` in the alpine stand-in: Debian's programs under Alpine's names.

A package is packed on first request, with all libraries that its programs need, and cached in
LABKIT_HOME/catalog/apk.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import unquote

from labkit.base.errors import Unsupported
from labkit.base.files.stored_file import replacing
from labkit.host.image.tar.writer import TarWriter
from labkit.host.offline.host_files.apt_packages import (
    DebianPackage,
    catalog_directory,
    obtain_packages,
)
from labkit.host.offline.host_files.dpkg import installed_closure
from labkit.host.offline.host_files.programs import installed_version
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.package_index.eviction import evict_packages, mark_used
from labkit.host.offline.standins.python import python_packages
from labkit.host.offline.standins.recipe import Recipe, add_packages

_OTHER_NAMES = {
    "alpine-sdk": "gcc g++ libc6-dev make git",
    "build-base": "gcc g++ libc6-dev make",
    "bind-tools": "bind9-dnsutils bind9-host",
    "dcron": "cron",
    "file": "file libmagic-mgc",
    "font-dejavu": "fonts-dejavu-core",
    "g++": "g++ libc6-dev",
    "gcc": "gcc libc6-dev",
    "gcompat": "libc6",
    "gettext": "gettext-base",
    "iputils": "iputils-ping",
    "jpeg-dev": "libjpeg-dev",
    "libc-dev": "libc6-dev",
    "libc6-compat": "libc6",
    "libgcc": "libgcc-s1",
    "libpq": "libpq5",
    "libpq-dev": "libpq-dev",
    "libstdc++": "libstdc++6",
    "linux-headers": "linux-libc-dev",
    "mariadb-client": "mariadb-client-core mariadb-client",
    "mariadb-connector-c-dev": "libmariadb-dev",
    "mariadb-dev": "libmariadb-dev",
    "musl-dev": "libc6-dev",
    "mysql-client": "mariadb-client-core mariadb-client",
    "npm": "nodejs",
    "openssh": "openssh-client openssh-server",
    "openssl-dev": "libssl-dev",
    "pkgconf": "pkgconf pkgconf-bin",
    "pkgconfig": "pkgconf pkgconf-bin",
    "postgresql-dev": "libpq-dev",
    "py3-pip": "python3-pip python3-setuptools python3-pkg-resources python3-wheel",
    "python3": "",
    "redis": "redis-server redis-tools",
    "shadow": "passwd",
    "sqlite": "sqlite3",
    "sqlite-dev": "libsqlite3-dev",
    "xz": "xz-utils",
    "zlib-dev": "zlib1g-dev",
}
_SAME_NAMES = """
    autoconf automake bash bison bzip2 ca-certificates coreutils curl diffutils dumb-init findutils
    flex gawk git gnupg grep gzip htop iproute2 iptables jq less libffi-dev libjpeg-turbo-dev
    libpng-dev libtool libxml2-dev libxslt-dev lsof make nano netcat-openbsd nodejs openssh-client
    openssl patch perl procps rsync sed socat strace stress-ng sudo supervisor tar tcpdump tini tmux
    tree tzdata unzip util-linux vim wget zip
"""
_SAME = {"libjpeg-turbo-dev": "libjpeg-dev"}
PACKAGES: Mapping[str, tuple[str, ...]] = {
    name: tuple(text.split())
    for name, text in sorted(
        {**{name: _SAME.get(name, name) for name in _SAME_NAMES.split()}, **_OTHER_NAMES}.items()
    )
}
"""Debian packages by Alpine name. python3 has none, as its package names include the version."""
_NEED_ALL_DEPENDENCIES = frozenset(
    {"alpine-sdk", "build-base", "g++", "gcc", "perl", "git", "supervisor"}
)


def needs_all_dependencies(name: str) -> bool:
    """Return whether a package needs all its dependencies, not only shared libraries.

    That is true of compilers, headers and programs in interpreted languages.
    """
    return name in _NEED_ALL_DEPENDENCIES or name.endswith("-dev")


_NOT_IN_ALPINE = frozenset({"libnsl-dev", "libtirpc-dev", "rpcsvc-proto"})
"""Sun RPC packages, on which Debian's C library headers still depend."""
_LEFT_OUT = r".*/(gconv|gprofng)(/|\Z)|.*-lto-dump"
_MOVED = {"/usr/bin/tini": "/sbin/tini"}


@dataclass(frozen=True, slots=True)
class ApkPackage:
    """A packed package. `file` is a tar.gz to unpack at `/`, and `size` its unpacked size."""

    name: str
    version: str
    origin: str
    size: int
    file: Path


def sources_of(name: str) -> tuple[str, ...]:
    """Return the Debian packages that provide an entry of PACKAGES."""
    return PACKAGES[name] or (*python_packages(), "python3-minimal")


def available() -> dict[str, str]:
    """Return each package name with its version if it is installed on the host, else ""."""
    return {name: installed_version(sources_of(name)[0]) or "" for name in sorted(PACKAGES)}


def pack(name: str) -> ApkPackage:
    """Return an entry of PACKAGES, packing it unless it is cached.

    Raises Unsupported if it is neither installed on the host nor available from apt.
    """
    debian_names = sources_of(name)
    try:
        packages = obtain_packages(f"apk-{name}", debian_names)
    except Unsupported:
        cached = _find_cached(name)
        if cached is None:
            raise
        return cached
    if needs_all_dependencies(name):
        packages = _with_dependencies(packages)
        requested = [package for package in packages if package.name in debian_names]
    else:
        requested = [package for package in packages if package.is_wanted]
    version = next(package.version for package in requested if package.name == debian_names[0])
    origin = "Debian " + ", ".join(str(package.source) for package in requested)
    directory = catalog_directory() / "apk"
    directory.mkdir(parents=True, exist_ok=True)
    stem = f"{name}_{version.replace(':', '%3a').replace('/', '_')}"
    file, size_file = directory / f"{stem}.tar.gz", directory / f"{stem}.size"
    if not (file.exists() and size_file.exists()):
        recipe = Recipe(
            f"apk {name}", debian_names, "", {}, (), base="alpine", left_out=_LEFT_OUT, moved=_MOVED
        )
        root = RootBuilder()
        add_packages(recipe, root, packages, set())
        _add_compiler_wrappers(root)
        size_file.write_text(
            str(_write(root, file, level=0 if needs_all_dependencies(name) else 1))
        )
        evict_packages(catalog_directory())
    mark_used(file)
    return ApkPackage(name, version, origin, int(size_file.read_text()), file)


def _add_compiler_wrappers(root: RootBuilder) -> None:
    """Make the compilers link for the loader that the alpine stand-in has."""
    for compiler, names in (("gcc", ("gcc", "cc")), ("g++", ("g++", "c++"))):
        for name in names if f"usr/bin/{compiler}" in root else ():
            text = f'#!/bin/sh\nexec /usr/bin/{compiler} -mmusl "$@"\n'
            root.text(f"usr/local/bin/{name}", text, 0o755)


def _with_dependencies(packages: Sequence[DebianPackage]) -> list[DebianPackage]:
    """Mark all packages as requested, and add the dependencies of those installed on the host."""
    installed = [package.name for package in packages if package.root == Path("/")]
    by_name = {package.name: replace(package, is_wanted=True) for package in packages}
    for record in installed_closure(installed, _NOT_IN_ALPINE):
        by_name.setdefault(
            record.name, DebianPackage(record.name, record.source.version, Path("/"))
        )
    return list(by_name.values())


def _find_cached(name: str) -> ApkPackage | None:
    """Return a package that was packed earlier or loaded from a bundle, or None."""
    for file in sorted((catalog_directory() / "apk").glob(f"{name}_*.tar.gz"), reverse=True):
        size_file = file.with_name(f"{file.name.removesuffix('.tar.gz')}.size")
        if size_file.exists():
            mark_used(file)
            version = unquote(size_file.stem.removeprefix(f"{name}_"))
            origin = f"Debian {' '.join(sources_of(name)[:1])}, kept"
            return ApkPackage(name, version, origin, int(size_file.read_text()), file)
    return None


def _write(root: RootBuilder, file: Path, level: int) -> int:
    """Write the archive atomically and return its unpacked size.

    Level 0 is for packages so large that compression would take too long.
    """
    size = 0
    # wbits=31 selects the gzip format.
    deflate = zlib.compressobj(level, wbits=31)
    with replacing(file, mode=0o644, durable=False, follow_symlinks=False) as out:

        def write(data: bytes) -> None:
            nonlocal size
            size += len(data)
            out.write(deflate.compress(data))

        root.write(TarWriter(write))
        out.write(deflate.flush())
    return size
