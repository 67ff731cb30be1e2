"""The Debian packages of stand-ins: installed on the host, or downloaded by apt and cached.

    LABKIT_HOME/catalog/sets/NAME.json           the packages and versions of an image
    LABKIT_HOME/catalog/trees/PACKAGE_VERSION    their files
    LABKIT_HOME/catalog/control/PACKAGE_VERSION  their control files

A downloaded package is reused even if apt later offers a newer one, so an image keeps its digest
until the directory is removed. Pruning images does not affect it. An installed package is read
from the host's own files.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote

from labkit.base.errors import Unsupported
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import sync_file_system
from labkit.base.network.host_socket import HOST_SOCKET_ENV
from labkit.base.variables import ENVIRONMENT
from labkit.host.offline.host_files.programs import (
    PackageSource,
    diversions,
    diverted,
    installed_version,
)

_INFO = Path("/var/lib/dpkg/info")
_APT_TIMEOUT_S = 300
_OPTIONS = (
    "-o", "Debug::NoLocking=1",
    # Fail quickly if the network does not respond.
    "-o", "Acquire::Retries=0",
    "-o", "Acquire::http::Timeout=10",
    "-o", "Acquire::https::Timeout=10",
    # apt normally downloads as its own user. A rootless lab cannot switch users, and the download
    # directory is readable only by root.
    "-o", "APT::Sandbox::User=root",
)  # fmt: skip
_MERGED = frozenset({"/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32"})
_LINE = re.compile(r"'[^']+' (\S+)_(\S+)_(?:\S+)\.deb ")
_NAME = re.compile(r"[a-z0-9][a-z0-9+.-]+\Z")


@dataclass(frozen=True, slots=True)
class DebianPackage:
    """The files of a package. `root` is `/` if it is installed on the host."""

    name: str
    version: str
    root: Path
    is_wanted: bool = True
    """False for a package that is only a dependency of a requested one."""

    @property
    def control(self) -> Path:
        """The directory with the control files of a downloaded package."""
        return self.root.parent.parent / "control" / self.root.name

    @property
    def source(self) -> PackageSource:
        """The package's name and version, for image labels."""
        return PackageSource(self.name, self.version)

    def files(self) -> Iterator[tuple[str, Path]]:
        """Yield (path in the package, path on the host) for its files and symlinks, sorted."""
        if self.root != Path("/"):
            for directory, subdirectories, names in os.walk(self.root):
                subdirectories.sort()
                links = [
                    name for name in subdirectories if os.path.islink(os.path.join(directory, name))
                ]
                for name in sorted([*names, *links]):
                    path = Path(directory, name)
                    yield f"/{path.relative_to(self.root)}", path
            return
        for path in (_INFO / f"{self.name}.list", *sorted(_INFO.glob(f"{self.name}:*.list"))):
            if path.exists():
                diverted_paths = diversions()
                for line in sorted(path.read_text(errors="replace").splitlines()):
                    host_path = Path(
                        diverted(line, self.name)[0] if line in diverted_paths else line
                    )
                    if line in _MERGED:
                        continue  # a directory in the package, but a symlink on the host
                    # A server's settings, such as /etc/redis, may be closed to this user.
                    is_readable = os.path.isfile(host_path) and os.access(host_path, os.R_OK)
                    if is_readable or os.path.islink(host_path):
                        yield line, host_path
                return


def catalog_directory() -> Path:
    """Return the directory that caches downloaded packages and bundled images."""
    paths = LabPaths.from_environment()  # noqa: TID251 - the cache of the lab that runs this
    # User-Mode Linux can neither lock the machine's files nor set their owners.
    return (paths if HOST_SOCKET_ENV in ENVIRONMENT else paths.own).home / "catalog"


def obtain_packages(image: str, names: Sequence[str]) -> list[DebianPackage]:
    """Return the packages `names` and their uninstalled dependencies, downloading as needed.

    Raises Unsupported, naming the unavailable package and a fix.
    """
    catalog = catalog_directory()
    record = catalog / "sets" / f"{image}.json"
    cached = _read_package_set(record, catalog, names)
    if cached is not None:
        return cached
    versions = {name: installed_version(name) for name in names}
    if all(versions.values()):
        return [DebianPackage(name, version or "", Path("/")) for name, version in versions.items()]
    missing = [name for name, version in versions.items() if version is None]
    resolved = _resolve(image, missing)
    packages = [
        DebianPackage(name, version, Path("/")) for name, version in versions.items() if version
    ]
    packages += _download(image, catalog, resolved, set(names))
    _write_package_set(record, packages, names)
    return packages


def _read_package_set(
    record: Path, catalog: Path, names: Sequence[str]
) -> list[DebianPackage] | None:
    """Return the packages that an earlier build used, or None unless all are still present."""
    try:
        entries = json.loads(record.read_text())
    except (OSError, ValueError):
        return None
    if entries.get("asked") != list(names):
        return None
    packages = []
    for item in entries["packages"]:
        if item["tree"] is None:
            if installed_version(item["name"]) != item["version"]:
                return None
            root = Path("/")
        else:
            root = catalog / "trees" / item["tree"]
            if not root.is_dir():
                return None
        packages.append(DebianPackage(item["name"], item["version"], root, item["wanted"]))
    return packages


def _write_package_set(
    record: Path, packages: Sequence[DebianPackage], names: Sequence[str]
) -> None:
    record.parent.mkdir(parents=True, exist_ok=True)
    entries = [
        {
            "name": package.name,
            "version": package.version,
            "tree": None if package.root == Path("/") else package.root.name,
            "wanted": package.is_wanted,
        }
        for package in packages
    ]
    replace_file(record, json.dumps({"asked": list(names), "packages": entries}, indent=1) + "\n")


def _run(argv: Sequence[str], cwd: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        argv,
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=_APT_TIMEOUT_S,
        check=False,
        stdin=subprocess.DEVNULL,
        # apt's messages are parsed, so they must not be translated.
        env={**ENVIRONMENT, "LC_ALL": "C", "DEBIAN_FRONTEND": "noninteractive"},
    )


def _unavailable_error(image: str, names: Sequence[str], reason: str) -> Unsupported:
    packages = " ".join(names)
    return Unsupported(
        f"cannot build the {image} stand-in: {packages} is not installed here and cannot be "
        f"downloaded: {reason}",
        hint=f"with a network, run apt-get update and retry (or apt-get install {packages}); "
        "without one, run labkit images load-bundle FILE",
    )


def _first_error(process: subprocess.CompletedProcess[str]) -> str:
    """Return apt's first error message."""
    lines = [line[3:] for line in process.stderr.splitlines() if line.startswith("E: ")]
    return lines[0] if lines else "apt does not offer it"


def _resolve(image: str, names: Sequence[str]) -> list[tuple[str, str]]:
    """Return (package, version) for everything that apt would install for `names`."""
    if shutil.which("apt-get") is None or shutil.which("dpkg-deb") is None:
        raise _unavailable_error(image, names, "this machine has no apt")
    # They become arguments of apt-get, which must not take one for an option.
    assert all(_NAME.match(name) for name in names)
    with tempfile.TemporaryDirectory(prefix="labkit-apt-") as empty:
        Path(empty, "partial").mkdir()
        # Use an empty archive directory, because apt omits files that are in the host's cache.
        options = ["-o", "Debug::NoLocking=1", "-o", f"Dir::Cache::archives={empty}"]
        argv = ["apt-get", *options, "-y", "--no-install-recommends", "--print-uris", "install"]
        try:
            process = _run([*argv, *names], Path("/"))
        except subprocess.TimeoutExpired:
            raise _unavailable_error(image, names, "apt-get does not answer") from None
    resolved = [
        (match[1], unquote(match[2]))
        for line in process.stdout.splitlines()
        if (match := _LINE.match(line))
    ]
    if process.returncode or not set(names) <= {name for name, _ in resolved}:
        raise _unavailable_error(image, names, _first_error(process))
    return resolved


def _download(
    image: str, catalog: Path, resolved: Sequence[tuple[str, str]], requested: set[str]
) -> list[DebianPackage]:
    # Concurrent builds, also of different labs, share packages and the download directory.
    with locked(catalog / "trees" / "download"):
        return _download_locked(image, catalog, resolved, requested)


def _download_locked(
    image: str, catalog: Path, resolved: Sequence[tuple[str, str]], requested: set[str]
) -> list[DebianPackage]:
    trees = catalog / "trees"
    trees.mkdir(parents=True, exist_ok=True)
    packages = []
    missing = []
    for name, version in resolved:
        # An epoch's colon is written as in apt's own file names.
        tree = trees / f"{name}_{version.replace(':', '%3a')}"
        packages.append(DebianPackage(name, version, tree, name in requested))
        if not tree.is_dir():
            missing.append((name, version, tree))
    if not missing:
        return packages
    download_dir = catalog / "fetched"
    shutil.rmtree(download_dir, ignore_errors=True)
    download_dir.mkdir()
    try:
        specs = [f"{name}={version}" for name, version, _ in missing]
        try:
            process = _run(["apt-get", *_OPTIONS, "download", *specs], download_dir)
        except subprocess.TimeoutExpired:
            raise _unavailable_error(image, sorted(requested), "the download timed out") from None
        if process.returncode:
            raise _unavailable_error(image, sorted(requested), _first_error(process))
        for name, version, tree in missing:
            _extract(image, next(download_dir.glob(f"{name}_*.deb")), tree, f"{name} {version}")
    finally:
        shutil.rmtree(download_dir, ignore_errors=True)
    return packages


def _extract(image: str, archive: Path, tree: Path, label: str) -> None:
    temporary = tree.with_name(f".{tree.name}")
    shutil.rmtree(temporary, ignore_errors=True)
    process = _run(["dpkg-deb", "--extract", str(archive), str(temporary)], archive.parent)
    if process.returncode:
        shutil.rmtree(temporary, ignore_errors=True)
        raise Unsupported(f"cannot build the {image} stand-in: {label}: {process.stderr.strip()}")
    control = tree.parent.parent / "control" / tree.name
    shutil.rmtree(control, ignore_errors=True)
    control.parent.mkdir(exist_ok=True)
    _run(["dpkg-deb", "--control", str(archive), str(control)], archive.parent)
    # Last, because an existing tree is taken as a complete package, also after a power cut.
    sync_file_system(str(temporary))
    temporary.rename(tree)
