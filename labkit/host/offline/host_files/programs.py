"""The host's contributions to stand-ins: programs, their libraries and their packages."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from labkit.host.offline.host_files.elf import library_closure, read_program
from labkit.host.offline.host_files.rootfs import RootBuilder

_PATH = ("/usr/local/bin", "/usr/bin", "/bin", "/usr/sbin", "/sbin")
_DPKG_INFO = Path("/var/lib/dpkg/info")
_STATUS = Path("/var/lib/dpkg/status")
_UNPACKED = re.compile(
    r"^Status: \w+ ok (installed|unpacked|half-configured|triggers-\w+)$", re.MULTILINE
)


def has_its_files(paragraph: str) -> bool:
    """Return whether a package in dpkg's status file is on disk, even if held or being upgraded."""
    return _UNPACKED.search(paragraph) is not None


@dataclass(frozen=True, slots=True)
class PackageSource:
    """The origin of files: a package and version, or the host's OS if there is no package."""

    package: str
    version: str

    def __str__(self) -> str:
        return f"{self.package} {self.version}".strip()


@lru_cache(maxsize=1)
def os_name() -> str:
    """Return PRETTY_NAME from the host's os-release."""
    for path in ("/etc/os-release", "/usr/lib/os-release"):
        try:
            text = Path(path).read_text(errors="replace")
        except OSError:
            continue
        match = re.search(r'^PRETTY_NAME="?([^"\n]*)', text, re.MULTILINE)
        if match:
            return match[1]
    return "this machine"


def packages_changed_ns() -> int:
    """Return when dpkg's status last changed, or 0 if the host has no dpkg."""
    try:
        return _STATUS.stat().st_mtime_ns
    except OSError:
        return 0


# The unused argument is the cache key: the result is read again when dpkg's status changes.
@lru_cache(maxsize=1)
def _versions_at(_changed_ns: int) -> dict[str, str]:
    """Return the versions of the installed Debian packages."""
    try:
        text = _STATUS.read_text(errors="replace")
    except OSError:
        return {}
    versions: dict[str, str] = {}
    for block in text.split("\n\n"):
        name = re.search(r"^Package: (\S+)", block, re.MULTILINE)
        version = re.search(r"^Version: (\S+)", block, re.MULTILINE)
        if name and version and has_its_files(block):
            versions[name[1]] = version[1]
    return versions


def _versions() -> dict[str, str]:
    return _versions_at(packages_changed_ns())


def installed_version(package: str) -> str | None:
    """Return the version of an installed Debian package, or None."""
    return _versions().get(package)


@lru_cache(maxsize=1)
def _diversions_at(_changed_ns: int) -> dict[str, tuple[str, str]]:
    try:
        lines = (_STATUS.parent / "diversions").read_text().splitlines()
    except OSError:
        return {}
    return {
        # Each diversion is three lines: the path, its new path and the package.
        lines[index]: (lines[index + 1], lines[index + 2])
        for index in range(0, len(lines) - 2, 3)
    }


def diversions() -> Mapping[str, tuple[str, str]]:
    """Return the host's dpkg diversions: for each path, its new path and the diverting package."""
    return _diversions_at(packages_changed_ns())


def diverted(path: str, package: str) -> tuple[str, str]:
    """Return the actual path of a package's file, and the package that diverted it.

    Without a diversion (dpkg-divert(1)), the result is `path` and "".
    """
    target, diverter = diversions().get(path, (path, ""))
    return (path, "") if diverter == package else (target, diverter)


def package_of(path: Path, candidates: Iterable[str]) -> PackageSource:
    """Return the first installed candidate package, or else a source named after the host's OS."""
    for package in candidates:
        if package in _versions():
            return PackageSource(package, _versions()[package])
    return PackageSource(f"{path} of {os_name()}", "")


def find_program(name: str) -> Path | None:
    """Find a program in the system directories, ignoring the caller's PATH."""
    for directory in _PATH:
        path = Path(directory, name)
        if path.is_file() and os.access(path, os.X_OK):
            return path
    return None


def package_programs(packages: Iterable[str]) -> tuple[list[Path], list[PackageSource]]:
    """Return the bin and sbin programs of the installed `packages`, and those packages."""
    programs: list[Path] = []
    sources: list[PackageSource] = []
    for package in packages:
        version = _versions().get(package)
        if version is None:
            continue
        sources.append(PackageSource(package, version))
        lists = [_DPKG_INFO / f"{package}.list", *sorted(_DPKG_INFO.glob(f"{package}:*.list"))]
        for path in lists:
            if not path.exists():
                continue
            programs += [
                Path(line)
                for line in path.read_text(errors="replace").splitlines()
                if re.fullmatch(r"(/usr)?/s?bin/[^/]+", line) and Path(line).is_file()
            ]
            break
    return programs, sources


def _in_root(path: Path) -> str:
    """Return a host file's path in a merged-/usr root, with its directory's symlinks resolved."""
    return usr_merged_path(f"{os.path.realpath(path.parent)}/{path.name}")


def usr_merged_path(path: str) -> str:
    """Return the real path on a system where /bin, /sbin and /lib are symlinks into /usr."""
    directory, _, name = path.rpartition("/")
    if not directory.startswith("/usr/") and directory.split("/")[1:2] in (
        ["bin"],
        ["sbin"],
        ["lib"],
        ["lib64"],
        ["lib32"],
    ):
        directory = "/usr" + directory
    return f"{directory}/{name}"


def _add_file(root: RootBuilder, path: Path) -> None:
    """Add a host file. A symlink is added together with its target."""
    image_path = _in_root(path)
    if image_path in root:
        return
    real = Path(os.path.realpath(path))
    target = _in_root(real)
    if target == image_path:
        root.copy(real, image_path, mode=real.stat().st_mode & 0o6755 | 0o444)
        return
    if target not in root:
        root.copy(real, target, mode=real.stat().st_mode & 0o6755 | 0o444)
    root.symlink(image_path, os.path.relpath(target, os.path.dirname(image_path)))


def add_programs(root: RootBuilder, programs: Iterable[Path]) -> list[str]:
    """Add programs and their libraries, and return the names of libraries that were not found.

    Programs with missing libraries are skipped, as are scripts other than shell scripts.
    """
    selected: list[Path] = []
    missing: list[str] = []
    for path in programs:
        if read_program(Path(os.path.realpath(path))) is None:
            if _is_shell_script(path):
                _add_file(root, path)
            continue
        _, absent = library_closure([Path(os.path.realpath(path))])
        if absent:
            missing += absent
            continue
        selected.append(path)
    libraries, _ = library_closure(Path(os.path.realpath(path)) for path in selected)
    for path in (*selected, *libraries):
        _add_file(root, path)
    return missing


def _is_shell_script(path: Path) -> bool:
    try:
        with open(path, "rb") as file:
            first = file.readline(80)
    except OSError:
        return False
    return re.match(rb"#! ?(/usr)?/bin/(sh|bash|dash)\b", first) is not None
