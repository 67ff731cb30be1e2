"""Repacking of the host's installed Python distributions as wheels.

A wheel is a zip of the files with their metadata and a RECORD of hashes (PyPA, "Binary distribution
format"). The file list comes from pip's RECORD, or from dpkg for Debian's packages. Nothing is
imported or run. Editable installations have no files of their own and are skipped.
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
import re
import sys
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from importlib.metadata import Distribution, distributions
from pathlib import Path

from labkit.base.files.stored_file import replacing

_DEBIAN = Path("/usr/lib/python3/dist-packages")
_DPKG = Path("/var/lib/dpkg/info")
_COMPILED = re.compile(r"\.cpython-3(\d+)-(\w+)-linux-gnu\.so\Z")
_OPTIONAL_EXTENSIONS = frozenset({"markupsafe"})
"""Projects that fall back to Python without their compiled module. They are packed without it,
because an image rarely has this machine's Python version. Flask needs MarkupSafe.
"""
_SHEBANG = re.compile(rb"#!.*python[0-9.]*")


def normalised(name: str) -> str:
    """Return the normalised form of a project name (PEP 503)."""
    return re.sub(r"[-_.]+", "-", name).lower()


@dataclass(frozen=True, slots=True)
class InstalledDistribution:
    """An installed distribution. `filename` is the name of its wheel."""

    filename: str
    requires_python: str
    distribution: Distribution
    tags: tuple[str, ...]


def _search_path() -> list[str]:
    return list(dict.fromkeys([*(directory for directory in sys.path if directory), str(_DEBIAN)]))


def find_installed(name: str) -> InstalledDistribution | None:
    """Return the first distribution with this normalised name in import order, or None."""
    for dist in distributions(path=_search_path()):
        # A partly removed distribution has no name.
        if normalised(str(dist.metadata["Name"] or "")) != name:
            continue
        if _is_editable(dist):
            continue
        files = [member for member, _ in _files(dist)]
        if not files:
            continue
        tags = _tags(dist, files)
        pythons, abis, platforms = (
            ".".join(dict.fromkeys(values))
            for values in zip(*(tag.split("-") for tag in tags), strict=True)
        )
        stem = f"{_stem(dist)}-{pythons}-{abis}-{platforms}.whl"
        return InstalledDistribution(stem, _requires_python(dist), dist, tags)
    return None


def _is_editable(dist: Distribution) -> bool:
    """Return whether pip or uv installed a distribution in editable mode (PEP 610)."""
    try:
        origin = json.loads(dist.read_text("direct_url.json") or "{}")
        return bool(origin["dir_info"]["editable"])
    except (ValueError, KeyError, TypeError):
        return False


def _requires_python(dist: Distribution) -> str:
    return str(dist.metadata["Requires-Python"]) if "Requires-Python" in dist.metadata else ""


def installed_files(name: str) -> list[tuple[str, Path]]:
    """Return (path within site-packages, file) for a distribution, or [] if it is not installed."""
    installed = find_installed(name)
    return [] if installed is None else [
        entry for entry in _files(installed.distribution) if ".data/" not in entry[0]
    ]  # fmt: skip


def _stem(dist: Distribution) -> str:
    name = re.sub(r"[-_.]+", "_", str(dist.metadata["Name"])).lower()
    return f"{name}-{dist.version.replace('-', '_')}"


def _has_optional_extension(dist: Distribution) -> bool:
    return normalised(str(dist.metadata["Name"])) in _OPTIONAL_EXTENSIONS


def _tags(dist: Distribution, files: list[str]) -> tuple[str, ...]:
    if _has_optional_extension(dist):
        return ("py3-none-any",)
    declared = re.findall(
        r"^Tag: *(\w[\w.]*-\w+-[\w.]+)$", dist.read_text("WHEEL") or "", re.MULTILINE
    )
    if declared:
        return tuple(declared)
    for file in files:
        if match := _COMPILED.search(file):
            return (f"cp3{match[1]}-cp3{match[1]}-linux_{match[2]}",)
    return ("py3-none-any",)


def _metadata_directory(dist: Distribution) -> Path:
    return Path(str(dist.locate_file(""))) / Path(str(getattr(dist, "_path", ""))).name


def _files(dist: Distribution) -> Iterator[tuple[str, Path]]:
    """Yield (path in the wheel, file) for a distribution's files, except its metadata."""
    base = Path(str(dist.locate_file("")))
    if dist.read_text("RECORD"):
        listed = [str(path) for path in dist.files or ()]
    else:
        listed = _dpkg_files(base, _metadata_directory(dist))
    if _has_optional_extension(dist):
        listed = [line for line in listed if not line.endswith(".so")]
    commands = {entry.name for entry in dist.entry_points if entry.group.endswith("_scripts")}
    for line in sorted(listed):
        path = Path(os.path.normpath(base / line))
        if "/__pycache__/" in f"/{line}" or not path.is_file():
            continue
        if not line.startswith("../"):
            if not re.match(r"[^/]+\.(dist|egg)-info(/|\Z)", line):
                yield line, path
            continue
        # Outside site-packages: data, and scripts (pip regenerates those that are entry points).
        relative = re.sub(r"\A(\.\./)+", "", line)
        if relative.startswith("bin/"):
            if path.name not in commands:
                yield f"{_stem(dist)}.data/scripts/{path.name}", path
        else:
            yield f"{_stem(dist)}.data/data/{relative}", path


def _dpkg_files(base: Path, metadata: Path) -> list[str]:
    """Return the module files of the Debian package that owns this metadata directory."""
    for listing in sorted(_DPKG.glob("python3-*.list")) if base == _DEBIAN else ():
        lines = listing.read_text(errors="replace").splitlines()
        if str(metadata) in lines:
            return [line[len(str(base)) + 1 :] for line in lines if line.startswith(f"{base}/")]
    return []


def _metadata(dist: Distribution) -> Iterator[tuple[str, bytes]]:
    """Yield the files of the wheel's dist-info directory, except RECORD."""
    text = dist.read_text("METADATA")
    if text is None:  # setuptools' older form keeps requirements in a file of their own
        head, blank, body = (dist.read_text("PKG-INFO") or "").partition("\n\n")
        requirements = "".join(f"\nRequires-Dist: {line}" for line in dist.requires or ())
        text = head + requirements + blank + body
    yield "METADATA", text.encode()
    pure = (
        "true" if all(tag.endswith("-none-any") for tag in _tags(dist, _names(dist))) else "false"
    )
    tags = "".join(f"Tag: {tag}\n" for tag in _tags(dist, _names(dist)))
    generator = f"Wheel-Version: 1.0\nGenerator: labkit\nRoot-Is-Purelib: {pure}\n"
    yield "WHEEL", (generator + tags).encode()
    for name in ("entry_points.txt", "top_level.txt"):
        if (content := dist.read_text(name)) is not None:
            yield name, content.encode()
    for path in sorted(_metadata_directory(dist).glob("**/LICENSE*")):
        if path.is_file():
            yield str(path.relative_to(_metadata_directory(dist))), path.read_bytes()


def _names(dist: Distribution) -> list[str]:
    return [member for member, _ in _files(dist)]


def pack_wheel(found: InstalledDistribution, folder: Path) -> Path:
    """Write a reproducible wheel into `folder` and return its path."""
    folder.mkdir(parents=True, exist_ok=True)
    wheel = folder / found.filename
    dist_info = f"{_stem(found.distribution)}.dist-info"
    record = []

    def add(archive: zipfile.ZipFile, arcname: str, data: bytes, mode: int) -> None:
        member = zipfile.ZipInfo(arcname)  # dated 1980, the zip epoch
        # A zip keeps the Unix file type and mode in the upper 16 bits.
        member.external_attr = (0o100000 | mode) << 16
        archive.writestr(member, data, zipfile.ZIP_DEFLATED, 1)
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
        record.append(f"{arcname},sha256={digest},{len(data)}\n")

    with (
        replacing(wheel, mode=0o644, durable=False, follow_symlinks=False) as file,
        zipfile.ZipFile(file, "w") as archive,
    ):
        for arcname, path in _files(found.distribution):
            data = path.read_bytes()
            if ".data/scripts/" in arcname:
                # An installer replaces `#!python` with the path of its own interpreter.
                data = _SHEBANG.sub(b"#!python", data, count=1) if data[:2] == b"#!" else data
            add(archive, arcname, data, path.stat().st_mode & 0o755 | 0o644)
        for name, data in _metadata(found.distribution):
            add(archive, f"{dist_info}/{name}", data, 0o644)
        # RECORD cannot contain its own hash.
        lines = "".join(record) + f"{dist_info}/RECORD,,\n"
        archive.writestr(zipfile.ZipInfo(f"{dist_info}/RECORD"), lines)
    return wheel
